// Hand-over of peers: one at a time, the latest set, only when it differs.
import { expect, test } from 'vitest'
import { PeerUpdates } from '../../../../src/daemon/node/peer-updates.ts'
import { historyText } from '../../../../src/model/api/history.ts'
import type { Lease } from '../../../../src/model/lease/lease.ts'
import { NO_PATHS } from '../../../../src/model/status/peer-paths.ts'
import { closeGate, running } from '../../../support/host/agent-host.ts'
import { FakeBackend } from '../../../support/host/fake-backend.ts'
import { alteredLease, hostLease, POD_NETWORKS, peerLease, withSubnets } from '../../../support/host/peer-lease.ts'
import { RecordingLog } from '../../../support/host/recording-log.ts'
import { settle, VirtualClock } from '../../../support/host/virtual-clock.ts'

const OWN = hostLease(1)
const B = hostLease(2)
const C = hostLease(3)

function make() {
  const clock = new VirtualClock()
  const backend = new FakeBackend()
  const log = new RecordingLog()
  const updates = new PeerUpdates({ setPeers: (peers, cause) => backend.setPeers(peers, cause), clock, log })
  const offer = (leases: Lease[], why = 'lease change') => updates.offer(leases, OWN, POD_NETWORKS, why)
  return { clock, backend, log, updates, offer, report: () => updates.report(NO_PATHS) }
}

test('the first set is handed over even when it is empty', async () => {
  const { backend, updates, offer } = make()
  await offer([OWN], 'first leases')
  expect([backend.tables, updates.generation]).toEqual([[{ peers: [], cause: 'first leases:' }], 1])
})

test('a peer with an address in the pod network is a peer for a backend that routes each subnet separately', async () => {
  const lease = peerLease('10.244.2.0/24', '10.244.9.7', '0a:00:00:00:00:02')
  for (const [kind, peers] of [
    ['userspace', []],
    ['kernel', [lease]],
  ] as const) {
    const { agent } = await running({ openBackend: async () => new FakeBackend(kind) }, { peers: [lease] })
    expect(agent.report().peers.peers).toEqual(peers)
  }
})

test('the cause says what was added, changed and removed', async () => {
  const { backend, offer } = make()
  await offer([OWN, B], 'first leases')
  const rebooted = peerLease('10.244.2.0/24', '192.0.2.2', '0a:00:00:00:00:99')
  await offer([OWN, rebooted, C])
  await offer([OWN, C])
  expect(backend.tables.map((table) => table.cause)).toEqual([
    'first leases: +10.244.2.0/24',
    'lease change: +10.244.3.0/24 ~10.244.2.0/24',
    'lease change: -10.244.2.0/24',
  ])
})

test('a lease outside the network is left out, and contradicts no other', async () => {
  const { offer, report } = make()
  const stray = hostLease(9, '0.0.0.0/1')
  const strayIpv6 = withSubnets(C, '10.244.3.0/24', '::/1')
  const dual = withSubnets(B, '10.244.2.0/24', 'fd00:10:244:2::/64')
  const twin = hostLease(8, '10.244.2.0/24')
  await offer([stray, OWN, dual, strayIpv6], 'first leases')
  expect(report().conflicts).toEqual([])
  expect(report().leftOut.map(({ subnet, reason }) => [subnet, reason])).toContainEqual([
    '0.0.0.0/1',
    'outside-network',
  ])
  await offer([stray, OWN, dual, twin])
  expect(report().conflicts).toHaveLength(1)
})

test('a long cause is cut to a few names and a number', async () => {
  const { backend, offer } = make()
  const many = Array.from({ length: 40 }, (_, index) => hostLease(2, `10.244.${index + 2}.0/24`))
  await offer(many, 'first leases')
  expect(backend.tables[0]?.cause).toMatch(/\+10\.244\.6\.0\/24 and 35 more$/)
})

test('a renewal hands nothing over, but is known', async () => {
  const { backend, offer, report } = make()
  await offer([OWN, B], 'first leases')
  const renewed = { ...B, revision: 9, expiresAtMs: 5 }
  await offer([OWN, renewed])
  expect([backend.tables.length, report().peers]).toEqual([1, [renewed]])
})

test('sets that come during a hand-over are merged, and the latest one is what remains', async () => {
  const { backend, offer, report } = make()
  await offer([OWN], 'first leases')
  const open = closeGate(backend)
  const offers = [offer([OWN, B])]
  await settle()
  for (const leases of [[OWN, B, C], [OWN]]) offers.push(offer(leases))
  await settle()
  expect(backend.tables).toHaveLength(1)
  open()
  await Promise.all(offers)
  // The one under way, then the latest: the middle one is never seen.
  expect(backend.tables.slice(1).map((table) => table.peers.length)).toEqual([1, 0])
  expect(report().peers).toEqual([])
})

test('a hand-over that fails is tried again with the same set', async () => {
  const { clock, backend, offer, log } = make()
  backend.peersFailures.push(new Error('no memory'))
  await offer([OWN, B], 'first leases')
  expect([backend.tables.length, log.of('peers-not-replaced').length]).toEqual([0, 1])
  await clock.advance(5000)
  expect(backend.subnets).toEqual(['10.244.2.0/24'])
})

test('after a failure even the set that was in force before is handed over again', async () => {
  const { clock, backend, offer } = make()
  await offer([OWN, B], 'first leases')
  backend.peersFailures.push(new Error('half done'))
  await offer([OWN, B, C])
  await offer([OWN, B])
  expect([backend.tables.length, backend.subnets]).toEqual([2, ['10.244.2.0/24']])
  await clock.advance(60_000)
  expect(backend.subnets).toEqual(['10.244.2.0/24'])
})

test('conflicts and left-out peers are warned about once, not with every snapshot', async () => {
  const { offer, log, report } = make()
  const twin = hostLease(9, '10.244.2.128/25')
  const foreign = alteredLease(C, { backendType: 'host-gw' })
  for (let round = 0; round < 3; round++) await offer([OWN, B, twin, foreign])
  expect(report().conflicts).toHaveLength(1)
  expect(log.messages('lease-conflict')).toEqual([expect.stringMatching(/10\.244\.2\.0\/24.*192\.0\.2\.9/)])
  expect(log.of('peer-left-out').map((line) => line.fields)).toEqual([{ reason: 'incompatible-backend' }])
})

test('of thousands of leases that cannot be used, and contradict each other, the first are reported and the rest is counted', async () => {
  const { offer, log, report } = make()
  const leases = Array.from({ length: 3000 }, (_, index) => {
    const lease = peerLease('10.244.2.0/24', `198.51.${index >> 8}.${index & 255}`, '0a:00:00:00:00:09')
    return alteredLease(lease, { backendType: 'host-gw' })
  })
  await offer([OWN, B, ...leases])
  for (const [event, count] of [
    ['peer-left-out', report().leftOut.length],
    ['lease-conflict', report().conflicts.length],
  ] as const) {
    const lines = log.of(event).map(({ message }) => message)
    expect(lines).toHaveLength(21)
    expect(lines[20]).toMatch(new RegExp(`^and ${count - 20} more: `))
  }
})

test('after close nothing is handed over any more, not even a retry', async () => {
  const { clock, backend, updates, offer } = make()
  backend.peersFailures.push(new Error('no memory'))
  await offer([OWN, B], 'first leases')
  updates.close()
  await offer([OWN, C])
  await clock.advance(60_000)
  expect([backend.tables, clock.timers]).toEqual([[], 0])
})

test('the history says what changed, and why a peer is gone', async () => {
  const { clock, offer, report } = make()
  await offer([OWN, B, { ...C, expiresAtMs: clock.wallMs() }, hostLease(4), hostLease(5)], 'first leases')
  const unusable = alteredLease(hostLease(5), { backendType: 'host-gw' })
  await offer([OWN, peerLease('10.244.2.0/24', '192.0.2.2', '0a:00:00:00:00:99'), unusable])
  const lines = historyText(report().history, { colour: false, unicode: false }).split('\n')
  expect(lines.slice(5, -1)).toEqual([
    `${new Date(clock.wallMs()).toISOString()}  generation 2, 1 peer: lease change`,
    '  - 10.244.3.0/24 at 192.0.2.3: its lease expired',
    '  - 10.244.4.0/24 at 192.0.2.4: its lease was deleted or ended early',
    `  - 10.244.5.0/24 at 192.0.2.5: its lease is left out (${report().leftOut[0]!.reason})`,
    '  ~ 10.244.2.0/24 at 192.0.2.2: VTEP MAC 0a:00:00:00:00:02 -> 0a:00:00:00:00:99',
  ])
})

test('the history is bounded, and counts what it leaves out', async () => {
  const { offer, report } = make()
  const numbers = Array.from({ length: 40 }, (_, index) => 10 + index)
  const many = numbers.map((n) => peerLease(`10.244.${n}.0/24`, `192.0.2.${n}`, `0a:00:00:00:00:${n}`))
  for (let count = 0; count < 260; count++) await offer(count % 2 === 0 ? [OWN] : [OWN, ...many])
  const { generations, forgotten } = report().history
  expect([generations.length, forgotten]).toEqual([256, 4])
  expect(generations.at(-1)).toMatchObject({ generation: 260, peers: 40, changes: { length: 32 }, moreChanges: 8 })
})

test('the lease of the own Node is no peer after another program has edited its address', async () => {
  const { updates, log, report } = make()
  const edited = { ...hostLease(9, '10.244.1.0/24'), nodeName: 'one' }
  await updates.offer([edited], { ...OWN, nodeName: 'one' }, POD_NETWORKS, 'lease change')
  expect([report().peers, report().leftOut, log.of('peer-left-out')]).toEqual([[], [], []])
})
