// Builds a lab of two hosts without daemons and pods, for faults of its links. A guest on a busy machine is too slow to
// start several daemons in time.
const built = (path) => import(new URL(`../../../dist/src/${path}.js`, import.meta.url))
const { batch } = await built('host/ip')
const { LAB_STATE_VERSION, writeLabState } = await built('learn/lab/lab-state')
const { buildUnderlay } = await built('learn/lab/network')
const { LAB_DEFAULTS, planLab } = await built('learn/lab/plan')

const options = { ...LAB_DEFAULTS, hosts: 2, pods: 0 }
const plan = planLab(options)
const namespaces = [plan.switchNamespace, ...plan.hosts.map(({ namespace }) => namespace)]
await batch(
  'ip',
  namespaces.map((name) => `netns add ${name}`),
)
await buildUnderlay(plan, options.underlay)
const hosts = plan.hosts.map((host) => ({ ...host, subnet: '', daemon: null }))
writeLabState({ ...plan, version: LAB_STATE_VERSION, phase: 'up', options, hosts, faults: [] })
