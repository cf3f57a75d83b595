// Peers as the status document has them: lease, state, traffic, the paths to their subnets, and pending subnets.

import { monotonicClock, type PeerTraffic, sumTraffic, type UnderlayAddress } from '../../../dataplane/index.ts'
import type { Clock } from '../../base/clock.ts'
import { familyOf, type IpFamily } from '../../base/ip-family.ts'
import { memoizeByObject, memoizeLast } from '../../base/memoize.ts'
import { BACKENDS } from '../../config/backend-rows.ts'
import { vniIn } from '../../model/lease/flannel-json.ts'
import { type Lease, subnetTexts } from '../../model/lease/lease.ts'
import type { PathStatus, PeerStatus, TrafficStatus } from '../../model/status/daemon-status.ts'
import { leaseStatus, nameField } from '../../model/status/lease-status.ts'
import { type PeerPaths, reasonStatus } from '../../model/status/peer-paths.ts'
import { PEER_STATES, type PeerState, type PeerWatch, type TunnelSample } from '../../model/status/peer-watch.ts'
import type { PeerSession } from '../backend/backend.ts'
import type { LocalNode } from '../backend/node.ts'
import type { NodeReport } from '../node/node-report.ts'

const monotonicMs = monotonicClock()

const HUB_KEEPALIVE_MS = 10_000

/** Memoized by lease, which is immutable: the status is computed every second. */
const vniOf = memoizeByObject(
  ({ attributes }: Lease) => vniIn(attributes.backendData) ?? vniIn(attributes.backendV6Data),
)

/** The last status of each peer without traffic. In a large cluster that is most of them, and new objects are costly to collect. */
const quietStatusesOf = memoizeLast((_node: LocalNode | null) => new WeakMap<Lease, PeerStatus>())

function isZero({ sentPackets, receivedPackets }: PeerTraffic): boolean {
  return sentPackets + receivedPackets === 0
}

/** Returns the status of each peer of the forwarding table, in address order. */
export function peerStatuses(
  { peers: { peers }, backend, node, store }: NodeReport,
  clock: Clock,
  watch: PeerWatch,
): PeerStatus[] {
  const nowMs = monotonicMs()
  const traffic = backend.traffic?.() ?? null
  const limits = backend.pathLimits()
  const devices = (node?.tunnels ?? []).filter(({ deviceName }) => deviceName !== '')
  const families = devices.map(({ underlayAddress }) => familyOf(underlayAddress))
  const wallOffsetMs = watch.wallOffset(clock.wallMs() - nowMs)
  const iso = (atMs: number) => (atMs === 0 ? null : new Date(atMs + wallOffsetMs).toISOString())
  const trafficStatus = (seen: PeerTraffic): TrafficStatus => {
    const { sentPackets, sentBytes, lastSentMs, receivedPackets, receivedBytes, lastReceivedMs } = seen
    const lastSent = iso(lastSentMs)
    const lastReceived = iso(lastReceivedMs)
    return { sentPackets, sentBytes, lastSent, receivedPackets, receivedBytes, lastReceived }
  }
  const quiet = quietStatusesOf(node)
  const statuses = peers.map((lease) => {
    const sessions = backend.wireguard?.sessionsOf(lease)
    const tunnels = sessions === undefined ? tunnelsTo(lease, families, backend.paths, traffic) : []
    const ways = pathsTo(lease, backend.paths)
    const states: (PeerState | null)[] =
      sessions?.map((session) => sessionState(session, lease, watch, nowMs)) ??
      tunnels.map((tunnel) => watch.update(tunnel, nowMs))
    if (ways?.some(({ way }) => way === 'none')) states.push('pending')
    const state = PEER_STATES.find((one) => states.includes(one)) ?? null
    const seen = tunnels.map((tunnel) => tunnel.traffic).filter((one) => one !== undefined)
    const leastBytes = Math.min(...tunnels.map(({ publicAddress }) => limits.get(publicAddress) ?? Infinity))
    const pathMtu = leastBytes === Infinity ? null : leastBytes
    const isQuiet = sessions === undefined && ways === null && pathMtu === null && seen.every(isZero)
    const known = isQuiet ? quiet.get(lease) : undefined
    const isSameKind = known?.state === state && (known.traffic === null) === (seen.length === 0)
    if (isSameKind && known.hostName === nameField(lease, store.hostNames).hostName) return known
    // Field by field: a spread into a larger object takes V8 forty times as long.
    const {
      subnet,
      ipv6Subnet,
      publicIp,
      publicIpv6 = null,
      backendType,
      vtepMac,
      expiresAt,
      revision,
    } = leaseStatus(lease)
    const inTraffic = seen.length === 0 ? null : trafficStatus(seen.reduce(sumTraffic))
    const fields = { subnet, ipv6Subnet, publicIp, publicIpv6, backendType, vtepMac, expiresAt, revision }
    const ofTunnel = sessions === undefined ? differingVni(lease, node) : sessionsField(sessions)
    const status = Object.assign(fields, nameField(lease, store.hostNames), ofTunnel, {
      state,
      traffic: inTraffic,
      pathMtu,
      ways,
    })
    if (isQuiet) quiet.set(lease, status)
    return status
  })
  watch.prune(nowMs)
  return statuses
}

/**
 * The device counts nothing for a peer behind the hub, so keepalives decide its state. They are data to WireGuard, which
 * therefore notices within seconds that a hub has lost its session, as in a reboot. The hub cannot make the first move.
 */
function sessionState(session: PeerSession, lease: Lease, watch: PeerWatch, nowMs: number): PeerState | null {
  if (session.status.through === undefined) return session.state
  const { address } = lease.tunnels[subnetTexts(lease).indexOf(session.subnet)]!.subnet
  // Two such peers may have the same public address.
  const addresses = { publicAddress: address, overlayAddress: address }
  return watch.update({ ...addresses, traffic: undefined, isUsed: true, keepaliveMs: HUB_KEEPALIVE_MS }, nowMs)
}

function sessionsField(sessions: readonly PeerSession[]): Pick<PeerStatus, 'sessions'> {
  return { sessions: sessions.map(({ status }) => status) }
}

function differingVni(lease: Lease, node: LocalNode | null): Pick<PeerStatus, 'vni'> | null {
  if (node === null || BACKENDS[node.backend].nextHop !== 'vtep-mac') return null
  const vni = vniOf(lease)
  return vni === null || vni === node.vni ? null : { vni }
}

function pathsTo(lease: Lease, paths: PeerPaths): PeerStatus['ways'] {
  if (paths.size === 0) return null
  const known = subnetTexts(lease).flatMap((subnet): PathStatus[] => {
    const path = paths.get(subnet)
    return path === undefined ? [] : [{ subnet, way: path.kind, ...reasonStatus(path.reason) }]
  })
  return known.length === 0 ? null : known
}

/** Returns the tunnels to a peer over the underlay `families` for which this node has an overlay device. */
function tunnelsTo(
  lease: Lease,
  families: readonly IpFamily[],
  paths: PeerPaths,
  traffic: ReadonlyMap<UnderlayAddress, PeerTraffic> | null,
): TunnelSample[] {
  const samples: TunnelSample[] = []
  for (const [index, { family, subnet, publicAddress }] of lease.tunnels.entries()) {
    if (publicAddress === null || !families.includes(family)) continue
    const isUsed = paths.size === 0 || (paths.get(subnetTexts(lease)[index]!)?.kind ?? 'tunnel') === 'tunnel'
    samples.push({ publicAddress, overlayAddress: subnet.address, traffic: traffic?.get(publicAddress), isUsed })
  }
  return samples
}
