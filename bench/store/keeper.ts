// The program of a keeper for the store in the directory of its argument. It exits when its parent disconnects.
import { systemTools } from '../../src/cli/setup/system-tools.ts'
import { rootOptions } from '../../src/setup/logins/root-login.ts'
import { keepMember } from '../../src/setup/members/keeper.ts'

const directory = process.argv[2]!
const ending = new AbortController()
process.on('disconnect', () => ending.abort())
await keepMember({
  ...systemTools(),
  directory,
  wantedAddress: async (present) => present,
  addressState: () => '',
  nodeEtcd: () => rootOptions(directory),
  exclusively: (work) => work(),
  restartEtcd: async () => {},
  log: () => {},
  signal: ending.signal,
})
