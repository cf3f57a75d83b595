// The questions about a packet at the ends of a tunnel: which VTEP, which peer, and does the receiver accept it? As in
// forwarding.ts, each function takes the response and writes the hops.
import { ENCAPSULATIONS } from '../../../config/encapsulations.ts'
import { type Envelope, encapsulated, ethernetHeader, FIRST_TTL, ipOf } from './headers.ts'
import type { DropCause, HopDecision, Match } from './hop.ts'
import type { HopList, HopLocation } from './hop-list.ts'
import type { EnginePass } from './recording.ts'
import type { Device, DeviceTunnel, FdbRow, NeighbourRow, RouteRow } from './tables.ts'

/** A tunnel device of a host. */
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

function outerTtl({ ttl }: HopList, encapsulation: DeviceTunnel['encapsulation']): number | null {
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

export function passEngine(hopList: HopList, pass: EnginePass): void {
  const { host, device, direction, isObserved } = pass
  const tun: HopLocation = { place: 'tunnel', host, device, isObserved }
  hopList.link = null
  hopList.side = direction === 'outbound' ? 'out' : 'in'
  if (direction === 'outbound') hopList.pass(tun, { kind: 'tun-out', device })
  hopList.reach({ place: 'engine', host, isObserved, match: engineRoute(pass) })
  // The engine has sent such a datagram, and the kernel has told it that the interface dropped it.
  const isDroppedByNic = pass.reason === 'tx-nobufs' && pass.peer !== null
  if (pass.reason !== null && !isDroppedByNic) hopList.drop(pass.reason)
  if (pass.peer === null) {
    hopList.doubt({ detail: 'some steps of the engine were not recorded' })
    return
  }
  if (direction === 'inbound') hopList.unwrap()
  if (ENCAPSULATIONS[pass.encapsulation].countsHop && !hopList.countHop()) hopList.drop('ttl-expired')
  if (direction === 'outbound') {
    wrapInEngine(hopList, pass, pass.peer.address)
    if (!isDroppedByNic) return
    hopList.reach({ place: 'nic', host })
    hopList.drop('tx-nobufs')
  } else {
    hopList.pass(hopList.location, { kind: 'engine-unwrap', peer: pass.peer.address })
    hopList.pass(tun, { kind: 'tun-in', device })
  }
}

/** A VXLAN entry is shown with the gateway that the kernel's VTEP would have. */
function engineRoute({ device, subnet, peer, vxlan }: EnginePass): Match | undefined {
  if (subnet === null || peer === null) return undefined
  const via = vxlan === null ? peer.address : subnet.split('/')[0]!
  return { table: 'routes', row: { holder: 'engine', device, subnet, via } }
}

/** One entry of an engine holds what the kernel keeps in three tables, and is shown as their rows. */
function wrapInEngine(hopList: HopList, pass: EnginePass, peer: string): void {
  const { host, device, vxlan, isObserved, encapsulation } = pass
  const { destination, location } = hopList
  const subnet = pass.subnet ?? ''
  const tunnelled = encapsulated(hopList.headers, encapsulation, envelopeOf(pass, outerTtl(hopList, encapsulation)))
  if (vxlan === null) {
    hopList.wrap(tunnelled)
    hopList.pass(location, { kind: 'engine-wrap', destination, subnet, peer })
    return
  }
  const address = subnet.split('/')[0]!
  const mac = vxlan.destinationMac ?? ''
  const inEngine = { host, isInEngine: true, isObserved }
  const row = { holder: 'engine', device, mac } as const
  hopList.pass(location, { kind: 'engine-lookup', destination, subnet })
  hopList.link = ethernetHeader('tunnel', vxlan.sourceMac, mac)
  const neighbour: Match = { table: 'neighbours', row: { ...row, address } }
  hopList.pass({ ...inEngine, place: 'arp', match: neighbour }, { kind: 'arp-vtep', address, mac })
  hopList.wrap(tunnelled)
  const fdb: Match = { table: 'fdb', row: { ...row, destination: peer } }
  hopList.pass({ ...inEngine, place: 'fdb', match: fdb }, { kind: 'fdb', mac, peer, vni: vxlan.vni })
}

type Ends = Pick<EnginePass, 'direction' | 'local' | 'peer' | 'vxlan'>

/** Gives the packet the outer headers with which its receiver gets it. The receiver does not see their TTL. */
export function wrapAsReceived(hopList: HopList, pass: Ends & Pick<DeviceTunnel, 'encapsulation'>): void {
  hopList.wrap(encapsulated(hopList.headers, pass.encapsulation, envelopeOf(pass, null)))
}

function envelopeOf({ direction, local, peer, vxlan }: Ends, ttl: number | null): Envelope {
  const remote = peer ?? { address: '', port: null }
  const [from, to] = direction === 'outbound' ? [local, remote] : [remote, local]
  const ends = { source: from.address, sourcePort: from.port, destination: to.address, destinationPort: to.port ?? 0 }
  return { ...ends, ttl, ...(vxlan ?? { vni: 0, sourceMac: null, destinationMac: null }) }
}
