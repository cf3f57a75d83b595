// The questions about a packet on its path: which route, neighbour, link, VTEP and peer, and does the receiver accept it? Each
// function takes the answer and writes the hops. `why` has the answers from the kernels, the simulation from its tables.
import { ENCAPSULATIONS } from '../../../config/encapsulations.ts'
import { type Envelope, encapsulated, ethernetHeader, FIRST_TTL, ipOf } from './headers.ts'
import type { Device, DeviceTunnel, DropCause, FdbRow, HopDecision, Match, NeighbourRow, RouteRow } from './hop.ts'
import type { HopList, HopLocation, PathNode } from './hop-list.ts'
import type { EnginePass } from './recording.ts'

/** Returns the location of a node's own tables. A host shows its routing table only for a packet outside a tunnel. */
function kernelLocation({ isTunnelled }: HopList, { kind, name, host }: PathNode): HopLocation {
  if (kind === 'pod') return { place: 'pod', host, pod: name }
  if (kind === 'router') return { place: 'router', host }
  return { place: isTunnelled ? 'nic' : 'route', host }
}

/** Moves the packet to where a kernel routes it, filters it, or delivers it. */
export function enterKernel(hopList: HopList, at: PathNode, row?: RouteRow): void {
  const location = kernelLocation(hopList, at)
  hopList.link = null
  const showsRow = row !== undefined && location.place !== 'nic'
  hopList.reach(showsRow ? { ...location, match: { table: 'routes', row } } : location)
}

export interface Routing {
  readonly row: RouteRow
  readonly device: Device
  /** False for a packet that the node itself sends, whose TTL stays. */
  readonly isForwarded: boolean
  /** True if the route leads to the pods of another host without a tunnel. */
  readonly isToPeer: boolean
}

/** A pod and a router show their route at the hop of {@link send}. */
export function route(hopList: HopList, at: PathNode, routing: Routing): void {
  const { row, isForwarded } = routing
  enterKernel(hopList, at, row)
  if (isForwarded && !hopList.countHop()) hopList.drop('ttl')
  if (at.kind !== 'host' || (hopList.isTunnelled && !isForwarded)) return
  hopList.pass({ place: 'route', host: at.host, match: { table: 'routes', row } }, routeDecision(hopList, routing))
}

function routeDecision({ destination }: HopList, { row, device, isToPeer }: Routing): HopDecision {
  const { subnet, via } = row
  const shared = { destination, subnet, device: device.name }
  if (device.role === 'bridge') return { kind: 'route-local', ...shared }
  if (device.tunnel !== undefined) {
    const findsPeer = device.tunnel.isUserspace || ENCAPSULATIONS[device.tunnel.encapsulation].nextHop === 'key'
    if (findsPeer) return { kind: 'route-network', ...shared }
    return { kind: 'route-tunnel', ...shared, via: via ?? destination }
  }
  return isToPeer && via !== null ? { kind: 'route-direct', ...shared, via } : { kind: 'route-underlay', ...shared }
}

/** Moves the packet to where it waits for the MAC of its next hop. A pod and a router keep the location of their route. */
export function askNeighbour(hopList: HopList, { kind, host }: PathNode, device: Device): void {
  if (kind !== 'host') return
  const isDown = device.role === 'bridge'
  hopList.side = isDown ? 'in' : 'out'
  // The ARP entry is a hop of its own only without a tunnel, where it replaces that of the VTEP.
  hopList.reach({ place: isDown ? 'bridge' : hopList.isTunnelled ? 'nic' : 'arp', host })
}

interface NextHop {
  /** The gateway of the route, or the destination on the link itself. */
  readonly nextHop: string
  /** Of its entry, or what ARP will find; `null` if that is not known. */
  readonly mac: string | null
  readonly row?: NeighbourRow | undefined
}

/** Lets the frame leave by a device that is no tunnel. */
export function send(hopList: HopList, at: PathNode, device: Device, { nextHop, mac, row }: NextHop): void {
  askNeighbour(hopList, at, device)
  hopList.link = device.mac === null ? null : ethernetHeader('link', device.mac, mac)
  const { destination, location } = hopList
  const { name } = device
  const match: Match | undefined = row && { table: 'neighbours', row }
  if (at.kind === 'pod') {
    hopList.side = 'out'
    const gateway = { kind: 'pod-gateway', destination, gateway: nextHop } as const
    hopList.pass(
      { ...location, device: name },
      nextHop === destination ? { kind: 'pod-neighbour', destination } : gateway,
    )
  } else if (at.kind === 'router') {
    hopList.pass({ ...location, device: name }, routerDecision(hopList, nextHop))
  } else if (device.role === 'bridge') {
    hopList.pass({ ...location, device: name, match }, { kind: 'bridge-down', bridge: name, destination })
  } else {
    if (location.place === 'arp') hopList.pass({ ...location, match }, { kind: 'arp-link', address: nextHop })
    hopList.pass({ place: 'nic', host: at.host, device: name }, { kind: 'nic-out', device: name, nextHop })
  }
}

function routerDecision({ destination: address, location: { match } }: HopList, peer: string): HopDecision {
  const subnet = match?.table === 'routes' ? match.row.subnet : ''
  return match?.row.holder === 'cloud' ? { kind: 'cloud', address, subnet, peer } : { kind: 'router', address, subnet }
}

/** `port` is the host's end of the pod's veth pair. */
export function passPort(hopList: HopList, { name: pod, host }: PathNode, port: string, side: 'out' | 'in'): void {
  hopList.side = side
  hopList.pass({ place: 'veth', host, pod, device: port }, { kind: `veth-${side}`, pod, port })
}

export function switchFrame(hopList: HopList, host: string, bridge: string): void {
  const { destination } = hopList
  hopList.pass({ place: 'bridge', host, device: bridge }, { kind: 'bridge-across', bridge, destination })
}

export function crossUnderlay(hopList: HopList, link: string, nextHop: string): void {
  hopList.side = 'between'
  hopList.pass({ place: 'underlay', host: link }, { kind: 'underlay', nextHop })
}

/** Lets a device that is no tunnel receive the frame. A router has one hop, at which the frame leaves. */
export function arrive(hopList: HopList, at: PathNode, { name: device, role, addresses }: Device): void {
  if (at.kind === 'router') {
    hopList.reach(kernelLocation(hopList, at))
  } else if (role === 'bridge') {
    hopList.pass({ place: 'bridge', host: at.host, device }, { kind: 'bridge-up', bridge: device })
  } else {
    const location: HopLocation = at.kind === 'pod' ? kernelLocation(hopList, at) : { place: 'nic', host: at.host }
    const endsTunnel = hopList.isTunnelled && addresses.some((address) => address.startsWith(`${hopList.destination}/`))
    hopList.side = 'in'
    hopList.pass({ ...location, device }, { kind: endsTunnel ? 'nic-in-tunnel' : 'nic-in-plain', device })
  }
}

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
