// Finds the cause where the kernel has no route for a packet, or a wrong one.
import { familyOf } from '../../base/ip-family.ts'
import { namedFew } from '../../base/text.ts'
import { duplicateAddressFault, linkFault, overlayFault } from '../../host/faults/devices.ts'
import type { HostFault } from '../../host/faults/fault.ts'
import {
  misroutingRemedy,
  missingLinkRouteFault,
  missingLocalRouteFault,
  missingRuleFault,
} from '../../host/faults/routes.ts'
import { networkOfAddress } from '../../host/flows.ts'
import type { LinkInfo } from '../../host/ip.ts'
import { globalAddresses, linkAround, linkNamed, linkWithAddress } from '../../host/links.ts'
import type { RouteQuery } from '../../host/routes/policy-rules.ts'
import { describeDecision, type RouteDecision } from '../../host/routes/route-lookup.ts'
import { backendOf } from '../../model/status/status-backend.ts'
import { carriedNetworks, nodeUnderlayFault } from '../node/family.ts'
import { type BlockedAt, findingsThatBlock } from '../node/node-view.ts'
import type { DropCause } from './hops/hop.ts'
import { bridgeFaultFor, isInOwnSubnet, peerHolding, peerWithAddress, podNetworkOf } from './leases.ts'
import type { PacketPath } from './path.ts'
import { checkPodPort, podWith } from './pods.ts'
import type { Stack } from './stack.ts'

function ownPingTo(destination: string): RouteQuery {
  return { packet: { family: familyOf(destination), protocol: 'icmp', state: 'new', direction: 'output', destination } }
}

/** Names the route or rule that is missing, or else the one that has decided. */
export function routingFault(
  stack: Stack,
  address: string,
  decision: RouteDecision,
  query = ownPingTo(address),
): HostFault {
  const missing = decision.rule === null ? missingEntry(stack, address) : null
  if (missing !== null) return missing
  const underlayNetwork = networkOfAddress(stack.view?.status?.node?.underlayAddress, stack.links)
  const remedy = misroutingRemedy(decision, query, podNetworkOf(stack, address), underlayNetwork)
  const hasNone = decision.route === null && decision.rule === null
  return { cause: `${address} ${describeDecision(decision)}${hasNone ? expectedRoute(stack, address) : ''}`, remedy }
}

/** Returns a clause on what should lead to an address that has no route. */
function expectedRoute(stack: Stack, address: string): string {
  const underlay = linkNamed(stack, stack.view?.status?.node?.underlayInterface)
  const network = podNetworkOf(stack, address)
  if (network !== undefined) return `, although it lies in the pod network ${network}`
  if (underlay === undefined || stack.routes[familyOf(address)].some(({ dst }) => dst === 'default')) return ''
  const prefixes = globalAddresses(underlay).map(({ local, prefixlen }) => `${local}/${prefixlen}`)
  return `: there is no default route, and ${underlay.ifname} has ${namedFew(prefixes) || 'no address'}`
}

function missingEntry(stack: Stack, address: string): HostFault | null {
  const holder = linkWithAddress(stack, address)
  const ofRule = missingRuleFault(stack.rules, address, holder === undefined ? 'main' : 'local')
  if (ofRule !== null) return ofRule
  if (holder !== undefined) return linkFault(holder) ?? missingLocalRouteFault(address, holder.ifname)
  const link = linkAround(stack, address)
  if (link === undefined) return null
  return link.flags.includes('UP')
    ? missingLinkRouteFault(link, stack.routes[familyOf(address)], address)
    : linkFault(link)
}

/** Such a device gets all packets for the pod network, and finds the peer itself. */
export function takesWholeNetwork(link: LinkInfo | undefined): boolean {
  return ['tun', 'wireguard'].includes(link?.linkinfo?.info_kind ?? '')
}

/** Ends the path if the address lies in this node's subnet, and no route leads to the pods there. */
export function checkPodRoute(path: PacketPath, stack: Stack, address: string, decision: RouteDecision): void {
  if (!isInOwnSubnet(stack, address)) return
  const [hop] = decision.hops
  const bridge = podWith(stack, address)?.port.master
  const isOverlay = takesWholeNetwork(linkNamed(stack, hop?.device)) && hop?.gateway === null
  const isDirect = hop?.gateway === null && !isOverlay
  if (isDirect && (bridge === undefined || hop.device === bridge)) return
  const record = path.astrayAt(stack.name, 'route', 'unroutable')
  record.fault('drop', bridgeFaultFor(stack, address))
  if (bridge === undefined && isOverlay) record.fault('drop', addressWithoutBridge(stack, address))
  // A lab follows the packet along the wrong route.
  if (bridge === undefined || hop === undefined || stack.isInLab) return
  checkPodPort(path, stack, address)
  record.fault(hop.device === bridge ? 'mayDivert' : 'drop', routingFault(stack, address, decision))
}

/** The bridge of Docker or Podman has only half of the node's subnet. */
function addressWithoutBridge(stack: Stack, address: string): HostFault {
  const toPods = stack.routes[familyOf(address)].find(
    ({ dst, dev }) =>
      linkNamed(stack, dev)?.linkinfo?.info_kind === 'bridge' && isInOwnSubnet(stack, dst.split('/')[0]!),
  )
  if (toPods === undefined) {
    return {
      cause: `${address} lies in the subnet of this node, but no route leads to its pods`,
      remedy: 'Start a pod on this node. The bridge of the pods is created when the first pod starts.',
    }
  }
  return {
    cause: `${address} lies in the subnet of this node, but outside ${toPods.dst}, which ${toPods.dev} has for its pods`,
    remedy: `Check the address. The pods on ${toPods.dev} have addresses in ${toPods.dst}.`,
  }
}

/**
 * Checks what the packets to and from the pod of a peer need on this node. The kernel deletes routes and entries with a device
 * or an address, so the first drop on the path would only be a consequence.
 */
export async function checkPeerPath(path: PacketPath, stack: Stack, address: string): Promise<void> {
  if (stack.isInLab || path.isReal) return
  const fault = await peerPathFault(stack, address)
  if (fault === null) return
  // The packet may get further than this hop before it is lost.
  path.doubt(fault.cause)
  path.astrayAt(stack.name, 'device', 'link-down').fault('drop', fault)
}

async function peerPathFault(stack: Stack, address: string): Promise<HostFault | null> {
  const { view, links } = stack
  const peer = peerHolding(stack, address)
  if (peer === undefined || !view?.status) return null
  const carried = carriedNetworks({ view }).find(({ family }) => family === familyOf(address))
  if (carried === undefined) return null
  const publicIp = (familyOf(carried.underlayAddress) === 'ipv6' && peer.publicIpv6) || peer.publicIp
  // WireGuard learns the address of a peer from its packets.
  const needsAddresses = backendOf(view.status).nextHop !== 'key'
  const holder = linkWithAddress(stack, publicIp)
  if (holder !== undefined && needsAddresses) return duplicateAddressFault(publicIp, 'a peer', holder.ifname)
  const ofUnderlay = nodeUnderlayFault(view.status, links, familyOf(publicIp))
  if (ofUnderlay !== null) {
    // Another interface may lead to the peer.
    const { hops } = await stack.kernel.route(ownPingTo(publicIp))
    if (hops.every(({ device }) => device === ofUnderlay.device && needsAddresses)) return ofUnderlay
  }
  const isDirect = peer.ways?.some(({ way }) => way === 'direct')
  if (carried.device === '' || isDirect || !view.alive) return null
  // flanneld does not repair its device, so its findings have other remedies.
  return view.flanneld ? null : overlayFault(links, carried.device)
}

/** Notes a route that takes the packets for a peer's host off the usual path. The operator may intend that. */
export function checkDetour(path: PacketPath, stack: Stack, address: string, decision: RouteDecision): void {
  const [hop] = decision.hops
  if (hop === undefined || stack.view === null || peerWithAddress(stack, address) === undefined) return
  // A WireGuard peer in another home may have the private address of this host.
  if (linkWithAddress(stack, address) !== undefined && stack.view.status?.wireguard !== undefined) return
  const isNeighbour = linkAround(stack, address) !== undefined
  const isOnUnderlay = hop.device === stack.view.status?.node?.underlayInterface
  if (isOnUnderlay && (hop.gateway === null || !isNeighbour)) return
  path.at(stack.name, 'route').fault('suspect', routingFault(stack, address, decision))
}

/** The step of a decision whose text is the whole cause. */
export const FLANNELD_STEP = 'flanneld'

const CAUSES: Readonly<Record<BlockedAt, DropCause>> = {
  device: 'link-down',
  route: 'unroutable',
  neighbour: 'no-neighbour',
  fdb: 'no-fdb-entry',
  lease: 'other',
  mac: 'other',
}

/**
 * The entries of flanneld may disagree with the leases, so that a packet is lost although no table drops it. Drops the packet if a
 * fault at one of these places, or at any without a list, cuts this node off from the address.
 */
export function checkFlanneld(path: PacketPath, stack: Stack, address: string, places?: readonly BlockedAt[]): void {
  const found = findingsThatBlock(stack.view?.flanneld, address).find(
    ({ blocks }) => places?.includes(blocks!.at) ?? true,
  )
  if (found === undefined || isInOwnSubnet(stack, address)) return
  path.astrayAt(stack.name, FLANNELD_STEP, CAUSES[found.blocks!.at]).drop(found.message, { remedy: found.remedy ?? '' })
}
