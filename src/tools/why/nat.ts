// Address translation on the path of a packet: destination NAT, by which kube-proxy implements Services, a change of the
// source, and the reverse translation of the reply by connection tracking.
import { sh, step, steps } from '../../base/remedy.ts'

import { withPort } from '../../base/text.ts'
import { bridgeNetfilterFault } from '../../host/faults/forwarding.ts'
import { ownerOf } from '../../host/firewall/remedy/owners.ts'
import { describeRule } from '../../host/firewall/verdict/ruleset.ts'
import { filtersBridged } from '../../host/flows.ts'
import type { LinkInfo } from '../../host/ip.ts'
import { globalAddresses, linkWithAddress } from '../../host/links.ts'
import type { DescribedPacket } from '../../host/packet.ts'
import { podPortsOf } from '../../host/pod-bridge.ts'
import { covers } from '../../host/routes/policy-rules.ts'
import { isStableAddress } from '../../names/stable-range.ts'
import { destinationTargets, type NatTarget } from './destination-nat.ts'
import { type SourceChange, SPARE_PODS } from './firewall.ts'
import { isInPodNetwork, missingLease } from './leases.ts'
import type { ImaginedPacket } from './packet.ts'
import type { PacketPath, RequestTranslation } from './path.ts'
import type { Departure, Position, Stack } from './stack.ts'
import { listEndpoints, MAX_FOLLOWED } from './verdict.ts'

/** A packet as it is routed, and what the firewall must know about its translation. */
interface Translated {
  readonly packet: ImaginedPacket
  readonly nat: Pick<DescribedPacket, 'original' | 'restored'>
  /** Set if an assignment has changed the destination. */
  readonly isStateless?: boolean
}

/** Returns the packet with the destination by which the kernel routes it. */
export async function translateDestination(
  path: PacketPath,
  position: Position,
  hasReversePath: boolean | undefined,
): Promise<Translated> {
  const { stack, packet } = position
  if (packet.state === 'established') return restoreDestination(path, stack, packet)
  const unchanged = { packet, nat: {} }
  if (packet.isOuter || stack.ruleset.chains.length === 0) return unchanged
  const described = await describeArrival(position, hasReversePath)
  if (described === null) return unchanged
  const targets = seenTarget(path, stack, described) ?? destinationTargets(stack.ruleset, described)
  const isFirstChoice = targets.length > 1 && path.endpoints.length === 0
  const target = targets[isFirstChoice ? path.endpointIndex : 0]
  if (target === undefined) return unchanged
  // The kernel has routed its own packet already.
  if (target.isStateless && position.inputDevice === undefined) return unchanged
  recordTargets(path, position, target, targets)
  path.destinationRule = target.rule
  const { destination, destinationPort } = packet
  const isLocal = linkWithAddress(stack, destination) !== undefined
  return {
    packet: { ...packet, destination: target.address, destinationPort: target.port },
    nat: { original: { destination, destinationPort, isLocal, outputDevice: described.outputDevice } },
    isStateless: target.isStateless ?? false,
  }
}

/** Returns the one target to which a real packet went; `null` unless the rules of this stack can choose it. */
function seenTarget(path: PacketPath, stack: Stack, packet: DescribedPacket): [NatTarget] | null {
  if (path.seenEndpoint === undefined) return null
  const targets = destinationTargets(stack.ruleset, packet, 'possible')
  const endpoints = targets.map(({ address, port }) => withPort(address, port))
  // Where a rule cannot be decided, any destination may be the right one.
  if (stack.view !== null) path.natTargets ??= destinationTargets(stack.ruleset, packet).length > 0 ? endpoints : []
  const target = targets[endpoints.indexOf(path.seenEndpoint)]
  if (target === undefined) return null
  path.hasChosenSeenEndpoint = true
  return [target]
}

/** Returns `null` for a packet of this stack without a route: the sender gets an error before any rule sees the packet. */
async function describeArrival(
  { stack, packet, inputDevice }: Position,
  hasReversePath?: boolean,
): Promise<DescribedPacket | null> {
  if (inputDevice !== undefined) {
    const direction = linkWithAddress(stack, packet.destination) === undefined ? 'forward' : 'input'
    return { ...packet, direction, inputDevice, hasReversePath }
  }
  const sent = { ...packet, direction: 'output' } as const
  const route = await stack.kernel.routeDetails({ packet: sent })
  return route === undefined ? null : { ...sent, outputDevice: route.dev }
}

function recordTargets(path: PacketPath, position: Position, target: NatTarget, targets: readonly NatTarget[]): void {
  const { stack, packet } = position
  const followed = withPort(target.address, target.port)
  const endpoints = targets.map(({ address, port }) => withPort(address, port))
  const others = endpoints.filter((endpoint) => endpoint !== followed)
  const text = `${withPort(packet.destination, packet.destinationPort)} becomes ${followed} by ${describeRule(target.rule)}`
  const choice =
    others.length === 0 ? '' : `; random choice or session affinity may pick ${listEndpoints(others)} instead`
  const record = path.at(stack.name, 'nat')
  const isUnusual =
    isInPodNetwork(stack, packet.destination) ||
    (ownerOf(target.rule) === undefined && !isInPodNetwork(stack, target.address))
  if (isUnusual) record.suspect(text + choice, { remedy: SPARE_PODS })
  else record.pass(text + choice)
  if (others.length === 0) return
  path.doubt(text + choice)
  const remedy = 'Repeat this command with the address of each of these endpoints.'
  if (path.endpoints.length > 0) {
    record.mayDivert(`NAT chooses a second time, and ${listEndpoints(others)} was not followed`, { remedy })
    return
  }
  path.endpoints = endpoints
  if (endpoints.length > MAX_FOLLOWED && path.endpointIndex === MAX_FOLLOWED - 1) {
    record.warn(`additional endpoints were not followed: ${listEndpoints(endpoints.slice(MAX_FOLLOWED))}`, { remedy })
  }
}

/** Returns the packet with the source that it gets; `null` if the path has ended. */
export async function changeSource(
  path: PacketPath,
  departure: Departure,
  change: SourceChange | null,
): Promise<ImaginedPacket | null> {
  const { stack, packet } = departure
  if (change === null) return packet
  const { rule, to } = change
  const record = path.at(stack.name, 'nat')
  const source = to?.address ?? (await masqueradeAddress(departure))
  if (source === undefined) return record.cannotFollow(`found no address to which ${describeRule(rule)} masquerades`)
  const text = `the source ${packet.source} becomes ${source} by ${describeRule(rule)}`
  if (source !== packet.source) {
    // The reply to an address of another host may not return.
    if (linkWithAddress(stack, source) !== undefined) record.pass(text)
    else {
      // Only other pods have a route back to the original source.
      const remedy = isInPodNetwork(stack, packet.destination)
        ? SPARE_PODS
        : `Unless your network routes ${source} to this host, change that rule to masquerade instead.`
      path.astrayAt(stack.name, 'nat').suspect(`${text}, and the host does not have that address`, { remedy })
    }
  }
  if (missingLease(stack, source) !== undefined) {
    path.sourceRemedy = `On ${stack.name}, remove the rule that changes the source address to ${source}: ${describeRule(rule)}`
  }
  return { ...packet, source }
}

/** Chooses as nf_nat_masquerade.c does: by inet_select_addr for IPv4, and as for a packet of the host for IPv6. */
async function masqueradeAddress({ stack, packet, link, nextHop }: Departure): Promise<string | undefined> {
  if (packet.family === 'ipv6') {
    const own = { ...packet, source: undefined, direction: 'output' } as const
    return (await stack.kernel.routeDetails({ packet: own, boundDevice: link.ifname }))?.prefsrc
  }
  const primaryOf = (holder: LinkInfo) =>
    globalAddresses(holder).filter(({ family, secondary }) => family === 'inet' && !secondary)
  const onLink = primaryOf(link).filter(({ local, prefixlen }) => covers(`${local}/${prefixlen}`, nextHop))
  return [...onLink, ...primaryOf(link), ...stack.links.flatMap(primaryOf)][0]?.local
}

/**
 * Checks a packet that destination NAT sends back into the bridge on which it has arrived.
 * @param sent the packet as it leaves
 */
export function checkSameBridge(path: PacketPath, { stack, packet }: Position, sent: Departure): void {
  const { ifname, flags } = sent.link
  const record = path.at(stack.name, 'bridge')
  const isFiltered = filtersBridged(stack, ifname, packet.family)
  // With br_netfilter the packet is bridged, and a bridge sends no frame back to its port except in hairpin mode.
  if (!isFiltered || sent.packet.destination !== packet.source || flags.includes('PROMISC')) return
  // The name service turns that mode on when it translates the address.
  if (isStableAddress(packet.destination)) return
  const ports = podPortsOf(sent.link, stack.links)
  const closed = ports.filter((port) => !port.linkinfo?.info_slave_data?.hairpin)
  if (closed.length === 0) return
  const text = `the pod is its own endpoint, which needs hairpin mode on its port of ${ifname}`
  const remedy = steps(
    'Set "hairpinMode": true under "delegate" in the CNI config, and recreate the pod.',
    step('Then check that the pod\'s port shows "hairpin on".', sh`bridge -d link show master ${ifname}`),
  )
  record[closed.length === ports.length ? 'drop' : 'mayDrop'](text, { remedy })
}

/** Returns the translation of the request to which this packet is the reply. */
function translationFor(path: PacketPath, where: string, reply: ImaginedPacket): RequestTranslation | undefined {
  if (reply.state !== 'established') return undefined
  return path.translations.findLast(
    ({ where: host, after, isStateless }) =>
      host === where && !isStateless && after.destination === reply.source && after.source === reply.destination,
  )
}

/** Returns what connection tracking changes in a reply; nothing for any other packet. */
export function replyTranslation(path: PacketPath, stack: Stack, reply: ImaginedPacket): Translated['nat'] {
  const request = translationFor(path, stack.name, reply)?.before
  if (request === undefined) return {}
  const { destination, destinationPort } = reply
  const isMasqueraded = request.source !== destination
  const isRedirected = request.destination !== reply.source || request.destinationPort !== reply.sourcePort
  return {
    original: isMasqueraded ? { destination, destinationPort, isLocal: true } : undefined,
    restored: isRedirected ? { source: request.destination, sourcePort: request.destinationPort } : undefined,
  }
}

/** The kernel restores the destination of a reply before it routes the reply, and the source afterwards. */
function restoreDestination(path: PacketPath, stack: Stack, reply: ImaginedPacket): Translated {
  const nat = replyTranslation(path, stack, reply)
  if (nat.original === undefined) return { packet: reply, nat }
  const destination = translationFor(path, stack.name, reply)!.before.source
  path.at(stack.name, 'nat').pass(`connection tracking restores the destination ${destination}`)
  return { packet: { ...reply, destination }, nat }
}

/** Returns a reply as it leaves the stack that has translated its request. */
export function restoreSource(path: PacketPath, stack: Stack, { packet, nat }: Translated): ImaginedPacket {
  const { restored } = nat
  if (restored === undefined) return packet
  const source = withPort(restored.source, restored.sourcePort)
  path.at(stack.name, 'nat').pass(`connection tracking restores the source ${source}`)
  return { ...packet, ...restored }
}

/** Returns a packet as it leaves a bridge that switches it. Only with br_netfilter is a reply translated back there. */
export function restoreBridged(
  path: PacketPath,
  stack: Stack,
  bridge: LinkInfo,
  packet: ImaginedPacket,
): ImaginedPacket {
  const request = translationFor(path, stack.name, packet)?.before
  if (request === undefined) return packet
  if (filtersBridged(stack, bridge.ifname, packet.family))
    return restoreSource(path, stack, restoreDestination(path, stack, packet))

  const { cause, remedy } = bridgeNetfilterFault(stack, packet.family, [bridge.ifname])!
  const actual = withPort(packet.source, packet.sourcePort)
  const expected = withPort(request.destination, request.destinationPort)
  const text = `br_netfilter does not run (${cause}), so the reply crosses ${bridge.ifname} with the source ${actual} instead of ${expected}`
  const record = path.astrayAt(stack.name, 'bridge', 'unasked')
  // The bridge passes the frame, so the hops must not show a drop here.
  path.doubt(text)
  // The socket of ping is not connected, so it takes a reply from any source.
  if (packet.protocol === 'icmp') record.warn(text, { remedy })
  else record.drop(text, { remedy })
  return packet
}
