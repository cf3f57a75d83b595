// `doctor --peers`: the same probes to every peer along each path to it, several peers at a time. checks/peers.ts
// judges the answers.

import { mapConcurrently } from '../../../base/serial-queue.ts'
import type { NodeView } from '../node-view.ts'
import { type Path, type PathOrigin, probedPaths } from '../path.ts'
import type { LargePacketProbe } from './large-packets.ts'
import { despiteLoss, measureLoss } from './loss.ts'
import type { PacketLoss } from './outcome.ts'
import { type Ask, askUnderlay, largestTo, networkProbes, type Probes, readPathOrigin } from './probes.ts'
import type { LargestPacket } from './sizes.ts'

/** Probe results of one tunnel or direct route to a peer. */
export interface TunnelRow {
  readonly publicIp: string
  readonly subnet: string
  /** True for a direct route, along which the peer's host answers in place of a VTEP. */
  readonly direct: boolean
  /** True if its UDP port is refused: no program listens on it. */
  readonly refused: boolean
  /** Average round trips in milliseconds, `null` without an answer. */
  readonly underlayMs: number | null
  readonly vtepMs: number | null
  /** True if a packet as large as the overlay's MTU passes with DF set. */
  readonly whole: boolean
  /** True if a packet of 1.5 times that size passes in fragments. */
  readonly fragmented: boolean
  /** The largest size that passes if the full size does not; absent if it does, or if no packet passes the tunnel. */
  readonly sizes?: LargestPacket
  /** Where a peer of WireGuard was last heard from, if that is an address of a NAT. */
  readonly natEndpoint?: string
  /** Present if some probes pass and others do not. */
  readonly loss?: PacketLoss
}

export interface MatrixRow extends TunnelRow {
  /** Round trip by IPv6 beside IPv4, through either tunnel; absent if one of the nodes has no IPv6. */
  readonly ipv6Ms?: number | null
  /** The path of IPv6 beside that of IPv4; absent if both use one tunnel, or if one of the nodes has no IPv6. */
  readonly ipv6Tunnel?: TunnelRow
}

/** Number of peers probed at the same time. */
const PARALLEL = 8
const SERIES = { count: 2, waitMs: 1000, intervalMs: 100, anyAnswer: true } as const

/** Probes every peer of the status (or of the persisted leases). */
export async function askPeers(view: NodeView, local: PathOrigin, probes: Probes): Promise<MatrixRow[]> {
  const peers = view.peers.map((peer) => probedPaths(peer, local)).filter((tunnels) => tunnels.length > 0)
  return mapConcurrently(peers, PARALLEL, ([first, second]) => askPeer(first!, second, probes))
}

/** flanneld knows nothing of a silent peer, so plain `doctor` finds out whether the host or only its tunnel is silent. */
export async function askSilentPeers(
  view: NodeView,
  asked: readonly LargePacketProbe[],
): Promise<{ rows: MatrixRow[]; local: PathOrigin } | null> {
  const silent = asked.filter(({ smallPasses, loss }) => !smallPasses && loss === undefined).map(({ subnet }) => subnet)
  const peers = view.peers.filter(({ subnet }) => silent.includes(subnet))
  const local = view.flanneld && peers.length > 0 ? await readPathOrigin(view.status) : null
  if (local === null) return null
  const paths = peers.map((peer) => probedPaths(peer, local)[0]!)
  return { rows: await Promise.all(paths.map((path) => askSilentHost(path, networkProbes(view)))), local }
}

/** Pings and connections have already tried the tunnel. */
async function askSilentHost(path: Path, probes: Probes): Promise<TunnelRow> {
  const { echoes, udp } = await askUnderlay(path, (address) => probes.echo(address, SERIES), probes)
  const host = { publicIp: path.publicIp, refused: udp === 'refused', underlayMs: echoes.averageMs }
  return { ...host, subnet: path.subnet, direct: path.kind === 'route', vtepMs: null, whole: false, fragmented: false }
}

async function askPeer(first: Path, second: Path | undefined, probes: Probes): Promise<MatrixRow> {
  const ask: Ask = (address, more) => probes.echo(address, { ...SERIES, ...more })
  const row = askTunnel(first, ask, probes)
  if (second === undefined) return row
  // IPv6 packets through the tunnel of IPv4 look the same on the underlay: their sizes need no measurement.
  if (!second.steps.includes('sizes')) {
    const ipv4 = await row
    const ipv6 = await despiteLoss(ask, ipv4.loss ?? null)(second.answeringIp)
    return { ...ipv4, ipv6Ms: ipv6.averageMs }
  }
  const [ipv4, ipv6Tunnel] = await Promise.all([row, askTunnel(second, ask, probes)])
  return { ...ipv4, ipv6Ms: ipv6Tunnel.vtepMs, ipv6Tunnel }
}

async function askTunnel(path: Path, askBriefly: Ask, probes: Probes): Promise<TunnelRow> {
  const { publicIp, subnet, answeringIp } = path
  const full = path.tunnel.mtuBytes
  const askBoth = (ask: Ask) => Promise.all([askUnderlay(path, ask, probes), ask(answeringIp)])
  const [firstUnderlay, firstTunnel] = await askBoth(askBriefly)
  const loss = await measureLoss(answeringIp, firstTunnel.received > 0, probes)
  const ask = despiteLoss(askBriefly, loss)
  const [underlay, tunnel] = loss === null ? [firstUnderlay, firstTunnel] : await askBoth(ask)
  // Large probes are sent one after the other, see sizes.ts.
  const sizes = tunnel.received > 0 ? await largestTo(answeringIp, full, ask) : null
  const fragments = sizes && (await ask(answeringIp, { packetBytes: Math.floor(full * 1.5), dontFragment: false }))
  const passes = sizes?.largestBytes === full
  return {
    publicIp,
    subnet,
    direct: path.kind === 'route',
    refused: underlay.udp === 'refused',
    underlayMs: underlay.echoes.averageMs,
    vtepMs: tunnel.averageMs,
    whole: passes,
    ...(loss !== null && { loss }),
    ...(path.natEndpoint !== undefined && { natEndpoint: path.natEndpoint }),
    ...(sizes === null || passes ? {} : { sizes }),
    fragmented: fragments !== null && fragments.received > 0,
  }
}
