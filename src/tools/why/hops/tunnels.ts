// Writes the hops of a packet that enters or leaves a tunnel of the kernel or of WireGuard.
import { ENCAPSULATIONS } from '../../../config/encapsulations.ts'
import { type Envelope, encapsulated, ethernetHeader, FIRST_TTL, ipOf } from './headers.ts'
import type { Device, DeviceTunnel, DropCause, FdbRow, HopDecision, NeighbourRow, RouteRow } from './hop.ts'
import type { HopList, HopLocation } from './hop-list.ts'

export interface TunnelEnd {
  readonly host: string
  readonly device: Device
  readonly tunnel: DeviceTunnel
}

function locationOn({ host, device }: TunnelEnd): HopLocation {
  return { place: 'tunnel', host, device: device.name }
}

function wrap(hopList: HopList, end: TunnelEnd, fields: Partial<Envelope> & { destination: string }): void {
  const { device, tunnel } = end
  const { encapsulation, local: source, port: destinationPort, vni, mac: sourceMac } = tunnel
  const envelope = { source, sourcePort: null, destinationPort, vni, sourceMac, destinationMac: null, ...fields }
  const ttl = outerTtl(hopList, encapsulation)
  hopList.wrap(encapsulated(hopList.headers, encapsulation, { ...envelope, ttl }, device.mtuBytes))
}

export function outerTtl({ ttl }: HopList, encapsulation: DeviceTunnel['encapsulation']): number | null {
  return ENCAPSULATIONS[encapsulation].copiesDfAndTtl ? ttl : FIRST_TTL
}

/** Hands the packet to the kernel's VXLAN device, in a frame for the VTEP of its next hop. */
export function enterVtep(hopList: HopList, end: TunnelEnd, row: NeighbourRow): void {
  const { host, device, tunnel } = end
  const { address, mac } = row
  hopList.side = 'out'
  hopList.link = ethernetHeader('tunnel', tunnel.mac, mac)
  hopList.pass({ place: 'arp', host, match: { table: 'neighbours', row } }, { kind: 'arp-vtep', address, mac })
  hopList.pass(locationOn(end), { kind: 'vxlan-out', device: device.name })
  hopList.reach({ place: 'fdb', host })
}

/** A VTEP chooses `sourcePort` by a hash of the flow, so only a receiver tells it. */
export function wrapByFdb(hopList: HopList, end: TunnelEnd, row: FdbRow, sourcePort: number | null = null): void {
  const { destination: peer } = row
  // The entry with the MAC 0 takes the frames for all VTEPs without one.
  const mac = (hopList.link?.layer === 'ethernet' && hopList.link.destination) || row.mac
  wrap(hopList, end, { destination: peer, destinationMac: mac, sourcePort })
  const location: HopLocation = { place: 'fdb', host: end.host, match: { table: 'fdb', row } }
  hopList.pass(location, { kind: 'fdb', mac, peer, vni: end.tunnel.vni })
}

/** Lets the kernel's ipip device send the packet to the gateway of its route. */
export function wrapInIp(hopList: HopList, end: TunnelEnd, peer: string): void {
  hopList.side = 'out'
  hopList.pass(locationOn(end), { kind: 'ipip-out', device: end.device.name, peer })
  wrap(hopList, end, { destination: peer })
}

/** Moves the packet to where WireGuard looks for its peer. tcpdump on the device sees it before that. */
export function enterWireguard(hopList: HopList, end: TunnelEnd): void {
  hopList.side = 'out'
  const { host, device, tunnel } = end
  if (tunnel.isUserspace) hopList.pass(locationOn(end), { kind: 'tun-out', device: device.name })
  hopList.reach(tunnel.isUserspace ? { place: 'engine', host } : locationOn(end))
}

/** `row` has the allowed IPs of the peer, and its endpoint. */
export function encryptFor(hopList: HopList, end: TunnelEnd, row: RouteRow & { via: string; port: number }): void {
  const { isUserspace, port: sourcePort } = end.tunnel
  const location: HopLocation = { ...hopList.location, match: { table: 'routes', row } }
  const { destination } = hopList
  const decision = { kind: 'wireguard-out', destination, subnet: row.subnet, peer: row.via } as const
  if (!isUserspace) hopList.pass(location, decision)
  wrap(hopList, end, { destination: row.via, destinationPort: row.port, sourcePort })
  if (isUserspace) hopList.pass(location, decision)
}

/** Moves the packet to where a tunnel checks what it receives. tcpdump on the device does not see it yet. */
export function reachTunnel(hopList: HopList, { host, tunnel }: TunnelEnd): void {
  hopList.side = 'in'
  hopList.link = null
  hopList.reach({ place: tunnel.isUserspace ? 'engine' : 'tunnel', host })
}

/** Lets a device of the kernel, or WireGuard's program, remove the tunnel's headers; `reason`: it drops the packet. */
export function leaveKernelTunnel(hopList: HopList, end: TunnelEnd, reason: DropCause | null): void {
  const { device, tunnel } = end
  reachTunnel(hopList, end)
  // A VXLAN device hands up frames for any MAC, and the kernel drops the foreign ones behind it.
  if (reason !== null && reason !== 'inner-destination-mac') hopList.drop(reason)
  const decision = decisionOnArrival(end, ipOf(hopList.headers)!.source)
  const frame = hopList.headers.find(({ layer }) => layer === 'ethernet') ?? null
  hopList.unwrap()
  if (tunnel.mac !== null) hopList.link = frame
  if (tunnel.isUserspace) hopList.pass(hopList.location, decision)
  hopList.pass(locationOn(end), tunnel.isUserspace ? { kind: 'tun-in', device: device.name } : decision)
  if (reason !== null) hopList.drop(reason)
}

function decisionOnArrival({ device: { name: device }, tunnel }: TunnelEnd, peer: string): HopDecision {
  const byNextHop = {
    key: { kind: 'wireguard-in', peer },
    'vtep-mac': { kind: 'vxlan-in', device, vni: tunnel.vni },
    'public-address': { kind: 'ipip-in', device },
  } as const
  return byNextHop[ENCAPSULATIONS[tunnel.encapsulation].nextHop]
}
