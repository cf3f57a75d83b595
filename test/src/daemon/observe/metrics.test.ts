// The metrics page: exactly the documented names, every label from the start, values as counted.
import { expect, test } from 'vitest'
import { Counters } from '../../../../dataplane/engine/accounting/counters.ts'
import { DROP_REASON_NAMES } from '../../../../dataplane/index.ts'
import { emptyReport } from '../../../../src/daemon/backend/report.ts'
import type { LeaseReport } from '../../../../src/daemon/lease/lease-manager.ts'
import { countEntries, metricsPage } from '../../../../src/daemon/observe/metrics.ts'
import { STORE_OPERATIONS } from '../../../../src/daemon/store/metered-store.ts'
import type { LeaseConflict } from '../../../../src/model/lease/peer-selection.ts'
import { condition } from '../../../../src/model/status/conditions.ts'
import { pendingPaths } from '../../../../src/model/status/peer-paths.ts'
import { METRIC_NAMES } from '../../../support/docs/metric-names.ts'
import { HEALTHY, metricSources, SILENT_PEER } from '../../../support/docs/status-example.ts'

const STORE = {
  lastSuccessWallMs: null,
  operations: STORE_OPERATIONS.map((operation) => ({ operation, ok: 0, failed: 0 })),
}
const BACKEND = { ...emptyReport('userspace'), workerRestarts: [0, 0], traffic: () => new Map() }
const PEER = HEALTHY.peers[0]!

type Changes = Parameters<typeof metricSources>[0]

async function page(changes: Changes = {}): Promise<string[]> {
  const sources = metricSources({ store: STORE, ...changes, report: { backend: BACKEND, ...changes.report } })
  return (await metricsPage(sources)).text.split('\n')
}

const counting = (counters: Readonly<Record<string, number>>) => page({ status: { counters } })

const valuesOf = (lines: readonly string[], name: string) =>
  lines.filter((line) => new RegExp(`^flannelette_${name}[ {]`).test(line))

test('the names are those of the documentation', async () => {
  const types = (await page()).filter((line) => line.startsWith('# TYPE'))
  expect(types.map((line) => line.split(' ')[2]).sort()).toEqual([...METRIC_NAMES].sort())
})

test('every drop reason of an engine exists from the start, with 0', async () => {
  const lines = valuesOf(await counting(new Counters().snapshot()), 'dropped_packets_total')
  for (const reason of DROP_REASON_NAMES) {
    expect(lines.filter((line) => line.includes(`reason="${reason}"`) && line.endsWith(' 0')).length).toBeGreaterThan(0)
  }
})

test('drops of the engine and of the kernel have labels for direction and reason', async () => {
  const lines = await counting({ 'outbound.dropped.no-route': 7, 'inbound.lost.rx-queue-full': 3 })
  expect(lines).toContain('flannelette_dropped_packets_total{direction="outbound",reason="no-route"} 7')
  expect(lines).toContain('flannelette_dropped_packets_total{direction="inbound",reason="rx-queue-full"} 3')
  expect(lines).toContain('flannelette_socket_dropped_datagrams_total 3')
})

test('a metric that is not counted is absent, rather than 0', async () => {
  const kernel = { 'outbound.packets.passed': 6, 'inbound.bytes.passed': 90, 'inbound.dropped': 3, 'inbound.errors': 1 }
  const lines = await page({
    report: { backend: emptyReport('kernel') },
    status: { dataplane: 'kernel', counters: kernel, peers: [PEER] },
  })
  const ofTraffic = ['packets_total', 'packet_bytes_total', 'dropped_packets_total', 'io_calls_total']
  const others = [
    'batch_packets\\w*',
    'socket_dropped_datagrams_total',
    'worker_restarts_total',
    'trace_lost_records_total',
  ]
  expect([...ofTraffic, ...others].flatMap((name) => valuesOf(lines, name))).toEqual([
    'flannelette_packets_total{direction="outbound",side="underlay"} 6',
    'flannelette_packet_bytes_total{direction="inbound",side="overlay"} 90',
    'flannelette_dropped_packets_total{direction="inbound",reason="kernel"} 4',
  ])
})

test('packets and bytes have labels for direction and side', async () => {
  const counters = { 'outbound.packets.read': 5, 'outbound.packets.passed': 4, 'inbound.bytes.passed': 90 }
  const lines = await counting(counters)
  expect(lines).toContain('flannelette_packets_total{direction="outbound",side="overlay"} 5')
  expect(lines).toContain('flannelette_packets_total{direction="outbound",side="underlay"} 4')
  expect(lines).toContain('flannelette_packet_bytes_total{direction="inbound",side="overlay"} 90')
})

test('message sizes are a cumulative histogram', async () => {
  const counters = { 'outbound.messages.up-to-1': 3, 'outbound.messages.up-to-8': 2, 'outbound.messages.packets': 14 }
  const lines = valuesOf(await counting(counters), 'batch_packets_\\w+')
  expect(lines.map((line) => line.replace('flannelette_batch_packets_', ''))).toEqual([
    ...['1', '2', '4'].map((le) => `bucket{le="${le}"} 3`),
    ...['8', '16', '32', '64', '128', '+Inf'].map((le) => `bucket{le="${le}"} 5`),
    'sum 14',
    'count 5',
  ])
})

test('a metric that is not known yet is absent; a reservation never expires', async () => {
  expect(valuesOf(await page(), 'lease_expiry_timestamp_seconds')).toEqual([])
  expect(valuesOf(await page(), 'store_last_success_timestamp_seconds')).toEqual([])
  const reservation = { lease: { expiresAtMs: null } } as LeaseReport
  const lines = await page({ report: { lease: reservation }, store: { ...STORE, lastSuccessWallMs: 12_500 } })
  expect(lines).toContain('flannelette_lease_expiry_timestamp_seconds +Inf')
  expect(lines).toContain('flannelette_store_last_success_timestamp_seconds 12.5')
})

const PEERS = [
  { subnet: '10.244.2.0/24', ipv6Subnet: 'fd00:1:2::/64' },
  { subnet: '10.244.3.0/24', ipv6Subnet: null },
  { subnet: 'fd00:1:4::/64', ipv6Subnet: 'fd00:1:4::/64' },
]

const stoppedPaths = (subnets: readonly string[]) => pendingPaths(subnets, condition('engine-stopped', 'flannel.1', {}))

test.each([
  ['all are programmed', [], { inForce: 4, pending: 0 }],
  ['an IPv6 subnet is pending', ['fd00:1:2::/64'], { inForce: 3, pending: 1 }],
  [
    'all are pending',
    PEERS.flatMap(({ subnet, ipv6Subnet }) => [subnet, ipv6Subnet ?? '']),
    { inForce: 0, pending: 4 },
  ],
  ['a pending subnet belongs to a peer that has left', ['10.244.99.0/24'], { inForce: 4, pending: 0 }],
])('each subnet of a peer is an entry, in force or pending: %s', (_, pending, expected) => {
  expect(countEntries(PEERS, stoppedPaths(pending))).toEqual(expected)
})

test('prefixes in force and pending prefixes are two numbers', async () => {
  const peers = PEERS.map((subnets) => ({ ...PEER, ...subnets }))
  const backend = { ...BACKEND, paths: stoppedPaths(['10.244.3.0/24']) }
  const lines = await page({ report: { backend }, status: { peers } })
  expect([...valuesOf(lines, 'forwarding_entries'), ...valuesOf(lines, 'pending_entries')]).toEqual([
    'flannelette_forwarding_entries 3',
    'flannelette_pending_entries 1',
  ])
})

test('a peer has a path MTU while the path to it is limited', async () => {
  const limited = { status: { peers: [{ ...PEER, pathMtu: 1350 }] } }
  expect(valuesOf(await page(limited), 'peer_path_mtu_bytes')).toEqual([
    'flannelette_peer_path_mtu_bytes{node="192.0.2.2"} 1350',
  ])
  expect(valuesOf(await page({ ...limited, perPeer: false }), 'peer_path_mtu_bytes')).toEqual([])
  expect(valuesOf(await page({ status: { peers: [PEER] } }), 'peer_path_mtu_bytes')).toEqual([])
})

test('leases in conflict are counted', async () => {
  const { peers } = metricSources().report
  const conflicts = [{}, {}] as LeaseConflict[]
  expect(await page()).toContain('flannelette_lease_conflicts 0')
  expect(await page({ report: { peers: { ...peers, conflicts } } })).toContain('flannelette_lease_conflicts 2')
})

test('peers have a series each unless they are switched off, and lose it when they go', async () => {
  const traffic = { ...PEER.traffic!, lastReceived: '1970-01-01T00:00:09.000Z' }
  let sources = metricSources({ status: { peers: [{ ...PEER, traffic: null }] } })
  const series = async () =>
    valuesOf((await metricsPage(sources)).text.split('\n'), 'peer_last_receive_timestamp_seconds')
  expect(await series()).toEqual(['flannelette_peer_last_receive_timestamp_seconds{node="192.0.2.2"} 0'])
  sources = metricSources({ status: { peers: [{ ...PEER, publicIp: '192.0.2.3', traffic }] } })
  expect(await series()).toEqual(['flannelette_peer_last_receive_timestamp_seconds{node="192.0.2.3"} 9'])
  sources = { ...sources, perPeer: false }
  expect(await series()).toEqual([])
})

test('store requests have labels for operation and result, restarts for the worker', async () => {
  const lines = await page({
    report: { backend: { ...BACKEND, workerRestarts: [0, 2] } },
    store: { ...STORE, operations: [{ operation: 'renew', ok: 4, failed: 1 }] },
  })
  expect(lines).toContain('flannelette_store_requests_total{operation="renew",result="failed"} 1')
  expect(lines).toContain('flannelette_worker_restarts_total{worker="1"} 2')
})

test('a second scrape does not add to the first', async () => {
  const counters = { 'outbound.calls.read': 5 }
  await counting(counters)
  expect(await counting(counters)).toContain('flannelette_io_calls_total{call="tun_read"} 5')
})

test('peers are counted by state, also when their own series are switched off', async () => {
  const status = { peers: [PEER, SILENT_PEER, { ...PEER, publicIp: '192.0.2.4', state: null }] }
  expect(await page({ status })).toContain('flannelette_peer_state{node="192.0.2.3",state="no-answer"} 1')
  const lines = await page({ status, perPeer: false })
  expect(valuesOf(lines, 'peer_state')).toEqual([])
  expect(valuesOf(lines, 'peers').filter((line) => !line.endsWith(' 0'))).toEqual(
    ['no-answer', 'active', 'unknown'].map((state) => `flannelette_peers{state="${state}"} 1`),
  )
})

test('lag is in seconds, and only a worker whose thread runs has CPU time', async () => {
  const backend = { ...BACKEND, workerThreads: [null, process.pid, process.ppid] }
  const lines = await page({ lagMs: 250, report: { backend } })
  expect(lines).toContain('flannelette_event_loop_lag_seconds 0.25')
  expect(valuesOf(lines, 'worker_cpu_seconds_total')).toEqual([expect.stringContaining('{worker="1"}')])
})
