// Follows a packet through the tables as the kernels do: pod, bridge, route, link and router. Each function records its
// stops, calls the next one, and returns how the way ends. Firewalls, NAT, policy rules and MTUs are
// not in the tables: obstacle.ts adds what `why` or the simulation knows of them.
import type { Journey } from '../../tools/trace/journey/journey.ts'
import type { PacketTrace } from '../../tools/trace/packet-trace.ts'
import { ethernetHeader, ipOf } from '../../tools/why/way/headers.ts'
import type { Match, StopDecision, StopHeader, WayEnd } from '../../tools/why/way/stop.ts'
import type { Device, RouteRow } from '../../tools/why/way/tables.ts'
import {
  deviceNamed,
  deviceWithRole,
  hasAddress,
  isInSubnet,
  kernelRoute,
  longestMatch,
  memberIn,
  neighbourRow,
} from './lookup.ts'
import type { Network, NetworkHost, NetworkStack, Pod, Router } from './network.ts'
import { type Spot, Trail } from './trail.ts'
import { type Way, wayOf } from './trip.ts'
import { asReceived, decapsulateAt, encapsulateAt, listeningEnd, type TunnelEnd } from './tunnel.ts'

function podSpot(host: NetworkHost, { name, devices }: Pod): Spot {
  return { place: 'pod', host: host.name, pod: name, device: devices[0]!.name }
}

function neighbourMatch(stack: NetworkStack, device: Device, address: string): Match | undefined {
  const row = neighbourRow(stack, device.name, address)
  return row && { table: 'neighbours', row }
}

/** Writes the Ethernet header for the next hop. Without an ARP entry the kernel asks, and gets `answer`. */
function frameFor(
  trail: Trail,
  stack: NetworkStack,
  device: Device,
  nextHop: string,
  answer: string | null | undefined,
): void {
  const mac = neighbourRow(stack, device.name, nextHop)?.mac ?? answer ?? null
  trail.link = device.mac === null ? null : ethernetHeader('link', device.mac, mac)
}

export function fromPod(trail: Trail, host: NetworkHost, pod: Pod): WayEnd {
  const { destination } = trail
  const inside = { place: 'pod', host: host.name, pod: pod.name } as const
  if (hasAddress(pod, destination)) return trail.deliver(inside)
  const row = kernelRoute(pod, destination)
  if (row === undefined || row.type !== undefined) return trail.drop(inside, 'unroutable')
  const match = { table: 'routes', row } as const
  const nextHop = row.via ?? destination
  const bridge = deviceWithRole(host, 'bridge')
  const neighbour = host.pods.find((one) => hasAddress(one, nextHop))
  // A host answers ARP for each of its addresses.
  const next = neighbour?.devices[0] ?? (hasAddress(host, nextHop) ? bridge : undefined)
  if (bridge === undefined || next === undefined) return trail.drop({ ...inside, match }, 'no-neighbour')
  frameFor(trail, pod, pod.devices[0]!, nextHop, next.mac)
  trail.pass(
    { ...podSpot(host, pod), match },
    row.via === null ? { kind: 'pod-neighbour', destination } : { kind: 'pod-gateway', destination, gateway: row.via },
  )
  const { name, port } = pod
  trail.pass({ place: 'veth', host: host.name, pod: name, device: port }, { kind: 'veth-out', pod: name, port })
  if (neighbour === undefined) return upFromBridge(trail, host, bridge)
  acrossBridge(trail, host, bridge)
  return toPod(trail, host, neighbour)
}

/** Begins at the bridge of a single node, which knows of its pods only their ARP entries. */
export function fromUnknownPod(trail: Trail, host: NetworkHost): WayEnd {
  const bridge = deviceWithRole(host, 'bridge')
  if (bridge === undefined) return route(trail, host)
  const { source, destination } = ipOf(trail.packet)!
  const macOf = (address: string) => neighbourRow(host, bridge.name, address)?.mac ?? null
  const isAcross = !hasAddress(host, destination) && bridge.addresses.some((own) => isInSubnet(own, destination))
  trail.link = ethernetHeader('link', macOf(source), isAcross ? macOf(destination) : bridge.mac)
  if (!isAcross) return upFromBridge(trail, host, bridge)
  acrossBridge(trail, host, bridge)
  return 'out-of-sight'
}

function acrossBridge(trail: Trail, host: NetworkHost, { name: bridge }: Device): void {
  const { destination } = trail
  trail.pass({ place: 'bridge', host: host.name, device: bridge }, { kind: 'bridge-across', bridge, destination })
}

function upFromBridge(trail: Trail, host: NetworkHost, { name: bridge }: Device): WayEnd {
  trail.pass({ place: 'bridge', host: host.name, device: bridge }, { kind: 'bridge-up', bridge })
  return route(trail, host)
}

function downToBridge(trail: Trail, host: NetworkHost, bridge: Device, nextHop: string): WayEnd {
  const { destination } = trail
  const pod = host.pods.find((one) => hasAddress(one, nextHop))
  const spot = { place: 'bridge', host: host.name } as const
  trail.side = 'in'
  if (pod === undefined && trail.network.isWhole) return trail.drop(spot, 'no-neighbour')
  frameFor(trail, host, bridge, nextHop, pod?.devices[0]?.mac)
  trail.pass(
    { ...spot, device: bridge.name, match: neighbourMatch(host, bridge, nextHop) },
    { kind: 'bridge-down', bridge: bridge.name, destination },
  )
  return pod === undefined ? 'out-of-sight' : toPod(trail, host, pod)
}

function toPod(trail: Trail, host: NetworkHost, pod: Pod): WayEnd {
  const { name, port } = pod
  trail.side = 'in'
  trail.pass({ place: 'veth', host: host.name, pod: name, device: port }, { kind: 'veth-in', pod: name, port })
  return hasAddress(pod, trail.destination) ? trail.deliver(podSpot(host, pod)) : 'out-of-sight'
}

/** Routes the pod's packet on a host. A host lowers the TTL of all packets but its own. */
export function route(trail: Trail, host: NetworkHost, isOwn = false): WayEnd {
  const { destination } = trail
  const table = { place: 'route', host: host.name } as const
  trail.link = null
  if (destination === '') return 'out-of-sight'
  if (hasAddress(host, destination)) return trail.deliver(table)
  const row = kernelRoute(host, destination)
  const spot: Spot = { ...table, match: row && { table: 'routes', row } }
  if (row === undefined || row.type !== undefined) return trail.drop(spot, 'unroutable')
  // A packet that returns is in a loop, which its TTL ends.
  const hasReturned = trail.stops.some((stop) => stop.place === 'route' && stop.host === host.name)
  if (hasReturned || (!isOwn && !trail.countHop())) return trail.drop(spot, 'ttl')
  const device = deviceNamed(host, row.device)
  const nextHop = row.via ?? destination
  trail.pass(spot, routeDecision(trail, row, device))
  if (device?.role === 'bridge') return downToBridge(trail, host, device, nextHop)
  if (device?.tunnel !== undefined) return intoTunnel(trail, { host, device, tunnel: device.tunnel }, nextHop)
  return device?.role === 'nic' ? toUnderlay(trail, host, device, nextHop) : 'out-of-sight'
}

function routeDecision({ network, destination }: Trail, row: RouteRow, device: Device | undefined): StopDecision {
  const { subnet, via } = row
  const shared = { destination, subnet, device: row.device }
  if (device?.role === 'bridge') return { kind: 'route-local', ...shared }
  if (device?.tunnel !== undefined) {
    const findsPeer = device.tunnel.isUserspace || device.tunnel.encapsulation === 'wireguard'
    return findsPeer
      ? { kind: 'route-network', ...shared }
      : { kind: 'route-tunnel', ...shared, via: via ?? destination }
  }
  const isOfLease = network.hosts.some((peer) => peer.subnets.includes(subnet) || peer.addresses.includes(via ?? ''))
  const isDefault = subnet.endsWith('/0')
  return via !== null && isOfLease && !isDefault
    ? { kind: 'route-direct', ...shared, via }
    : { kind: 'route-underlay', ...shared }
}

export function intoTunnel(trail: Trail, end: TunnelEnd, nextHop: string): WayEnd {
  const { host } = end
  const early = encapsulateAt(trail, end, nextHop)
  if (early !== null) return early
  const { destination } = ipOf(trail.routed)!
  const row = kernelRoute(host, destination)
  if (row === undefined || row.type !== undefined) return trail.drop({ place: 'nic', host: host.name }, 'unroutable')
  const device = deviceNamed(host, row.device)
  return device?.role === 'nic' ? toUnderlay(trail, host, device, row.via ?? destination) : 'out-of-sight'
}

/** Who has an address on a link. */
interface Neighbour {
  readonly mac: string | null
  arrive(): WayEnd
}

function neighbourOn(trail: Trail, link: string, nextHop: string): Neighbour | undefined {
  const { hosts, router } = trail.network
  const host = hosts.find((one) => one.link === link && (one.addresses.includes(nextHop) || hasAddress(one, nextHop)))
  if (host !== undefined) {
    return { mac: deviceWithRole(host, 'nic')?.mac ?? null, arrive: () => fromUnderlay(trail, host) }
  }
  if (router === null || !hasAddress(router, nextHop)) return undefined
  return { mac: deviceNamed(router, link)?.mac ?? null, arrive: () => throughRouter(trail, router, link) }
}

function toUnderlay(trail: Trail, host: NetworkHost, nic: Device, nextHop: string): WayEnd {
  const next = trail.network.isWhole ? neighbourOn(trail, host.link, nextHop) : null
  // The ARP entry of the next hop is a stop of its own only without a tunnel, where it replaces that of the VTEP.
  const isPlain = trail.tunnelled === null
  trail.side = 'out'
  if (next === undefined) return trail.drop({ place: isPlain ? 'arp' : 'nic', host: host.name }, 'no-neighbour')
  frameFor(trail, host, nic, nextHop, next?.mac)
  const match = neighbourMatch(host, nic, nextHop)
  if (isPlain) trail.pass({ place: 'arp', host: host.name, match }, { kind: 'arp-link', address: nextHop })
  trail.pass({ place: 'nic', host: host.name, device: nic.name }, { kind: 'nic-out', device: nic.name, nextHop })
  return crossLink(trail, host.link, nextHop, next)
}

function crossLink(trail: Trail, link: string, nextHop: string, next: Neighbour | null): WayEnd {
  trail.side = 'between'
  trail.pass({ place: 'underlay', host: link }, { kind: 'underlay', nextHop })
  return next?.arrive() ?? 'out-of-sight'
}

function throughRouter(trail: Trail, router: Router, link: string): WayEnd {
  const { destination } = ipOf(trail.routed)!
  const table = { place: 'router', host: router.name } as const
  if (hasAddress(router, destination)) return trail.deliver({ ...table, device: link })
  const routes = router.routes.filter(({ fromLink = link }) => fromLink === link)
  const row = longestMatch(routes, destination)
  const spot: Spot = { ...table, match: row && { table: 'routes', row } }
  const device = row && deviceNamed(router, row.device)
  if (row === undefined || device === undefined) return trail.drop(spot, 'unroutable')
  const nextHop = row.via ?? destination
  const next = neighbourOn(trail, device.name, nextHop)
  if (next === undefined) return trail.drop(spot, 'no-neighbour')
  if (!trail.countHop()) return trail.drop(spot, 'ttl')
  frameFor(trail, router, device, nextHop, next.mac)
  const shared = { address: destination, subnet: row.subnet }
  trail.pass(
    { ...spot, device: device.name },
    row.holder === 'cloud' ? { kind: 'cloud', ...shared, peer: nextHop } : { kind: 'router', ...shared },
  )
  return crossLink(trail, device.name, nextHop, next)
}

function fromUnderlay(trail: Trail, host: NetworkHost): WayEnd {
  const nic = deviceWithRole(host, 'nic')
  if (nic === undefined) return 'out-of-sight'
  const spot = { place: 'nic', host: host.name, device: nic.name } as const
  trail.side = 'in'
  if (trail.tunnelled === null) {
    trail.pass(spot, { kind: 'nic-in-plain', device: nic.name })
    return route(trail, host)
  }
  const end = listeningEnd(trail, host)
  return end === undefined ? trail.drop(spot, 'port-closed') : outOfTunnel(trail, end, nic)
}

/** Begins where an engine has received the packet. */
export function fromReceiver(trail: Trail, end: TunnelEnd, trace: PacketTrace): WayEnd {
  const nic = deviceWithRole(end.host, 'nic')
  asReceived(trail, end, trace)
  trail.side = 'in'
  trail.link = nic?.mac == null ? null : ethernetHeader('link', null, nic.mac)
  return outOfTunnel(trail, end, nic)
}

function outOfTunnel(trail: Trail, end: TunnelEnd, nic: Device | undefined): WayEnd {
  const { host } = end
  if (nic) trail.pass({ place: 'nic', host: host.name, device: nic.name }, { kind: 'nic-in-tunnel', device: nic.name })
  trail.link = null
  return decapsulateAt(trail, end) ?? route(trail, host)
}

interface SentPacket {
  readonly leg: Way['leg']
  readonly sender: string
  readonly headers: readonly StopHeader[]
  readonly journey: Journey | null
}

export function wayOfPacket(network: Network, { leg, sender, headers, journey }: SentPacket): Way {
  const trail = new Trail(network, headers, journey?.traces.slice(0, 2) ?? [])
  const { host, pod } = memberIn(network, sender)!
  const end = pod === undefined ? route(trail, host, true) : fromPod(trail, host, pod)
  return wayOf(network, leg, { stops: trail.stops, end }, journey)
}
