// The rows of `flannelette nodes` for the store of `init`.
import { expect, test } from 'vitest'
import { silentLog } from '../../../../src/base/log.ts'
import { VACANT_ATTRIBUTES } from '../../../../src/model/lease/vacant-lease.ts'
import { StateDirectory } from '../../../../src/model/state/state-directory.ts'
import { readNodeTable } from '../../../../src/setup/hosts/node-table.ts'
import { MemoryNetwork } from '../../../support/etcd/memory-network.ts'
import { alteredLease, hostLease } from '../../../support/host/peer-lease.ts'

/** Lists the nodes on host 1. */
function rowsOf(network: MemoryNetwork) {
  const { clock, transport, report } = network
  const options = network.optionsOf()
  new StateDirectory(options.stateDirectory, silentLog).writeLease({ lease: hostLease(1), config: '{}' })
  return clock.finish(readNodeTable({ clock, transport, options, isMadeByInit: true, directory: null }, report))
}

test('a row says how the host was admitted, and only a voter counts as a member', async () => {
  const network = new MemoryNetwork()
  network.admit('first', hostLease(1), true, null)
  network.admit('db2', hostLease(2))
  network.admit('db3', alteredLease(hostLease(3), VACANT_ATTRIBUTES))
  network.putMember(1)
  network.putMember(2, { isLearner: true })
  expect(await rowsOf(network)).toMatchObject([
    { name: 'first', address: '192.0.2.1', hasInvitation: false, isMember: true, isThisHost: true },
    { name: 'db2', address: '192.0.2.2', hasInvitation: true, isMember: false, isThisHost: false },
    { name: 'db3', address: null, admitted: 'invitation-unused', answers: null, isMember: false },
  ])
})

test('a node answers through the tunnel, only at its address, or not at all', async () => {
  const network = new MemoryNetwork()
  for (const host of [2, 3, 4]) network.putLease(hostLease(host))
  network.answering = ['10.244.2.0', '192.0.2.2', '192.0.2.3']
  expect(await rowsOf(network)).toMatchObject([
    { answers: true, hostAnswers: true },
    { answers: false, hostAnswers: true },
    { answers: false, hostAnswers: false },
  ])
})

test('without the right to probe, no node is reported as silent', async () => {
  const network = new MemoryNetwork()
  network.putLease(hostLease(2))
  network.answering = null
  expect(await rowsOf(network)).toMatchObject([{ answers: null, hostAnswers: null }])
  expect(network.report.warnings).toEqual([expect.stringContaining('CAP_NET_RAW')])
})
