// The keeper of a member in a network namespace. Its arguments are the member's directory, and the options of a node in JSON.
const built = (path) => import(new URL(`../../../dist/src/${path}.js`, import.meta.url).href)
const { systemTools } = await built('cli/setup/system-tools')
const { keepMember } = await built('setup/members/keeper')

const [directory, nodeEtcd] = process.argv.slice(2)
await keepMember({
  ...systemTools(),
  directory,
  wantedAddress: async (present) => present,
  addressState: () => '',
  nodeEtcd: () => JSON.parse(nodeEtcd),
  exclusively: (work) => work(),
  restartEtcd: async () => {},
  log: console.error,
  signal: new AbortController().signal,
})
