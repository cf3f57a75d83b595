// Peers as the status document has them: lease, traffic, the paths to their subnets, and pending subnets.
import { monotonicClock, type PeerTraffic, sumTraffic, type UnderlayAddress } from '../../dataplane/index.ts'
import type { Clock } from '../base/clock.ts'
import { identityOf, type Lease, subnetTexts } from '../lease/lease.ts'
import type { NodeReport } from '../node/node-report.ts'
import type { PeerStatus, TrafficStatus, WayStatus } from '../status/daemon-status.ts'
import { leaseStatus } from '../status/lease-status.ts'
import { type PeerPaths, reasonStatus } from '../status/peer-paths.ts'
import type { PeerState, PeerWatch } from '../status/peer-watch.ts'

const monotonicMs = monotonicClock()

/** Returns the status of each peer of the forwarding table, in address order. */
export function peerStatuses({ peers: { peers }, backend }: NodeReport, clock: Clock, watch: PeerWatch): PeerStatus[] {
  const nowMs = monotonicMs()
  const traffic = backend.traffic?.() ?? null
  const limits = backend.pathLimits()
  const states = watch.update(traffic ?? new Map(), nowMs)
  const wallOffsetMs = watch.wallOffset(clock.wallMs() - nowMs)
  const iso = (atMs: number) => (atMs === 0 ? null : new Date(atMs + wallOffsetMs).toISOString())
  const trafficStatus = (seen: PeerTraffic): TrafficStatus => {
    const { sentPackets, sentBytes, lastSentMs, receivedPackets, receivedBytes, lastReceivedMs } = seen
    const lastSent = iso(lastSentMs)
    const lastReceived = iso(lastReceivedMs)
    return { sentPackets, sentBytes, lastSent, receivedPackets, receivedBytes, lastReceived }
  }
  return peers.map((lease) => {
    const { seen, state, pathMtu } = bothTunnels(lease, traffic, states, limits)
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
    const inTraffic = seen === undefined ? null : trafficStatus(seen)
    const fields = { subnet, ipv6Subnet, publicIp, publicIpv6, backendType, vtepMac, expiresAt, revision }
    return Object.assign(fields, { state, traffic: inTraffic, pathMtu, ways: pathsTo(lease, backend.paths) })
  })
}

function pathsTo(lease: Lease, paths: PeerPaths): PeerStatus['ways'] {
  if (paths.size === 0) return null
  const known = subnetTexts(lease).flatMap((subnet): WayStatus[] => {
    const path = paths.get(subnet)
    return path === undefined ? [] : [{ subnet, way: path.kind, ...reasonStatus(path.reason) }]
  })
  return known.length === 0 ? null : known
}

/** By descending priority: of two tunnels the one that fails is reported. */
const STATES: readonly PeerState[] = ['no-answer', 'active', 'sending', 'idle']

/** Sums traffic and states over both underlay addresses of a peer that has two. */
function bothTunnels(
  { attributes }: Lease,
  traffic: ReadonlyMap<UnderlayAddress, PeerTraffic> | null,
  states: ReadonlyMap<UnderlayAddress, PeerState>,
  limits: ReadonlyMap<UnderlayAddress, number>,
): { readonly seen: PeerTraffic | undefined } & Pick<PeerStatus, 'state' | 'pathMtu'> {
  const first = identityOf(attributes)
  const second = attributes.publicIpv6
  const seen = traffic?.get(first)
  const other = second === null || second === first ? undefined : traffic?.get(second)
  const own = states.get(first) ?? null
  const least = Math.min(limits.get(first) ?? Infinity, limits.get(second ?? first) ?? Infinity)
  const pathMtu = least === Infinity ? null : least
  if (second === null || other === undefined) return { seen, state: own, pathMtu }
  if (seen === undefined) return { seen: other, state: states.get(second) ?? null, pathMtu }
  const state = STATES.find((one) => one === own || one === states.get(second)) ?? null
  return { seen: sumTraffic(seen, other), state, pathMtu }
}
