// The questions about a packet at the ends of a tunnel: which VTEP, which peer, and does the receiver accept it? As in
// hops.ts, each function takes the answer and writes the stops.
import { ENCAPSULATIONS } from '../../../config/encapsulations.ts'
import { type Envelope, encapsulated, ethernetHeader, FIRST_TTL, ipOf } from './headers.ts'
import type { EnginePass } from './recording.ts'
import type { Death, Detail, Match, StopDecision } from './stop.ts'
import type { Device, DeviceTunnel, FdbRow, NeighbourRow, RouteRow } from './tables.ts'
import type { Spot, Trail } from './trail.ts'

/** A tunnel device of a host. */
export interface TunnelEnd {
  readonly host: string
  readonly device: Device
  readonly tunnel: DeviceTunnel
}

function spotOn({ host, device }: TunnelEnd): Spot {
  return { place: 'tunnel', host, device: device.name }
}

function wrap(trail: Trail, { device, tunnel }: TunnelEnd, fields: Partial<Envelope> & { destination: string }): void {
  const { encapsulation, local: source, port: destinationPort, vni, mac: sourceMac } = tunnel
  const envelope = { source, sourcePort: null, destinationPort, vni, sourceMac, destinationMac: null, ...fields }
  const ttl = outerTtl(trail, encapsulation)
  trail.wrap(encapsulated(trail.headers, encapsulation, { ...envelope, ttl }, device.mtuBytes))
}

function outerTtl({ ttl }: Trail, encapsulation: DeviceTunnel['encapsulation']): number | null {
  return ENCAPSULATIONS[encapsulation].copiesDfAndTtl ? ttl : FIRST_TTL
}

/** Hands the packet to the kernel's VXLAN device, in a frame for the VTEP of its next hop. */
export function enterVtep(trail: Trail, end: TunnelEnd, row: NeighbourRow): void {
  const { host, device, tunnel } = end
  const { address, mac } = row
  trail.side = 'out'
  trail.link = ethernetHeader('tunnel', tunnel.mac, mac)
  trail.pass({ place: 'arp', host, match: { table: 'neighbours', row } }, { kind: 'arp-vtep', address, mac })
  trail.pass(spotOn(end), { kind: 'vxlan-out', device: device.name })
  trail.reach({ place: 'fdb', host })
}

/** A VTEP chooses `sourcePort` by a hash of the flow, so only a receiver tells it. */
export function wrapByFdb(trail: Trail, end: TunnelEnd, row: FdbRow, sourcePort: number | null = null): void {
  const { destination: peer } = row
  // The entry with the MAC 0 takes the frames for all VTEPs without one.
  const mac = (trail.link?.layer === 'ethernet' && trail.link.destination) || row.mac
  wrap(trail, end, { destination: peer, destinationMac: mac, sourcePort })
  const spot: Spot = { place: 'fdb', host: end.host, match: { table: 'fdb', row } }
  trail.pass(spot, { kind: 'fdb', mac, peer, vni: end.tunnel.vni })
}

/** Lets the kernel's ipip device send the packet to the gateway of its route. */
export function wrapInIp(trail: Trail, end: TunnelEnd, peer: string): void {
  trail.side = 'out'
  trail.pass(spotOn(end), { kind: 'ipip-out', device: end.device.name, peer })
  wrap(trail, end, { destination: peer })
}

/** Moves the packet to where WireGuard looks for its peer. tcpdump on the device sees it before that. */
export function enterWireguard(trail: Trail, end: TunnelEnd): void {
  trail.side = 'out'
  const { host, device, tunnel } = end
  if (tunnel.isUserspace) trail.pass(spotOn(end), { kind: 'tun-out', device: device.name })
  trail.reach(tunnel.isUserspace ? { place: 'engine', host } : spotOn(end))
}

/** `row` has the allowed IPs of the peer, and its endpoint. */
export function encryptFor(trail: Trail, end: TunnelEnd, row: RouteRow & { via: string; port: number }): void {
  const { isUserspace, port: sourcePort } = end.tunnel
  const spot: Spot = { ...trail.spot, match: { table: 'routes', row } }
  const decision = { kind: 'wireguard-out', destination: trail.destination, subnet: row.subnet, peer: row.via } as const
  if (!isUserspace) trail.pass(spot, decision)
  wrap(trail, end, { destination: row.via, destinationPort: row.port, sourcePort })
  if (isUserspace) trail.pass(spot, decision)
}

/** Moves the packet to where a tunnel checks what it receives. tcpdump on the device does not see it yet. */
export function reachTunnel(trail: Trail, { host, tunnel }: TunnelEnd): void {
  trail.side = 'in'
  trail.link = null
  trail.reach({ place: tunnel.isUserspace ? 'engine' : 'tunnel', host })
}

/** Lets a device of the kernel, or WireGuard's program, remove the tunnel's headers; `reason`: it drops the packet. */
export function leaveKernelTunnel(trail: Trail, end: TunnelEnd, reason: Death | null, detail?: Detail): void {
  const { device, tunnel } = end
  reachTunnel(trail, end)
  // A VXLAN device hands up frames for any MAC, and the kernel drops the foreign ones behind it.
  if (reason !== null && reason !== 'inner-destination-mac') trail.drop(reason, detail)
  const decision = decisionOnArrival(end, ipOf(trail.headers)!.source)
  const frame = trail.headers.find(({ layer }) => layer === 'ethernet') ?? null
  trail.unwrap()
  if (tunnel.mac !== null) trail.link = frame
  if (tunnel.isUserspace) trail.pass(trail.spot, decision)
  trail.pass(spotOn(end), tunnel.isUserspace ? { kind: 'tun-in', device: device.name } : decision)
  if (reason !== null) trail.drop(reason, detail)
}

function decisionOnArrival({ device: { name: device }, tunnel }: TunnelEnd, peer: string): StopDecision {
  const byNextHop = {
    key: { kind: 'wireguard-in', peer },
    'vtep-mac': { kind: 'vxlan-in', device, vni: tunnel.vni },
    'public-address': { kind: 'ipip-in', device },
  } as const
  return byNextHop[ENCAPSULATIONS[tunnel.encapsulation].nextHop]
}

/** Lets an engine handle the packet. `detail` explains its drop. */
export function passEngine(trail: Trail, pass: EnginePass, detail?: Detail): void {
  const { host, device, direction, isObserved } = pass
  const tun: Spot = { place: 'tunnel', host, device, isObserved }
  trail.link = null
  trail.side = direction === 'outbound' ? 'out' : 'in'
  if (direction === 'outbound') trail.pass(tun, { kind: 'tun-out', device })
  trail.reach({ place: 'engine', host, isObserved, match: engineRoute(pass) })
  // The engine has sent such a datagram, and the kernel has told it that the interface dropped it.
  const isDroppedByNic = pass.reason === 'tx-nobufs' && pass.peer !== null
  if (pass.reason !== null && !isDroppedByNic) trail.drop(pass.reason, detail)
  if (pass.peer === null) {
    trail.doubt({ detail: 'some steps of the engine were not recorded' })
    return
  }
  if (direction === 'inbound') trail.unwrap()
  if (ENCAPSULATIONS[pass.encapsulation].countsHop && !trail.countHop()) trail.drop('ttl-expired')
  if (direction === 'outbound') {
    wrapInEngine(trail, pass, pass.peer.address)
    if (!isDroppedByNic) return
    trail.reach({ place: 'nic', host })
    trail.drop('tx-nobufs', detail)
  } else {
    trail.pass(trail.spot, { kind: 'engine-unwrap', peer: pass.peer.address })
    trail.pass(tun, { kind: 'tun-in', device })
  }
}

/** A VXLAN entry is shown with the gateway that the kernel's VTEP would have. */
function engineRoute({ device, subnet, peer, vxlan }: EnginePass): Match | undefined {
  if (subnet === null || peer === null) return undefined
  const via = vxlan === null ? peer.address : subnet.split('/')[0]!
  return { table: 'routes', row: { holder: 'engine', device, subnet, via } }
}

/** One entry of an engine holds what the kernel keeps in three tables, and is shown as their rows. */
function wrapInEngine(trail: Trail, pass: EnginePass, peer: string): void {
  const { host, device, vxlan, isObserved, encapsulation } = pass
  const { destination, spot } = trail
  const subnet = pass.subnet ?? ''
  const tunnelled = encapsulated(trail.headers, encapsulation, envelopeOf(pass, outerTtl(trail, encapsulation)))
  if (vxlan === null) {
    trail.wrap(tunnelled)
    trail.pass(spot, { kind: 'engine-wrap', destination, subnet, peer })
    return
  }
  const address = subnet.split('/')[0]!
  const mac = vxlan.destinationMac ?? ''
  const inEngine = { host, isInEngine: true, isObserved }
  const row = { holder: 'engine', device, mac } as const
  trail.pass(spot, { kind: 'engine-lookup', destination, subnet })
  trail.link = ethernetHeader('tunnel', vxlan.sourceMac, mac)
  const neighbour: Match = { table: 'neighbours', row: { ...row, address } }
  trail.pass({ ...inEngine, place: 'arp', match: neighbour }, { kind: 'arp-vtep', address, mac })
  trail.wrap(tunnelled)
  const fdb: Match = { table: 'fdb', row: { ...row, destination: peer } }
  trail.pass({ ...inEngine, place: 'fdb', match: fdb }, { kind: 'fdb', mac, peer, vni: vxlan.vni })
}

type Ends = Pick<EnginePass, 'direction' | 'local' | 'peer' | 'vxlan'>

/** Gives the packet the outer headers with which its receiver gets it. The receiver does not see their TTL. */
export function wrapAsReceived(trail: Trail, pass: Ends & Pick<DeviceTunnel, 'encapsulation'>): void {
  trail.wrap(encapsulated(trail.headers, pass.encapsulation, envelopeOf(pass, null)))
}

function envelopeOf({ direction, local, peer, vxlan }: Ends, ttl: number | null): Envelope {
  const remote = peer ?? { address: '', port: null }
  const [from, to] = direction === 'outbound' ? [local, remote] : [remote, local]
  const ends = { source: from.address, sourcePort: from.port, destination: to.address, destinationPort: to.port ?? 0 }
  return { ...ends, ttl, ...(vxlan ?? { vni: 0, sourceMac: null, destinationMac: null }) }
}
