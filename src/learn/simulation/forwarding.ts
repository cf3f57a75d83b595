// Carries packets through the tables of pods, hosts and the router, as their kernels would. Each lookup moves the packet and
// writes its hop, so the path that the page shows is the path that the packet took.

import { containsAddress, formatIpv4, parseIpv4 } from '../../../dataplane/index.ts'
import { deviceNamed, findNeighbour, hasAddress, kernelRoute } from '../../tools/web/path/lookup.ts'
import * as hops from '../../tools/why/hops/forwarding.ts'
import { ipOf } from '../../tools/why/hops/headers.ts'
import type { Device, RouteRow } from '../../tools/why/hops/hop.ts'
import { POD_NETWORK } from './cluster-state.ts'
import { hasSoundHeader } from './pod-packets.ts'
import type { SimulatedHost } from './simulated-host.ts'
import { BRIDGE, DEFAULT_ROUTE, vethName } from './simulated-network.ts'
import {
  bridgeNeighbours,
  isBroadcast,
  isLocal,
  type LinkedStack,
  linkNeighbours,
  type SimulatedStack,
  underlayLink,
} from './stacks.ts'
import { type DropExplanation, discard, type Transit } from './transit.ts'
import { decapsulate, encapsulate } from './tunnel-ends.ts'
import { carry, type Underlay } from './underlay.ts'

export interface Traffic {
  readonly hosts: readonly SimulatedHost[]
  readonly underlay: Underlay
  /** Gets the duplicates that links make. */
  readonly transits: Transit[]
  /** Takes a packet that has reached a stack with its destination address, and ends its path. */
  accept(transit: Transit, at: SimulatedStack): void
}

/** Routes the packet of a pod or a host, outside a tunnel. */
export function routePacket(traffic: Traffic, transit: Transit, at: SimulatedStack, isForwarded: boolean): void {
  hops.enterKernel(transit.path, at)
  if (transit.leg === 'reply' && at.name === transit.masqueradedBy?.name) {
    transit.destination = formatIpv4(transit.message.destination)
    translate(transit, { destination: transit.destination })
  }
  const { destination } = transit
  const row = kernelRoute(at.tables, destination)
  if (!hasSoundHeader(transit.bytes)) discard(transit, 'damaged', (words) => words.damaged(at.name))
  else if (isLocal(at, destination)) traffic.accept(transit, at)
  else if (isBroadcast(at, destination)) discard(transit, 'refused', (words) => words.broadcast(destination))
  else if (row === undefined) discard(transit, 'unroutable', explainMissingRoute(transit, at))
  else followRoute(traffic, transit, at, row, isForwarded)
}

function followRoute(
  traffic: Traffic,
  transit: Transit,
  at: SimulatedStack,
  row: RouteRow,
  isForwarded: boolean,
): void {
  const { destination } = transit
  const device = deviceNamed(at.tables, row.device)!
  if (!isForwarded && isTooLong(transit, at, device)) {
    discard(transit, 'mtu', (words) => words.senderMtu(transit.bytes.length, device.mtuBytes, at.name))
    return
  }
  const leavesHost = at.kind === 'host' && device.role !== 'bridge'
  if (leavesHost && transit.from !== undefined) {
    // A simulated host does not pass on what another host has sent to it.
    discard(transit, 'not-forwarding', (words) => words.noPod(at.name, destination))
    return
  }
  const isToPeer = device.role === 'nic' && row.via !== null && row.subnet !== DEFAULT_ROUTE
  hops.route(transit.path, at, { row, device, isForwarded, isToPeer })
  if (leavesHost) transit.from = at.owner!.state
  if (leavesHost && isForwarded && transit.isOutside && at.owner!.masquerades) {
    transit.masqueradedBy = at.owner!.state
    translate(transit, { source: formatIpv4(transit.masqueradedBy.underlayAddress) })
  }
  if (device.tunnel === undefined) transmit(traffic, transit, at, device, row.via ?? destination)
  else if (encapsulate(transit, at.owner!, row)) routeDatagram(traffic, transit, at, false)
}

function routeDatagram(traffic: Traffic, transit: Transit, at: SimulatedStack, isForwarded: boolean): void {
  const destination = formatIpv4(transit.datagram!.address)
  const noHost: DropExplanation = (words) => words.noHost(destination, true)
  const row = kernelRoute(at.tables, destination)
  const device = row && deviceNamed(at.tables, row.device)
  hops.enterKernel(transit.path, at)
  if (isLocal(at, destination)) discard(transit, 'port-closed', noHost)
  else if (row === undefined || device?.role !== 'nic') discard(transit, 'unroutable', noHost)
  else {
    hops.route(transit.path, at, { row, device, isForwarded, isToPeer: false })
    transmit(traffic, transit, at, device, row.via ?? destination)
  }
}

function explainMissingRoute({ destination, from }: Transit, at: SimulatedStack): DropExplanation {
  if (!containsAddress(POD_NETWORK, parseIpv4(destination)!)) return (words) => words.outside(destination)
  const sender = at.owner?.state ?? from
  const onLinkOf = sender?.dataplane === 'routes' ? sender.name : ''
  return (words) => words.noRoute(at.name, destination, onLinkOf)
}

/** Changes the headers that the hops show. The bytes stay, because no view shows those of such a packet. */
export function translate({ path }: Transit, address: { source: string } | { destination: string }): void {
  const ip = ipOf(path.headers)
  path.headers = path.headers.map((header) => (header === ip ? { ...ip, ...address } : header))
}

/** A long packet for an engine is left to the engine, which shows its step for that. A reply is fragmented. */
function isTooLong({ leg, bytes, destination }: Transit, { owner }: SimulatedStack, device: Device): boolean {
  if (leg === 'reply' || bytes.length <= device.mtuBytes || owner === null) return false
  return owner.state.dataplane !== 'userspace' || kernelRoute(owner.tables, destination)?.device !== owner.node.device
}

/** Asks for the MAC of the next hop, and sends the frame over the link of the device. */
function transmit(traffic: Traffic, transit: Transit, at: SimulatedStack, device: Device, nextHop: string): void {
  const { path } = transit
  const link = underlayLink(at, device)
  const neighbours = link === null ? bridgeNeighbours(at.owner!) : linkNeighbours(traffic.hosts, link)
  const next = neighbours.find(({ stack }) => hasAddress(stack.tables, nextHop))
  if (next === undefined) {
    hops.askNeighbour(path, at, device)
    discard(transit, 'no-neighbour', (words) =>
      link === null ? words.noPod(at.host, nextHop) : words.noHost(nextHop, !transit.isOutside),
    )
    return
  }
  const row = findNeighbour(at.tables, device.name, nextHop)
  hops.send(path, at, device, { nextHop, mac: next.device.mac, row })
  if (link === null) crossBridge(transit, at, next.stack)
  else hops.crossUnderlay(path, link, nextHop)
  // The settings of a link between two hosts apply once, where the packet leaves the first of them.
  const leavesHost = link !== null && at.kind === 'host'
  const peer = leavesHost ? (next.stack.owner ?? hostBehindRouter(traffic, transit)) : undefined
  if (peer === undefined) receive(traffic, transit, next)
  else {
    transit.to = peer.state
    const duplicates = carry(traffic.underlay, transit, (copy) => receive(traffic, copy, next))
    traffic.transits.push(...duplicates)
  }
}

function hostBehindRouter({ hosts }: Traffic, { datagram, destination }: Transit): SimulatedHost | undefined {
  const address = datagram?.address ?? parseIpv4(destination)
  return hosts.find(({ state }) => state.underlayAddress === address)
}

function crossBridge({ path }: Transit, from: SimulatedStack, to: SimulatedStack): void {
  if (from.kind === 'pod') hops.passPort(path, from, vethName(from.name), 'out')
  if (from.kind === 'pod' && to.kind === 'pod') hops.switchFrame(path, from.host, BRIDGE)
  if (to.kind === 'pod') hops.passPort(path, to, vethName(to.name), 'in')
}

function receive(traffic: Traffic, transit: Transit, { stack, device }: LinkedStack): void {
  hops.arrive(transit.path, stack, device)
  if (transit.datagram === null) routePacket(traffic, transit, stack, true)
  else if (stack.owner === null) routeDatagram(traffic, transit, stack, true)
  else if (decapsulate(transit, stack.owner)) routePacket(traffic, transit, stack, true)
}
