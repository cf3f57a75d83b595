// What a backend learns about the store from the report of a running node.
import { expect, test } from 'vitest'
import { leaseStanding } from '../../../../src/daemon/node/node-report.ts'
import { leaseKey } from '../../../../src/model/lease/lease.ts'
import { makeHost, running, started } from '../../../support/host/agent-host.ts'
import { alteredLease, hostLease, prefixes } from '../../../support/host/peer-lease.ts'

test('the subnet of a lease that is left out is in use, and the peers are current only while the store confirms', async () => {
  const { agent } = await running({}, { peers: [hostLease(2), alteredLease(hostLease(3), { backendType: 'host-gw' })] })
  const report = agent.report()
  expect(leaseStanding(report)).toEqual({
    isCurrent: true,
    isOwnExpired: false,
    unusedSubnets: prefixes('10.244.3.0/24'),
  })
  expect(leaseStanding({ ...report, store: { ...report.store, isReachable: false } }).isCurrent).toBe(false)
  expect(leaseStanding({ ...report, lease: { ...report.lease!, state: 'suspect' } }).isCurrent).toBe(false)
})

test('the subnet of a lease that cannot be read is in use, so that no node removes its route', async () => {
  const host = makeHost()
  const store = host.shared.open()
  const unreadable = [
    { key: leaseKey(hostLease(7)), name: '10.244.7.0-24', why: 'it is not JSON' },
    { key: null, name: 'notes', why: 'its name is no subnet' },
  ]
  async function* watch(signal: AbortSignal) {
    for await (const news of store.watch(signal)) yield { ...news, unreadable }
  }
  const { agent } = await started(host, { store: { ...store, watch } })
  expect(leaseStanding(agent.report()).unusedSubnets).toEqual(prefixes('10.244.7.0/24'))
})
