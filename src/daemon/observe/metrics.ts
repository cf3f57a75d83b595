// Prometheus metrics of a node; names, units and labels are stable (docs/monitoring.md). Each scrape reads the counters of
// node and store; a metric that is not counted is absent, rather than 0. Loaded only by a daemon that serves
// metrics.
import { Counter, Gauge, Registry } from 'prom-client'
import { DROP_REASONS, type DropReason } from '../../../dataplane/index.ts'
import { MESSAGE_SIZES } from '../../../dataplane/internal.ts'
import { orNull } from '../../base/or-null.ts'
import { packageVersion } from '../../base/version.ts'
import { threadCpuSeconds } from '../../host/process.ts'
import { aboutOf, CONDITION_CODES, severityOf } from '../../model/status/conditions.ts'
import type { DaemonStatus } from '../../model/status/daemon-status.ts'
import { dropCounts } from '../../model/status/drop-counts.ts'
import { AGENT_STATES } from '../../model/status/node-state.ts'
import { noticesOf } from '../../model/status/notices.ts'
import { isPending, type PeerPaths } from '../../model/status/peer-paths.ts'
import { PEER_STATES } from '../../model/status/peer-watch.ts'
import { isForwarding } from '../../model/status/status-line.ts'
import type { SessionStatus } from '../../model/status/wireguard-status.ts'
import type { NodeReport } from '../node/node-report.ts'
import type { MeteredStore } from '../store/metered-store.ts'

/** What one scrape reads. */
export interface MetricSources {
  readonly report: NodeReport
  readonly status: DaemonStatus
  readonly store: Pick<MeteredStore, 'lastSuccessWallMs' | 'operations'>
  readonly lostSteps: number
  /** Largest delay of the main thread in the last ten seconds, milliseconds. */
  readonly lagMs: number
  /** Whether each peer has metrics. */
  readonly perPeer: boolean
}

type Labels = Readonly<Record<string, string>>
type Row = readonly [value: number, labels?: Labels]

const CALLS = {
  tun_read: 'outbound.calls.read',
  udp_send: 'outbound.calls.send',
  udp_receive: 'inbound.calls.receive',
  tun_write: 'inbound.calls.write',
} as const

/** Conditions of single peers are counted by other metrics. */
const NODE_CONDITIONS = CONDITION_CODES.filter((code) => aboutOf({ code }) !== 'peer')

/** Label of a peer without a state. */
const UNKNOWN = 'unknown'

/** A name that ends in `_total` is a counter, any other is a gauge. */
interface Metric {
  /** `process` for the names that all Prometheus clients share; default: `flannelette`. */
  readonly prefix?: 'process'
  readonly name: string
  readonly help: string
  /** All rows of a metric have the same names of labels. */
  readonly rows: (sources: MetricSources) => Row[]
}

const METRICS: readonly Metric[] = [
  {
    name: 'build_info',
    help: 'Version of flannelette and of Node.',
    rows: () => [[1, { version: packageVersion(), node: process.version }]],
  },
  {
    name: 'node_info',
    help: 'Public address, subnet and dataplane of this node.',
    rows: ({ status: { lease, dataplane } }) =>
      lease === null ? [] : [[1, { node: lease.publicIp, subnet: lease.subnet, dataplane }]],
  },
  {
    name: 'node_state',
    help: '1 for the state of this node, 0 for the other states.',
    rows: ({ status }) => AGENT_STATES.map((state) => [Number(state === status.state), { state }]),
  },
  {
    name: 'node_ready',
    help: '1 while /readyz answers 200.',
    rows: ({ status }) => [[Number(isForwarding(status))]],
  },
  {
    name: 'peers',
    help: 'Peers by state.',
    rows: ({ status: { peers } }) =>
      [...PEER_STATES, null].map((state) => [
        peers.filter((peer) => peer.state === state).length,
        { state: state ?? UNKNOWN },
      ]),
  },
  {
    name: 'peer_state',
    help: '1 for the state of the peer.',
    rows: ({ status, perPeer }) =>
      perPeer ? status.peers.map(({ publicIp, state }) => [1, { node: publicIp, state: state ?? UNKNOWN }]) : [],
  },
  {
    name: 'packets_total',
    help: 'Packets of pods, by direction and by the side (overlay, underlay) at which they were counted.',
    rows: ({ status }) => sides(status, 'packets'),
  },
  {
    name: 'packet_bytes_total',
    help: 'Bytes of packets, by direction and by the side (overlay, underlay) at which they were counted.',
    rows: ({ status }) => sides(status, 'bytes'),
  },
  {
    name: 'dropped_packets_total',
    help: 'Dropped packets.',
    rows: drops,
  },
  {
    name: 'probes_total',
    help: 'Probes of ping, doctor and keepalives that ended in this dataplane; they are not counted as drops.',
    rows: ({ status }) =>
      ['outbound', 'inbound'].flatMap((direction) => counterRow(status, `${direction}.probes`, { direction })),
  },
  {
    name: 'io_calls_total',
    help: 'System calls that moved packets.',
    rows: ({ status }) => Object.entries(CALLS).flatMap(([call, name]) => counterRow(status, name, { call })),
  },
  {
    name: 'socket_dropped_datagrams_total',
    help: 'Datagrams that the kernel dropped because the receive queue was full.',
    rows: ({ status }) => counterRow(status, 'inbound.lost.rx-queue-full'),
  },
  {
    name: 'forwarding_entries',
    help: 'Prefixes of peers that are programmed.',
    rows: ({ status, report }) => [[countEntries(status.peers, report.backend.paths).inForce]],
  },
  {
    name: 'pending_entries',
    help: 'Prefixes of peers that are pending: no packets are sent to them.',
    rows: ({ status, report }) => [[countEntries(status.peers, report.backend.paths).pending]],
  },
  {
    name: 'forwarding_generation',
    help: 'Generation of the current forwarding table.',
    rows: ({ status }) => [[status.generation]],
  },
  {
    name: 'lease_expiry_timestamp_seconds',
    help: 'Time at which the lease of this node expires unless it is renewed.',
    rows: ({ report: { lease } }) => (lease === null ? [] : [[(lease.lease.expiresAtMs ?? Infinity) / 1000]]),
  },
  {
    name: 'condition',
    help: '1 while the condition holds.',
    rows: ({ report, status }) => {
      const present = new Set([...report.conditions, ...noticesOf(status)].map(({ code }) => code))
      return NODE_CONDITIONS.map((code) => [present.has(code) ? 1 : 0, { code, severity: severityOf({ code }) }])
    },
  },
  {
    name: 'lease_conflicts',
    help: 'Pairs of conflicting leases.',
    rows: ({ report }) => [[report.peers.conflicts.length]],
  },
  {
    name: 'peer_last_receive_timestamp_seconds',
    help: 'Time of the last packet from the peer, 0 for never.',
    rows: ({ report, status, perPeer }) =>
      perPeer && report.backend.traffic !== null
        ? status.peers.map(({ publicIp, traffic }) => [secondsOf(traffic?.lastReceived), { node: publicIp }])
        : [],
  },
  {
    name: 'peer_path_mtu_bytes',
    help: 'Largest pod packet that reaches the peer unfragmented, if that is less than the MTU.',
    rows: ({ status, perPeer }) =>
      status.peers.flatMap(({ publicIp: node, pathMtu }) => (perPeer && pathMtu !== null ? [[pathMtu, { node }]] : [])),
  },
  {
    name: 'peer_last_handshake_timestamp_seconds',
    help: 'Time of the last WireGuard handshake with the peer, 0 for never.',
    rows: (sources) => sessionRows(sources, ({ lastHandshake }, labels) => [[secondsOf(lastHandshake), labels]]),
  },
  {
    name: 'peer_bytes_total',
    help: 'Bytes of WireGuard messages to and from the peer.',
    rows: (sources) =>
      sessionRows(sources, ({ sentBytes, receivedBytes }, labels) => [
        [sentBytes, { ...labels, direction: 'outbound' }],
        [receivedBytes, { ...labels, direction: 'inbound' }],
      ]),
  },
  {
    name: 'store_last_success_timestamp_seconds',
    help: 'Time of the last answer from the lease store.',
    rows: ({ store }) => (store.lastSuccessWallMs === null ? [] : [[store.lastSuccessWallMs / 1000]]),
  },
  {
    name: 'store_requests_total',
    help: 'Requests to the lease store.',
    rows: ({ store }) =>
      store.operations.flatMap(({ operation, ok, failed }): Row[] => [
        [ok, { operation, result: 'ok' }],
        [failed, { operation, result: 'failed' }],
      ]),
  },
  {
    name: 'worker_restarts_total',
    help: 'Restarts of worker threads that died.',
    rows: ({ report }) => report.backend.workerRestarts.map((times, worker) => [times, { worker: String(worker) }]),
  },
  {
    name: 'worker_cpu_seconds_total',
    help: 'User and system time of the thread of a worker.',
    rows: ({ report }) =>
      report.backend.workerThreads.flatMap((threadId, worker): Row[] => {
        const seconds = threadId === null ? null : threadCpuSeconds(threadId)
        return seconds === null ? [] : [[seconds, { worker: String(worker) }]]
      }),
  },
  {
    name: 'event_loop_lag_seconds',
    help: 'Largest delay of the main thread in the last 10 s.',
    rows: ({ lagMs }) => [[Math.round(lagMs) / 1000]],
  },
  {
    prefix: 'process',
    name: 'cpu_seconds_total',
    help: 'User and system time of all threads.',
    rows: () => {
      const { user, system } = process.cpuUsage()
      return [[(user + system) / 1e6]]
    },
  },
  {
    prefix: 'process',
    name: 'resident_memory_bytes',
    help: 'Resident memory.',
    rows: residentMemory,
  },
  {
    prefix: 'process',
    name: 'start_time_seconds',
    help: 'Time at which the process started.',
    rows: () => [[Math.round(performance.timeOrigin / 1000)]],
  },
  {
    name: 'trace_lost_records_total',
    help: 'Trace steps that were dropped because the reader was too slow.',
    rows: ({ status, lostSteps }) => (status.dataplane === 'userspace' ? [[lostSteps]] : []),
  },
]

/** Renders one scrape in Prometheus' text format. The values are counted elsewhere, so the registry is not reused. */
export async function metricsPage(sources: MetricSources): Promise<{ readonly type: string; readonly text: string }> {
  const registry = new Registry()
  for (const { prefix = 'flannelette', name, help, rows } of METRICS) {
    const found = rows(sources)
    const labelNames = Object.keys(found[0]?.[1] ?? {})
    const settings = { name: `${prefix}_${name}`, help, labelNames, registers: [registry] }
    const metric = name.endsWith('_total') ? new Counter(settings) : new Gauge(settings)
    // A metric without labels starts with the value 0, but must be absent unless it has a row.
    if (labelNames.length === 0) metric.remove()
    for (const [value, labels = {}] of found) {
      if (metric instanceof Gauge) metric.set(labels, value)
      else metric.inc(labels, value)
    }
  }
  const histogram = batchHistogram(sources.status)
  registry.registerMetric({ name: histogram.name, get: () => histogram } as never)
  return { type: registry.contentType, text: await registry.metrics() }
}

/** The engine counts the buckets; the histogram of prom-client accepts single observations only. */
function batchHistogram({ counters }: DaemonStatus) {
  const name = 'flannelette_batch_packets'
  const empty = { name, help: 'Packets per sent message.', type: 'histogram', values: [] }
  const packets = counters['outbound.messages.packets']
  if (packets === undefined) return empty
  let count = 0
  const buckets = [...MESSAGE_SIZES, '+Inf'].map((le) => {
    count += counters[`outbound.messages.up-to-${le}`] ?? 0
    return { metricName: `${name}_bucket`, labels: { le }, value: count }
  })
  const totals = [
    { metricName: `${name}_sum`, labels: {}, value: packets },
    { metricName: `${name}_count`, labels: {}, value: count },
  ]
  return { ...empty, values: [...buckets, ...totals] }
}

/** No row while the process has no file descriptor left: Node reads the value from /proc. */
function residentMemory(): Row[] {
  const bytes = orNull(() => process.memoryUsage.rss())
  return bytes === null ? [] : [[bytes]]
}

function sides(status: DaemonStatus, unit: 'packets' | 'bytes'): Row[] {
  return [
    ...counterRow(status, `outbound.${unit}.read`, { direction: 'outbound', side: 'overlay' }),
    ...counterRow(status, `outbound.${unit}.passed`, { direction: 'outbound', side: 'underlay' }),
    ...counterRow(status, `inbound.${unit}.read`, { direction: 'inbound', side: 'underlay' }),
    ...counterRow(status, `inbound.${unit}.passed`, { direction: 'inbound', side: 'overlay' }),
  ]
}

/** The subnet tells apart peers that share a public address. */
function sessionRows({ status, perPeer }: MetricSources, rowsOf: (session: SessionStatus, labels: Labels) => Row[]) {
  return (perPeer ? status.peers : []).flatMap(({ publicIp: node, subnet, sessions = [] }) =>
    sessions.flatMap((session) => rowsOf(session, { node, subnet, device: session.device })),
  )
}

/** The row of a counter; none where it is not counted. */
function counterRow({ counters }: DaemonStatus, name: string, labels: Labels = {}): Row[] {
  const value = counters[name]
  return value === undefined ? [] : [[value, labels]]
}

/** Each reason in each direction in which it can occur, even with 0. */
function drops({ status: { counters } }: MetricSources): Row[] {
  return dropCounts(counters)
    .filter(({ reason, direction, packets }) => packets > 0 || occursIn(reason, direction))
    .map(({ reason, direction, packets }) => [packets, { direction, reason }])
}

function occursIn(reason: string, direction: string): boolean {
  const where = DROP_REASONS[reason as DropReason]?.where ?? 'both'
  return where === 'both' || where === direction
}

/** Seconds since 1970; 0 for never. */
function secondsOf(iso: string | null | undefined): number {
  return iso == null ? 0 : Date.parse(iso) / 1000
}

type Subnets = Pick<DaemonStatus['peers'][number], 'subnet' | 'ipv6Subnet'>

/** Counts the prefixes of peers that are in force, and those that are pending. */
export function countEntries(
  peers: readonly Subnets[],
  paths: PeerPaths,
): { readonly inForce: number; readonly pending: number } {
  // Both are the same for a peer without IPv4, which has one entry.
  const prefixes = peers.flatMap(({ subnet, ipv6Subnet }) => [...new Set([subnet, ipv6Subnet ?? subnet])])
  const pending = prefixes.filter((prefix) => isPending(paths, prefix)).length
  return { inForce: prefixes.length - pending, pending }
}
