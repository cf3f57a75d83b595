// The node view of a host that runs flanneld: the status that our daemon would report there, so that the tools need no
// second set of checks.

import { formatAddress, formatPrefix } from '../../../dataplane/index.ts'
import type { BackendRow } from '../../config/backend-rows.ts'
import { DEFAULT_STATE_DIRECTORY } from '../../config/flag-table.ts'
import type { GivenFlags } from '../../config/flag-values.ts'
import type { RunOptions } from '../../config/options.ts'
import { localPortRange } from '../../host/sysctl.ts'
import type { DaemonStatus, DataplaneName } from '../../model/status/daemon-status.ts'
import { type LeaseStatus, leaseStatus } from '../../model/status/lease-status.ts'
import { unreadableLeases } from '../../model/status/unreadable-leases.ts'
import type { FlanneldReport, NodeView } from '../node/node-view.ts'
import {
  type Evidence,
  type FamilyOverlay,
  type FlanneldNode,
  inferNode,
  readEvidence,
  type StoreContent,
  UNKNOWN_STORE,
} from './node.ts'
import { ownFindings } from './own-findings.ts'
import { assumedLease, type FlanneldPeers, inferPeers } from './peers.ts'
import { readSettings } from './settings.ts'

export interface FlanneldView extends NodeView {
  readonly status: DaemonStatus
  readonly flanneld: FlanneldReport
}

interface ViewOptions {
  readonly given?: GivenFlags
  /** Default: no store is asked. */
  readonly readStore?: (candidates: readonly RunOptions[]) => Promise<StoreContent>
}

const NO_PEERS: FlanneldPeers = { peers: [], leftOut: [], findings: [] }
const NO_MAC = '00:00:00:00:00:00'

/** @throws FlanneletteError `usage`, `host-command` */
export async function readFlanneldView({ given = new Map(), readStore }: ViewOptions): Promise<FlanneldView> {
  const settings = readSettings(given)
  const store = (await readStore?.(settings.stores)) ?? UNKNOWN_STORE
  return viewOfEvidence(await readEvidence(settings, store))
}

export function viewOfEvidence(evidence: Evidence): FlanneldView {
  const { launch, subnetFile, cniDirectory } = evidence.settings
  const node = inferNode(evidence)
  const peers = node === null ? NO_PEERS : inferPeers(evidence, node)
  const findings = [...ownFindings(evidence, node), ...peers.findings]
  const ways = peers.peers.flatMap((peer) => peer.ways ?? [])
  const directSubnets = new Set(ways.filter(({ way }) => way === 'direct').map(({ subnet }) => subnet))
  return {
    stateDirectory: DEFAULT_STATE_DIRECTORY,
    status: statusOf(evidence, node, peers),
    statusProblem: null,
    // The kernel forwards also while flanneld does not run.
    alive: node !== null,
    answers: true,
    peers: peers.peers,
    flanneld: { program: launch.program ?? 'flanneld', subnetFile, cniDirectory, findings, directSubnets },
  }
}

function statusOf(
  { settings, store }: Evidence,
  node: FlanneldNode | null,
  { peers, leftOut }: FlanneldPeers,
): DaemonStatus {
  const { name, client, leases, problem } = store
  return {
    version: 1,
    since: new Date().toISOString(),
    pid: settings.pid ?? 0,
    launch: settings.launch,
    state: node === null ? 'starting' : 'ready',
    dataplane: node === null ? 'kernel' : dataplaneOf(node.backend),
    dataplaneWhy: null,
    entropy: '',
    ...(node?.backend.nextHop === 'vtep-mac' && { sourcePorts: localPortRange() }),
    driver: 'kernel',
    outerDf: node?.backend.copiesDfAndTtl ? 'set' : 'clear',
    features: {},
    store: { name, reachable: leases !== null, why: problem, ...(client === undefined ? {} : { client }) },
    node: node && nodeStatus(node),
    lease: node && { ...ownLease(node), state: 'held', renewedAt: null, renewsAt: null },
    generation: 0,
    peers,
    pendingPeers: 0,
    leftOut,
    conditions: [],
    conflicts: [],
    ...(leases === null ? {} : { unreadableLeases: unreadableLeases(store.unreadable) }),
    health: null,
    hostProblem: null,
    offenders: [],
    counters: {},
  }
}

function dataplaneOf({ carrier, nextHop }: BackendRow): DataplaneName {
  if (carrier !== 'tunnel') return carrier
  return nextHop === 'key' ? 'wireguard' : 'kernel'
}

function nodeStatus({ backend, vni, port, mtuBytes, overlays }: FlanneldNode): DaemonStatus['node'] {
  const [first] = overlays
  const ipv6 = overlays.find(({ family }) => family === 'ipv6')
  const deviceOf = ({ family, device, link, underlayAddress }: FamilyOverlay) => {
    // flanneld subtracts the headers of IPv4 in both families, and the kernel lowers the MTU of the device for IPv6.
    const mtu = family === 'ipv6' ? Math.min(mtuBytes, link?.mtu ?? mtuBytes) : mtuBytes
    const mac = backend.nextHop === 'vtep-mac' ? link?.address : undefined
    return { device, mac: mac ?? NO_MAC, underlayAddress, mtu }
  }
  return {
    ...deviceOf(first),
    backend: backend.type,
    vni,
    port,
    underlayInterface: first.underlayInterface,
    overlayAddress: formatAddress(first.subnet.address),
    network: formatPrefix(first.network),
    overlayIpv6: ipv6 === undefined ? null : formatAddress(ipv6.subnet.address),
    ipv6Network: ipv6 === undefined ? null : formatPrefix(ipv6.network),
    ipv6Device: ipv6 === undefined || ipv6.device === first.device ? null : deviceOf(ipv6),
  }
}

function ownLease(node: FlanneldNode): LeaseStatus {
  if (node.lease !== null) return leaseStatus(node.lease)
  const [first, ipv6] = node.overlays
  const lease = assumedLease(node, formatPrefix(first.subnet), first.underlayAddress, first.link?.address)
  return ipv6 === undefined
    ? lease
    : { ...lease, ipv6Subnet: formatPrefix(ipv6.subnet), publicIpv6: ipv6.underlayAddress }
}
