// Example statuses of a daemon, healthy and troubled, which tests vary.
import { emptyReport } from '../../../src/daemon/backend/report.ts'
import type { NodeReport, PeersReport } from '../../../src/daemon/node/node-report.ts'
import type { MetricSources } from '../../../src/daemon/observe/metrics.ts'
import { conditionStatuses } from '../../../src/model/status/condition-status.ts'
import { condition, messageOf } from '../../../src/model/status/conditions.ts'
import type { DaemonStatus, PeerStatus } from '../../../src/model/status/daemon-status.ts'

/** When the example was taken. */
export const TAKEN_MS = Date.parse('2026-01-01T12:00:00.000Z')

const PEER: Omit<PeerStatus, 'subnet' | 'publicIp' | 'vtepMac'> = {
  ipv6Subnet: null,
  backendType: 'vxlan',
  expiresAt: '2026-01-02T11:00:00.000Z',
  revision: 4,
  state: 'active',
  ways: null,
  pathMtu: null,
  traffic: {
    sentPackets: 12,
    sentBytes: 1008,
    lastSent: '2026-01-01T11:59:58.000Z',
    receivedPackets: 11,
    receivedBytes: 924,
    lastReceived: '2026-01-01T11:59:57.000Z',
  },
}

export const SILENT_PEER: PeerStatus = {
  ...PEER,
  subnet: '10.244.3.0/24',
  publicIp: '192.0.2.3',
  vtepMac: '0a:00:00:00:00:03',
  state: 'no-answer',
  traffic: { ...PEER.traffic!, sentPackets: 43, receivedPackets: 0, receivedBytes: 0, lastReceived: null },
}

export const HEALTHY: DaemonStatus = {
  version: 1,
  since: '2026-01-01T11:59:59.000Z',
  pid: 4242,
  state: 'ready',
  dataplane: 'userspace',
  dataplaneWhy: null,
  entropy: '16 source ports',
  driver: 'offload',
  outerDf: 'clear',
  sourceCheck: 'strict',
  features: { 'udp-gso': { on: true, why: 'granted by the kernel' } },
  store: { name: 'file:/store', reachable: true, why: '' },
  node: {
    device: 'flannel.1',
    vni: 1,
    port: 8472,
    mac: '0a:00:00:00:00:01',
    underlayInterface: 'eth0',
    mtu: 1450,
    underlayAddress: '192.0.2.1',
    overlayAddress: '10.244.1.0',
    network: '10.244.0.0/16',
    overlayIpv6: null,
    ipv6Network: null,
  },
  lease: {
    subnet: '10.244.1.0/24',
    ipv6Subnet: null,
    publicIp: '192.0.2.1',
    backendType: 'vxlan',
    revision: 7,
    vtepMac: '0a:00:00:00:00:01',
    expiresAt: '2026-01-02T11:00:00.000Z',
    state: 'held',
    renewedAt: null,
    renewsAt: '2026-01-02T10:00:00.000Z',
  },
  generation: 17,
  peers: [{ ...PEER, subnet: '10.244.2.0/24', publicIp: '192.0.2.2', vtepMac: '0a:00:00:00:00:02' }],
  pendingPeers: 0,
  conditions: [],
  moreConditions: 0,
  leftOut: [],
  conflicts: [],
  unreadableLeases: { count: 0, examples: [] },
  health: { live: true, ready: true, checks: [{ name: 'lease', ok: true, about: '10.244.1.0/24 is held' }], notes: [] },
  hostProblem: null,
  offenders: [],
  counters: { 'outbound.packets.read': 12, 'outbound.dropped.no-route': 0 },
}

const UNREACHABLE = condition('store-unreachable', 'file:/store', {
  cause: 'store file:/store cannot be used: gone',
  remedy: null,
})

/** A degraded node with one problem of each kind. */
export const TROUBLED: DaemonStatus = {
  ...HEALTHY,
  state: 'degraded',
  features: { 'udp-gso': { on: false, why: 'refused by the kernel at run time' } },
  store: { name: 'file:/store', reachable: false, why: UNREACHABLE.data.cause },
  peers: [...HEALTHY.peers, SILENT_PEER],
  leftOut: [
    { subnet: '10.244.4.0/24', publicIp: '192.0.2.4', reason: 'incompatible-backend', detail: 'incompatible: host-gw' },
  ],
  unreadableLeases: { count: 3, examples: [{ key: '/store/subnets/x', why: 'its name is not a lease key' }] },
  ...conditionStatuses([UNREACHABLE]),
  health: { ...HEALTHY.health!, notes: [messageOf(UNREACHABLE)] },
  offenders: [
    {
      outerSource: '192.0.2.66',
      innerSource: '10.244.9.9',
      reason: 'unknown-peer',
      packets: 3,
      lastSeen: '2026-01-01T11:59:00.000Z',
    },
  ],
  counters: { 'outbound.dropped.no-route': 42, 'inbound.lost.rx-queue-full': 7, 'downgrade.udp-gso': 1 },
}

/** What a scrape reads of a node that has just started: no lease, no peers, nothing counted. */
export function metricSources({
  report = {},
  status = {},
  ...rest
}: {
  readonly report?: Partial<NodeReport>
  readonly status?: Partial<DaemonStatus>
} & Partial<Omit<MetricSources, 'report' | 'status'>> = {}): MetricSources {
  const peers: PeersReport = {
    peers: [],
    pendingCount: 0,
    generation: 0,
    changedWallMs: null,
    history: { generations: [], forgotten: 0 },
    leftOut: [],
    conflicts: [],
  }
  const backend = { ...emptyReport('userspace'), traffic: () => new Map() }
  const quiet = {
    stage: 'running',
    conditions: [],
    store: { name: '', client: null, isReachable: true, why: '' },
  } as const
  return {
    report: { ...quiet, node: null, lease: null, peers, backend, hostProblem: null, ...report },
    status: { ...HEALTHY, generation: 0, peers: [], counters: {}, ...status },
    store: { lastSuccessWallMs: null, operations: [] },
    lostSteps: 0,
    lagMs: 0,
    perPeer: true,
    ...rest,
  }
}
