// The measurements of a run of `ping` as one row, which `doctor --peers` prints. checks/peers.ts makes the findings.

import { parseIpAddress } from '../../../../dataplane/index.ts'
import type { EchoResult } from '../../../host/echo.ts'
import type { Path } from '../../node/path.ts'
import { despiteLoss } from './loss.ts'
import { askUntilResponse } from './network.ts'
import { askOnce, type PingRun } from './ping-run.ts'
import type { LargestPacket } from './sizes.ts'
import type { PacketLoss } from './step-verdict.ts'

/** Probe results of one tunnel or direct route to a peer. */
export interface TunnelRow {
  readonly publicIp: string
  readonly subnet: string
  /** True for a direct route, along which the peer's host answers in place of a VTEP. */
  readonly direct: boolean
  /** True if its UDP port is refused: no program listens on it. */
  readonly refused: boolean
  /** Average round trips in milliseconds, `null` without a response. */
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
  /** The name of the hub, if packets pass one. The underlay is then the path to the hub. */
  readonly through?: string
  /** Present if some probes pass and others do not. */
  readonly loss?: PacketLoss
}

export interface MatrixRow extends TunnelRow {
  /** Round trip by IPv6 beside IPv4, through either tunnel; absent if one of the nodes has no IPv6. */
  readonly ipv6Ms?: number | null
  /** The path of IPv6 beside that of IPv4; absent if both use one tunnel, or if one of the nodes has no IPv6. */
  readonly ipv6Tunnel?: TunnelRow
}

export async function matrixRowOf(run: PingRun): Promise<MatrixRow> {
  const [first, second] = run.paths
  const row = await tunnelRowOf(first!, run)
  if (second === undefined) return row
  // IPv6 packets through the tunnel of IPv4 look the same on the underlay: their sizes need no measurement.
  if (!second.steps.includes('sizes')) {
    return { ...row, ipv6Ms: await roundTripMs(second.respondingIp, await run.vtep(second), row.loss ?? null, run) }
  }
  const ipv6Tunnel = await tunnelRowOf(second, run)
  return { ...row, ipv6Ms: ipv6Tunnel.vtepMs, ipv6Tunnel }
}

/** On a path with loss, a short series without a reply proves nothing. */
async function roundTripMs(
  address: string,
  known: EchoResult,
  loss: PacketLoss | null,
  run: PingRun,
): Promise<number | null> {
  if (known.received > 0 || loss === null) return known.averageMs
  return (await despiteLoss(askOnce(run), loss)(address)).averageMs
}

async function tunnelRowOf(path: Path, run: PingRun): Promise<TunnelRow> {
  const { publicIp, subnet, respondingIp, tunnel, hub } = path
  const [host, vtep, loss] = await Promise.all([run.host(path), run.vtep(path), run.loss(path)])
  const vtepMs = await roundTripMs(respondingIp, vtep, loss, run)
  // Large probes are sent one after the other, see sizes.ts.
  const sizes = vtepMs === null ? null : await run.sizes(path)
  const whole = (sizes?.largestBytes ?? 0) >= tunnel.mtuBytes
  const oversized = { packetBytes: Math.floor(tunnel.mtuBytes * 1.5), dontFragment: false }
  const needsFragments = sizes !== null && (whole || !run.isBrief)
  const fragments = needsFragments
    ? await askUntilResponse(respondingIp, despiteLoss(askOnce(run), loss), oversized)
    : null
  // A peer of WireGuard may have an address of this host, which then answers in its place.
  const isShared = path.session !== undefined && run.probes.isOwnAddress(parseIpAddress(publicIp) ?? 0)
  return {
    publicIp: hub?.peerIp ?? publicIp,
    ...(hub !== undefined && { through: hub.name }),
    subnet,
    direct: path.kind === 'route',
    refused: host.udp === 'refused',
    underlayMs: isShared ? null : await roundTripMs(publicIp, host.echoes, loss, run),
    vtepMs,
    whole,
    ...(loss !== null && { loss }),
    ...(path.natEndpoint !== undefined && { natEndpoint: path.natEndpoint }),
    ...(sizes === null || whole ? {} : { sizes }),
    fragmented: fragments !== null && fragments.received > 0,
  }
}

export function tunnelRows(row: MatrixRow): TunnelRow[] {
  return row.ipv6Tunnel === undefined ? [row] : [row, row.ipv6Tunnel]
}

/** Small packets are answered, large ones are not, and no limit is reported. */
export function isBlackHole({ sizes }: TunnelRow): boolean {
  return sizes !== undefined && sizes.namedBytes === null
}
