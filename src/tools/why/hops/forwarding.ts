// The questions about a packet on its path: which route, neighbour and link? Each function takes the answer and writes the
// hops. `why` has the answers from the kernels, the simulation from its tables.
import { ENCAPSULATIONS } from '../../../config/encapsulations.ts'
import { ethernetHeader } from './headers.ts'
import type { Device, HopDecision, Match, NeighbourRow, RouteRow } from './hop.ts'
import type { HopList, HopLocation, PathNode } from './hop-list.ts'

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
