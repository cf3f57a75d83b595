// `flannelette nodes` while the store is away. test/netns/store/nodes.test.ts has a store that answers.
import { expect, test } from 'vitest'
import { FlanneletteError } from '../../../../src/base/errors.ts'
import { silentLog } from '../../../../src/base/log.ts'
import { nodesCommand } from '../../../../src/cli/hosts/nodes.ts'
import { VACANT_ATTRIBUTES } from '../../../../src/model/lease/vacant-lease.ts'
import { StateDirectory } from '../../../../src/model/state/state-directory.ts'
import { KnownMembers } from '../../../../src/model/state/store-members.ts'
import { jsonOfCommand, optionsOfNode } from '../../../support/etcd/first-host.ts'
import { MemoryNetwork } from '../../../support/etcd/memory-network.ts'
import { alteredLease, hostLease } from '../../../support/host/peer-lease.ts'

const AWAY = new FlanneletteError('store-unreadable', 'etcd does not answer', { remedy: 'Start it.' })
const LEASES = [hostLease(1), hostLease(2), hostLease(3), alteredLease(hostLease(4), VACANT_ATTRIBUTES)]

/** Runs the command on host 1. The subnet of host 3 had another holder when the node saw its name. */
async function listNodes({ failure = AWAY, leases = LEASES, words = [] as string[] } = {}) {
  const { clock, transport, etcd } = Object.assign(new MemoryNetwork(), { answering: ['10.244.2.0'] })
  etcd.range = () => Promise.reject(failure)
  const options = optionsOfNode()
  const state = new StateDirectory(options.stateDirectory, silentLog)
  state.writeLease({ lease: hostLease(1), config: '{"Network":"10.244.0.0/16","Backend":{"Type":"vxlan"}}' })
  await state.writeLeases(leases)
  const lasting = [
    { subnet: '10.244.2.0/24', address: '192.0.2.2', name: 'db2' },
    { subnet: '10.244.3.0/24', address: '192.0.2.9', name: 'db9' },
  ]
  new KnownMembers(options.stateDirectory).write({ lasting })
  const network = async () => ({ clock, transport, options, isMadeByInit: true, directory: null })
  return jsonOfCommand((output, exit) => nodesCommand(output, exit, network), words)
}

test('a node lists the hosts that it remembers, says that the list may be old, and fails', async () => {
  const result = await listNodes()
  expect(result).toMatchObject({ exitCode: 1, isRemembered: true, storeHealth: null })
  expect(result.nodes).toMatchObject([
    { address: '192.0.2.1', subnet: '10.244.1.0/24', isThisHost: true, admitted: null },
    { address: '192.0.2.2', subnet: '10.244.2.0/24', isThisHost: false, name: 'db2', answers: true },
    { address: '192.0.2.3', subnet: '10.244.3.0/24', isThisHost: false, name: null, answers: false },
  ])
  expect(JSON.stringify(result.warnings)).toMatch(/etcd does not answer.*Start it.*may be out of date/)
})

test.each([
  ['the node remembers no host', { leases: [] }],
  ['a flag names another store', { words: ['--etcd-endpoints', 'http://127.0.0.1:9'] }],
  ['the store is not the cause', { failure: new FlanneletteError('not-permitted', 'cannot read a file') }],
])('there is only the error if %s', async (_, situation) => {
  await expect(listNodes(situation)).rejects.toBe('failure' in situation ? situation.failure : AWAY)
})
