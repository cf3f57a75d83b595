// Both ends of a tunnel. Where an engine has recorded the packet, its steps decide; elsewhere the tables do.
import { formatAddress, formatMac, formatPrefix, type StepKind } from '../../../dataplane/index.ts'
import { familyOf } from '../../base/ip-family.ts'
import { type PacketTrace, stepsOfKind } from '../../tools/trace/packet-trace.ts'
import {
  type Envelope,
  encapsulated,
  ethernetHeader,
  FIRST_TTL,
  ipOf,
  recordedVxlan,
} from '../../tools/why/way/headers.ts'
import type { Match, StopDecision, WayEnd } from '../../tools/why/way/stop.ts'
import type { Device, DeviceTunnel, FdbRow, NeighbourRow, RouteRow } from '../../tools/why/way/tables.ts'
import { addressesOf, deviceWithRole, longestMatch, neighbourRow } from './lookup.ts'
import type { NetworkHost } from './network.ts'
import type { Spot, Trail } from './trail.ts'

/** A tunnel device of a host. */
export interface TunnelEnd {
  readonly host: NetworkHost
  readonly device: Device
  readonly tunnel: DeviceTunnel
}

export function tunnelEnds(host: NetworkHost): TunnelEnd[] {
  return host.devices.flatMap((device) => (device.tunnel === undefined ? [] : { host, device, tunnel: device.tunnel }))
}

function spotOn({ host, device }: TunnelEnd): Spot {
  return { place: 'tunnel', host: host.name, device: device.name }
}

/** Returns the part of a trace that belongs to one stop. */
function observed(trace: PacketTrace | undefined, belongs: (kind: StepKind) => boolean): Pick<Spot, 'trace' | 'steps'> {
  return { trace, steps: trace?.steps.filter(({ step }) => belongs(step.kind)) ?? [] }
}

function routeMatch(row: RouteRow | undefined): Match | undefined {
  return row && { table: 'routes', row }
}

/** Encapsulates the packet, and returns `null` if it goes on. `nextHop`: the gateway of its route, else its destination. */
export function encapsulateAt(trail: Trail, end: TunnelEnd, nextHop: string): WayEnd | null {
  const { encapsulation, isUserspace } = end.tunnel
  trail.side = 'out'
  if (encapsulation === 'wireguard') return encrypt(trail, end)
  if (isUserspace) return enterEngine(trail, end, nextHop)
  if (encapsulation === 'vxlan') return enterKernelVtep(trail, end, nextHop)
  trail.pass(spotOn(end), { kind: 'ipip-out', device: end.device.name, peer: nextHop })
  wrap(trail, end, { destination: nextHop })
  return null
}

function wrap(trail: Trail, end: TunnelEnd, fields: Partial<Envelope> & Pick<Envelope, 'destination'>): void {
  const { host, device, tunnel } = end
  const { encapsulation, local, port, vni, mac } = tunnel
  // One WireGuard device may send over both families.
  const nic = deviceWithRole(host, 'nic')
  const source = [local, ...(nic ? addressesOf(nic) : [])].find((one) => familyOf(one) === familyOf(fields.destination))
  // A VTEP or an engine chooses its source port by a hash of the flow, so only a trace tells it.
  const arrival = [...trail.unusedTraces].find(({ direction }) => direction === 'inbound')
  const envelope = {
    source: source ?? local,
    ttl: encapsulation === 'ipip' ? (ipOf(trail.packet)?.ttl ?? null) : FIRST_TTL,
    destinationPort: port,
    vni,
    sourceMac: mac,
    destinationMac: null,
    ...fields,
    sourcePort: fields.sourcePort || arrival?.peer?.port || (encapsulation === 'wireguard' ? port : null),
  }
  trail.link = null
  trail.tunnelled = encapsulated(trail.packet, encapsulation, envelope, device.mtuBytes)
}

function enterKernelVtep(trail: Trail, end: TunnelEnd, nextHop: string): WayEnd | null {
  const { host, device, tunnel } = end
  const arp = { place: 'arp', host: host.name } as const
  const neighbour = neighbourRow(host, device.name, nextHop)
  if (neighbour === undefined) return trail.drop(arp, 'no-neighbour')
  const { mac } = neighbour
  trail.link = ethernetHeader('tunnel', tunnel.mac, mac)
  trail.pass({ ...arp, match: { table: 'neighbours', row: neighbour } }, { kind: 'arp-vtep', address: nextHop, mac })
  trail.pass(spotOn(end), { kind: 'vxlan-out', device: device.name })
  const fdb = { place: 'fdb', host: host.name } as const
  const row = host.fdb.find((one) => one.device === device.name && one.mac === mac)
  if (row === undefined) return trail.drop(fdb, 'no-fdb-entry')
  wrap(trail, end, { destination: row.destination, destinationMac: mac })
  trail.pass({ ...fdb, match: { table: 'fdb', row } }, { kind: 'fdb', mac, peer: row.destination, vni: tunnel.vni })
  return null
}

/** An entry of an engine's forwarding table. `mac` is empty without VXLAN. */
interface Entry {
  readonly subnet: string
  readonly mac: string
  readonly peer: string
}

function engineRoutes({ host, device }: TunnelEnd): RouteRow[] {
  return host.routes.filter((row) => row.holder === 'engine' && row.device === device.name)
}

function entryInTables(end: TunnelEnd, address: string): Entry | undefined {
  const { host, device, tunnel } = end
  const route = longestMatch(engineRoutes(end), address)
  if (route?.via == null) return undefined
  if (tunnel.encapsulation !== 'vxlan') return { subnet: route.subnet, mac: '', peer: route.via }
  const mac = neighbourRow(host, device.name, route.via)?.mac
  const row = host.fdb.find((one) => one.device === device.name && one.mac === mac)
  return row && { subnet: route.subnet, mac: row.mac, peer: row.destination }
}

function entryInTrace({ steps }: PacketTrace): Entry | undefined {
  const entry = stepsOfKind(steps, 'lookup')[0]?.entry
  if (entry == null) return undefined
  const { prefix, vtep } = entry
  return { subnet: formatPrefix(prefix), mac: formatMac(vtep.mac), peer: formatAddress(vtep.underlayAddress) }
}

function enterEngine(trail: Trail, end: TunnelEnd, nextHop: string): WayEnd | null {
  const { host, device, tunnel } = end
  const { destination } = trail
  const trace = trail.takeTrace(host, 'outbound')
  const read = observed(trace, (kind) => kind === 'tun-read')
  trail.pass({ ...spotOn(end), ...read }, { kind: 'tun-out', device: device.name })
  const entry = trace === undefined ? entryInTables(end, nextHop) : entryInTrace(trace)
  const match = routeMatch(engineRoutes(end).find(({ subnet }) => subnet === entry?.subnet))
  const engine: Spot = { place: 'engine', host: host.name, match, ...observed(trace, (kind) => kind !== 'tun-read') }
  if (trace?.reason) return trail.drop(engine, trace.reason)
  // A trace without a lookup has lost records.
  if (entry === undefined) return trace === undefined ? trail.drop(engine, 'no-route') : 'out-of-sight'
  const { subnet, peer } = entry
  if (tunnel.encapsulation === 'vxlan') {
    const deciding = observed(trace, (kind) => kind !== 'tun-read' && !isSending(kind))
    trail.pass({ ...engine, ...deciding }, { kind: 'engine-lookup', destination, subnet })
    wrapAsVtep(trail, end, entry, trace)
    return null
  }
  if (tunnel.encapsulation === 'udp' && !trail.countHop()) return trail.drop(engine, 'ttl-expired')
  wrap(trail, end, { destination: peer, ...portsIn(trace) })
  trail.pass(engine, { kind: 'engine-wrap', destination, subnet, peer })
  return null
}

function isSending(kind: StepKind): boolean {
  return kind === 'encap' || kind === 'send'
}

function portsIn(trace: PacketTrace | undefined): Partial<Envelope> {
  const [send] = stepsOfKind(trace?.steps ?? [], 'send')
  return send === undefined ? {} : { sourcePort: send.sourcePort, destinationPort: send.port }
}

/** One entry of an engine holds what the kernel keeps in three tables, and is shown as their rows. */
function wrapAsVtep(trail: Trail, end: TunnelEnd, { subnet, mac, peer }: Entry, trace: PacketTrace | undefined): void {
  const { host, device, tunnel } = end
  const frame = trace?.frames[0]
  const vxlan = frame ? recordedVxlan(frame) : { vni: tunnel.vni, sourceMac: tunnel.mac, destinationMac: mac }
  const address = subnet.split('/')[0]!
  const isOfEntry = (row: NeighbourRow | FdbRow) => row.device === device.name && row.mac === mac
  const neighbour = host.neighbours.find((row) => isOfEntry(row) && row.address === address)
  const fdb = host.fdb.find((row) => isOfEntry(row) && row.destination === peer)
  const inEngine = { host: host.name, isInEngine: true }
  trail.link = ethernetHeader('tunnel', vxlan.sourceMac, mac)
  trail.pass(
    { ...inEngine, place: 'arp', match: neighbour && { table: 'neighbours', row: neighbour }, trace },
    { kind: 'arp-vtep', address, mac },
  )
  wrap(trail, end, { destination: peer, ...portsIn(trace), ...vxlan })
  trail.pass(
    { ...inEngine, place: 'fdb', match: fdb && { table: 'fdb', row: fdb }, ...observed(trace, isSending) },
    { kind: 'fdb', mac, peer, vni: vxlan.vni },
  )
}

function encrypt(trail: Trail, end: TunnelEnd): WayEnd | null {
  const { host, device, tunnel } = end
  const { destination } = trail
  const peers = host.routes.filter((row) => row.holder === 'wireguard' && row.device === device.name)
  const row = longestMatch(peers, destination)
  if (tunnel.isUserspace) trail.pass(spotOn(end), { kind: 'tun-out', device: device.name })
  const place: Spot = tunnel.isUserspace ? { place: 'engine', host: host.name } : spotOn(end)
  if (row?.via == null) return trail.drop(place, 'no-peer')
  const spot = { ...place, match: routeMatch(row) }
  const decision = { kind: 'wireguard-out', destination, subnet: row.subnet, peer: row.via } as const
  // tcpdump on the kernel's device shows the packet before its encryption.
  if (!tunnel.isUserspace) trail.pass(spot, decision)
  wrap(trail, end, { destination: row.via, destinationPort: row.port ?? tunnel.port })
  if (tunnel.isUserspace) trail.pass(spot, decision)
  return null
}

/** Returns the device of the host that takes the tunnelled packet; `undefined` if none listens for it. */
export function listeningEnd({ routed }: Trail, host: NetworkHost): TunnelEnd | undefined {
  const [ip, next] = routed
  const port = next?.layer === 'udp' && next.part === 'tunnel' ? next.destinationPort : 0
  return tunnelEnds(host).find(
    ({ tunnel }) =>
      tunnel.port === port && (tunnel.encapsulation === 'wireguard' || familyOf(tunnel.local) === ip?.layer),
  )
}

/** Gives the packet the outer headers with which an engine has received it. The engine does not see their TTL. */
export function asReceived(trail: Trail, { device, tunnel }: TunnelEnd, { peer, frames: [frame] }: PacketTrace): void {
  const envelope = {
    source: peer === null ? '' : formatAddress(peer.address),
    destination: tunnel.local,
    ttl: null,
    sourcePort: peer?.port ?? null,
    destinationPort: tunnel.port,
    ...(frame ? recordedVxlan(frame) : { vni: tunnel.vni, sourceMac: null, destinationMac: null }),
  }
  trail.tunnelled = encapsulated(trail.packet, tunnel.encapsulation, envelope, device.mtuBytes)
}

/** Removes the tunnel's headers, and returns `null` if the packet goes on. */
export function decapsulateAt(trail: Trail, end: TunnelEnd): WayEnd | null {
  const { host, device, tunnel } = end
  const { encapsulation, isUserspace } = tunnel
  const decision = decisionOnArrival(end, ipOf(trail.routed)!.source)
  const inner = trail.routed.find((header) => header.layer === 'ethernet') ?? null
  const trace = trail.takeTrace(host, 'inbound')
  const reason = trace === undefined ? refusalOf(trail, tunnel) : trace.reason
  const place = isUserspace ? 'engine' : 'tunnel'
  if (reason !== null) return trail.drop({ place, host: host.name, ...observed(trace, () => true) }, reason)
  trail.tunnelled = null
  if (!isUserspace) {
    trail.link = inner
    trail.pass(spotOn(end), decision)
    return null
  }
  const engine: Spot = { place, host: host.name, ...observed(trace, (kind) => kind !== 'tun-write') }
  if (encapsulation === 'udp' && !trail.countHop()) return trail.drop(engine, 'ttl-expired')
  trail.pass(engine, decision)
  const written = observed(trace, (kind) => kind === 'tun-write')
  trail.pass({ ...spotOn(end), ...written }, { kind: 'tun-in', device: device.name })
  return null
}

function decisionOnArrival({ device: { name: device }, tunnel }: TunnelEnd, peer: string): StopDecision {
  if (tunnel.encapsulation === 'wireguard') return { kind: 'wireguard-in', peer }
  if (tunnel.isUserspace) return { kind: 'engine-unwrap', peer }
  return tunnel.encapsulation === 'vxlan' ? { kind: 'vxlan-in', device, vni: tunnel.vni } : { kind: 'ipip-in', device }
}

/** The checks that the kernel's VTEP and the engine share. */
function refusalOf({ routed }: Trail, { vni, mac }: DeviceTunnel): 'vni-unknown' | 'inner-destination-mac' | null {
  if (routed.some((header) => header.layer === 'vxlan' && header.vni !== vni)) return 'vni-unknown'
  const isForOther = routed.some((header) => header.layer === 'ethernet' && header.destination !== mac)
  return isForOther ? 'inner-destination-mac' : null
}
