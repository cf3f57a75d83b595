// `flannelette join`: makes this host a node of the network that `init` has started on another host.
import { existsSync } from 'node:fs'
import { usageError } from '../base/errors.ts'
import { readOwnFile } from '../base/own-file.ts'
import { CA_FILE, HostSetup, type ReadyNode, type SetupRequest } from './host-setup.ts'
import { refuseOtherSubnet } from './hosts/own-login.ts'
import { exclusively, setupError } from './record.ts'
import { verifyJoin } from './store/join.ts'
import { preferInterfaceTo } from './underlay.ts'

/** @param server `null` starts the node of a host that has joined, for which the store need not answer */
export function joinNetwork(
  request: SetupRequest,
  server: { address: string; token: string } | null,
): Promise<ReadyNode> {
  return exclusively(async () => {
    const setup = new HostSetup('joined', request)
    if (server === null && !setup.isRepeated) {
      throw usageError('join needs the address of the first host', 'flannelette token prints the whole command there')
    }
    return setup.run(async () => {
      if (server === null) return setup.startNode()
      const access = await verifyJoin({ ...server, signal: request.signal })
      if (setup.isRepeated && existsSync(CA_FILE) && readOwnFile(CA_FILE) !== access.caPem) {
        throw setupError('this host has joined another network', 'run flannelette leave first')
      }
      if (setup.isRepeated) refuseOtherSubnet(access.username, setup.options.run.stateDirectory)
      if (!setup.isRepeated) await preferInterfaceTo(access.endpoints[0]!, setup.options)
      await setup.check(access.networkConfig)
      setup.useStore(access)
      return setup.startNode()
    })
  })
}
