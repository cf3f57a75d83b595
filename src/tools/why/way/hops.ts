// The questions about a packet between two tunnels: which route, which neighbour, which link? Each function takes the answer
// and writes the stops. None looks anything up: `why` has its answers from the kernels, the simulation from its tables.
import { ENCAPSULATIONS } from '../../../config/encapsulations.ts'
import { ethernetHeader } from './headers.ts'
import type { Match, StopDecision } from './stop.ts'
import type { Device, NeighbourRow, RouteRow } from './tables.ts'
import type { Spot, Station, Trail } from './trail.ts'

/** Returns the spot of a station's own tables. A host shows its routing table only for a packet outside a tunnel. */
function kernelSpot({ isTunnelled }: Trail, { kind, name, host }: Station): Spot {
  if (kind === 'pod') return { place: 'pod', host, pod: name }
  if (kind === 'router') return { place: 'router', host }
  return { place: isTunnelled ? 'nic' : 'route', host }
}

/** Moves the packet to where a kernel routes it, filters it, or delivers it. */
export function enterKernel(trail: Trail, at: Station, row?: RouteRow): void {
  const spot = kernelSpot(trail, at)
  trail.link = null
  trail.reach(row === undefined || spot.place === 'nic' ? spot : { ...spot, match: { table: 'routes', row } })
}

export interface Routing {
  readonly row: RouteRow
  /** The device of the route. */
  readonly device: Device
  /** False for a packet that the station itself sends, whose TTL stays. */
  readonly isForwarded: boolean
  /** True if the route leads to the pods of another host without a tunnel. */
  readonly isToPeer: boolean
}

/** A pod and a router show their route at the stop of {@link send}. */
export function route(trail: Trail, at: Station, routing: Routing): void {
  const { row, isForwarded } = routing
  enterKernel(trail, at, row)
  if (isForwarded && !trail.countHop()) trail.drop('ttl')
  if (at.kind !== 'host' || (trail.isTunnelled && !isForwarded)) return
  trail.pass({ place: 'route', host: at.host, match: { table: 'routes', row } }, routeDecision(trail, routing))
}

function routeDecision({ destination }: Trail, { row, device, isToPeer }: Routing): StopDecision {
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

/** Moves the packet to where it waits for the MAC of its next hop. A pod and a router keep the spot of their route. */
export function askNeighbour(trail: Trail, { kind, host }: Station, device: Device): void {
  if (kind !== 'host') return
  const isDown = device.role === 'bridge'
  trail.side = isDown ? 'in' : 'out'
  // The ARP entry is a stop of its own only without a tunnel, where it replaces that of the VTEP.
  trail.reach({ place: isDown ? 'bridge' : trail.isTunnelled ? 'nic' : 'arp', host })
}

interface NextHop {
  /** The gateway of the route, or the destination on the link itself. */
  readonly nextHop: string
  /** Of its entry, or what ARP will find; `null` if that is not known. */
  readonly mac: string | null
  readonly row?: NeighbourRow | undefined
}

/** Lets the frame leave by a device that is no tunnel. */
export function send(trail: Trail, at: Station, device: Device, { nextHop, mac, row }: NextHop): void {
  askNeighbour(trail, at, device)
  trail.link = device.mac === null ? null : ethernetHeader('link', device.mac, mac)
  const { destination, spot } = trail
  const { name } = device
  const match: Match | undefined = row && { table: 'neighbours', row }
  if (at.kind === 'pod') {
    trail.side = 'out'
    const gateway = { kind: 'pod-gateway', destination, gateway: nextHop } as const
    trail.pass({ ...spot, device: name }, nextHop === destination ? { kind: 'pod-neighbour', destination } : gateway)
  } else if (at.kind === 'router') {
    trail.pass({ ...spot, device: name }, routerDecision(trail, nextHop))
  } else if (device.role === 'bridge') {
    trail.pass({ ...spot, device: name, match }, { kind: 'bridge-down', bridge: name, destination })
  } else {
    if (spot.place === 'arp') trail.pass({ ...spot, match }, { kind: 'arp-link', address: nextHop })
    trail.pass({ place: 'nic', host: at.host, device: name }, { kind: 'nic-out', device: name, nextHop })
  }
}

function routerDecision({ destination: address, spot: { match } }: Trail, peer: string): StopDecision {
  const subnet = match?.table === 'routes' ? match.row.subnet : ''
  return match?.row.holder === 'cloud' ? { kind: 'cloud', address, subnet, peer } : { kind: 'router', address, subnet }
}

/** `port` is the host's end of the pod's veth pair. */
export function passPort(trail: Trail, { name: pod, host }: Station, port: string, side: 'out' | 'in'): void {
  trail.side = side
  trail.pass({ place: 'veth', host, pod, device: port }, { kind: `veth-${side}`, pod, port })
}

/** Lets a bridge switch the frame from one pod to another. */
export function switchFrame(trail: Trail, host: string, bridge: string): void {
  const { destination } = trail
  trail.pass({ place: 'bridge', host, device: bridge }, { kind: 'bridge-across', bridge, destination })
}

export function crossUnderlay(trail: Trail, link: string, nextHop: string): void {
  trail.side = 'between'
  trail.pass({ place: 'underlay', host: link }, { kind: 'underlay', nextHop })
}

/** Lets a device that is no tunnel receive the frame. A router has one stop, at which the frame leaves. */
export function arrive(trail: Trail, at: Station, { name: device, role, addresses }: Device): void {
  if (at.kind === 'router') {
    trail.reach(kernelSpot(trail, at))
  } else if (role === 'bridge') {
    trail.pass({ place: 'bridge', host: at.host, device }, { kind: 'bridge-up', bridge: device })
  } else {
    const spot: Spot = at.kind === 'pod' ? kernelSpot(trail, at) : { place: 'nic', host: at.host }
    const endsTunnel = trail.isTunnelled && addresses.some((address) => address.startsWith(`${trail.destination}/`))
    trail.side = 'in'
    trail.pass({ ...spot, device }, { kind: endsTunnel ? 'nic-in-tunnel' : 'nic-in-plain', device })
  }
}
