// What the kernel of one stack does with a packet: route, firewall, MTU, devices, and delivery to a socket.

import { FAMILY_NAMES } from '../../base/ip-family.ts'
import { shellWord } from '../../base/text.ts'
import { run } from '../../host/command.ts'
import { describeRule } from '../../host/firewall/verdict/ruleset.ts'
import { firewallVerdict, routingMark } from '../../host/firewall/verdict/verdict.ts'
import { misroutingOf } from '../../host/flows.ts'
import { type LinkInfo, type RouteInfo, showJson } from '../../host/ip.ts'
import { type DescribedPacket, describePacket } from '../../host/packet.ts'
import type { RouteQuery } from '../../host/routes/policy-rules.ts'
import {
  describeDecision,
  type Hop,
  lookUpRoutes,
  queryWords,
  type RouteDecision,
} from '../../host/routes/route-lookup.ts'
import { type Course, forwarded, type ImaginedPacket, IP_HEADER_BYTES, replyTo } from './course.ts'
import { firewallAdvice } from './firewall-advice.ts'
import { bridgeFaultFor, isInOwnSubnet, isInPodNetwork, missingLease } from './leases.ts'
import { linkNamed, linkWithAddress, type Stack, sysctlOf } from './stack.ts'

/** A packet in a stack, before it is routed. */
export interface Position {
  readonly stack: Stack
  readonly packet: ImaginedPacket
  /** Absent for a packet that this stack sends. */
  readonly inputDevice?: string | undefined
  readonly boundDevice?: string | undefined
}

/** A packet that leaves a stack. */
export interface Departure {
  readonly stack: Stack
  readonly packet: ImaginedPacket
  readonly link: LinkInfo
  /** The gateway, or the destination on the link itself. */
  readonly nextHop: string
}

/** Returns `local` for a packet that the stack accepts for itself, `null` if the course has ended. */
export async function passKernel(course: Course, position: Position): Promise<Departure | 'local' | null> {
  const { stack, packet, inputDevice, boundDevice } = position
  const isLocal = linkWithAddress(stack, packet.destination) !== undefined
  const direction = inputDevice === undefined ? 'output' : isLocal ? 'input' : 'forward'
  const reverse = inputDevice === undefined ? null : await routeBack(stack, packet)
  const hasReversePath = reverse?.hops.some(({ device }) => device === inputDevice)
  const described = { ...packet, direction, inputDevice, hasReversePath } as const
  const readsMark = stack.rules.some(({ family, fwmark }) => family === packet.family && fwmark !== undefined)
  const query = { packet: described, boundDevice, mark: readsMark ? routingMark(stack.ruleset, described) : 0 }
  const decision = (await lookUpRoutes([query], stack.rules, stack))[0]!
  const routed = { ...described, outputDevice: decision.hops[0]?.device }
  // Destination NAT precedes routing, so the route of the original address decides nothing.
  if (firewallVerdict(stack.ruleset, routed).kind === 'redirected') return passFirewall(course, stack, routed)
  if (direction === 'forward') await checkForwarding(course, position)
  if (!isLocal) checkPodRoute(course, stack, packet.destination, decision)
  const hop = checkRoute(course, stack, { ...decision, query, reverse })
  if (hop === null) return null
  const missing = missingLease(stack, packet.destination)
  const link = linkNamed(stack, hop.device)!
  // Another program may route a part of the pod network that has no lease.
  const isRouted = isInPodNetwork(stack, decision.routeDestination?.split('/')[0] ?? '')
  if (missing !== undefined && link.linkinfo?.info_kind !== 'tun' && !isLocal && !isRouted) {
    course.at(stack.name, 'lease').mayStop(`no lease covers ${packet.destination}`, missing)
  }
  passFirewall(course, stack, routed)
  if (isLocal && direction === 'output') {
    passFirewall(course, stack, { ...packet, direction: 'input', inputDevice: 'lo' })
  }
  if (isLocal) return course.hasEnded ? null : 'local'
  const routeMtu = (await routeDetails(stack, query))?.metrics?.[0]?.mtu
  const fitted = fitMtu(course, position, link, routeMtu ?? link.mtu)
  const leaving = direction === 'forward' ? forwarded(fitted) : fitted
  return course.hasEnded ? null : { stack, packet: leaving, link, nextHop: hop.gateway ?? packet.destination }
}

/** Ends the course if the address lies in this node's subnet, and no route leads to the pods there. */
export function checkPodRoute(course: Course, stack: Stack, address: string, { hops }: RouteDecision): void {
  const [hop] = hops
  const isOverlay = linkNamed(stack, hop?.device)?.linkinfo?.info_kind === 'tun' && hop?.gateway === null
  if (!isInOwnSubnet(stack, address) || (hop !== undefined && hop.gateway === null && !isOverlay)) return
  const fault = bridgeFaultFor(stack, address)
  const record = course.at(stack.name, 'route')
  const text = `${address} lies in the subnet of this node, but no route leads to its pods`
  if (fault !== undefined) record.stop(`${text}: ${fault.cause}`, { remedy: fault.remedy })
  else if (isOverlay) record.stop(text, { remedy: 'start a pod: the CNI plugin creates the bridge with the first one' })
}

/** Returns the route from this stack to the source of a packet. */
export async function routeBack(stack: Stack, packet: ImaginedPacket): Promise<RouteDecision> {
  const source = linkWithAddress(stack, packet.destination) && packet.destination
  const forwarded = source === undefined ? await routeOfForwardedReply(stack, packet) : undefined
  return forwarded ?? routeOf(stack, { ...replyTo(packet), source, direction: 'output' })
}

/**
 * Returns the route that a policy rule chooses for the reply by its source or input device; `undefined` if there is none.
 * The kernel looks up a source of another host only together with the device on which the packet arrives.
 */
async function routeOfForwardedReply(stack: Stack, packet: ImaginedPacket): Promise<RouteDecision | undefined> {
  const rules = stack.rules.filter(({ family }) => family === packet.family)
  if (rules.every(({ src, iif }) => src === 'all' && iif === undefined)) return undefined
  const [onward] = (await routeOf(stack, { ...packet, source: undefined, direction: 'output' })).hops
  if (onward === undefined) return undefined
  const back = await routeOf(stack, { ...replyTo(packet), direction: 'forward', inputDevice: onward.device })
  return back.hops.length > 0 ? back : undefined
}

async function routeOf(stack: Stack, packet: RouteQuery['packet']): Promise<RouteDecision> {
  return (await lookUpRoutes([{ packet }], stack.rules, stack))[0]!
}

/** Returns the route with its source address and MTU; `undefined` if the kernel refuses the packet. */
export async function routeDetails(stack: Stack, query: RouteQuery): Promise<RouteInfo | undefined> {
  const words = ['route', 'get', ...queryWords(query)]
  return (await showJson<RouteInfo>('ip', words, stack).catch(() => []))[0]
}

/** `ip route get` ignores this setting for IPv6. */
async function checkForwarding(course: Course, { stack, packet, inputDevice }: Position): Promise<void> {
  const ofIpv6 = ['net/ipv6/conf/all/forwarding', `net/ipv6/conf/${inputDevice}/force_forwarding`]
  const paths = packet.family === 'ipv4' ? [`net/ipv4/conf/${inputDevice}/forwarding`] : ofIpv6
  for (const path of paths) if ((await sysctlOf(stack, path)) !== 0) return
  const isOffForAll = packet.family === 'ipv4' && (await sysctlOf(stack, 'net/ipv4/ip_forward')) === 0
  const remedy = `sysctl -w ${isOffForAll ? 'net.ipv4.ip_forward' : shellWord(paths[0]!)}=1`
  course.at(stack.name, 'route').stop(`${FAMILY_NAMES[packet.family]} forwarding is off for ${inputDevice}`, { remedy })
}

type Routing = RouteDecision & { readonly query: RouteQuery; readonly reverse: RouteDecision | null }

function checkRoute(course: Course, stack: Stack, routing: Routing): Hop | null {
  const { query, hops, route, rule } = routing
  const { packet } = query
  const record = course.at(stack.name, 'route')
  const text = `${packet.destination} ${describeDecision(routing)}`
  const isMarkUnknown = query.mark === undefined
  const isFiltered = packet.family === 'ipv4' && packet.hasReversePath === false && route === null && rule === null
  if (isMarkUnknown || (hops.length === 0 && isFiltered)) {
    const expected = { device: 'lo', gateway: null }
    const { cause, remedy } = misroutingOf({ kind: 'pods', packet, expected, routing: { ...routing, isMarkUnknown } })!
    return isMarkUnknown ? record.cannotFollow(cause, { remedy }) : record.stop(cause, { remedy })
  }
  if (hops.length === 0) {
    const missing = missingLease(stack, packet.destination)
    if (missing !== undefined) return record.stop(`${text}: no lease covers it`, missing)
    return record.stop(text, {
      remedy: `correct the route; check it with: ip route get ${queryWords(query).map(shellWord).join(' ')}`,
    })
  }
  if (hops.length > 1) record.mayStop(`${text}; only the first of these paths is followed`)
  else if (packet.direction !== 'input') record.pass(text)
  return hops[0]!
}

export function passFirewall(course: Course, stack: Stack, packet: DescribedPacket): null {
  const record = course.at(stack.name, 'firewall')
  const verdict = firewallVerdict(stack.ruleset, packet)
  const what = describePacket(packet)
  const remedy =
    'send a real packet, and watch the receiving node: flannelette trace if it has the userspace dataplane, else tcpdump'
  if (verdict.kind === 'unread') return record.mayStop(`cannot read the rules: ${verdict.why}`)
  if (verdict.kind === 'accepted') {
    const { source, rule } = verdict
    if (source.kind === 'kept') return rule && record.pass(`accepted by ${describeRule(rule)}`)
    const verb = source.kind === 'translated' ? 'gets' : 'may get'
    const text = `${what} ${verb} another source from ${describeRule(source.rule)}, and is not followed`
    return record.cannotFollow(text, { remedy })
  }
  const rule = describeRule(verdict.rule)
  if (verdict.kind === 'unknown') return record.mayStop(`cannot decide what ${rule} does to ${what}`, { remedy })
  if (verdict.kind === 'redirected') {
    return record.cannotFollow(`${what} is redirected by ${rule}`, { remedy: 'ask again with the new destination' })
  }
  return record.stop(`${what} is dropped by ${rule}`, firewallAdvice(stack, packet, verdict.rule))
}

/** Returns the packet, or its largest fragment. IPv6 routers never fragment (RFC 8200 §5). */
function fitMtu(course: Course, { stack, packet, inputDevice }: Position, link: LinkInfo, mtu: number): ImaginedPacket {
  if (packet.sizeBytes <= mtu) return packet
  const record = course.at(stack.name, 'size')
  const text = `${packet.sizeBytes} bytes exceed the MTU ${mtu} of ${mtu === link.mtu ? link.ifname : 'the route'}`
  const isSender = inputDevice === undefined
  if (packet.mayFragment && (packet.family === 'ipv4' || isSender)) {
    record.pass(`${text}: fragmented; the largest fragment is followed`)
    return { ...packet, sizeBytes: mtu - ((mtu - IP_HEADER_BYTES[packet.family]) % 8) }
  }
  const error = isSender ? 'EMSGSIZE' : 'an ICMP error with this MTU'
  const notes = [`the sender gets ${error}; TCP adapts its segments`]
  record.stop(text, { notes, remedy: `send ${packet.sizeBytes - mtu} bytes less` })
  return packet
}

/** Checks that a device passes packets. A TUN without its daemon has no carrier, which tunnel.ts explains. */
export function checkDevice(course: Course, stack: Stack, { ifname, flags, xdp, linkinfo }: LinkInfo): void {
  const record = course.at(stack.name, 'device')
  if (!flags.includes('UP')) record.stop(`${ifname} is down`, { remedy: `ip link set ${shellWord(ifname)} up` })
  if (!flags.includes('LOWER_UP') && linkinfo?.info_kind !== 'tun') {
    record.stop(`${ifname} has no carrier`, { remedy: 'bring up the other end of its link' })
  }
  if (xdp !== undefined) record.mayStop(`an XDP program on ${ifname} may drop the packet`)
  for (const { kind, options = {} } of stack.qdiscs.filter(({ dev }) => dev === ifname)) {
    const loses = Object.entries(options).some(
      ([key, value]) => /^(loss|corrupt)/.test(key) || (key === 'limit' && !value),
    )
    if (!loses && !['ingress', 'clsact', 'blackhole'].includes(kind)) continue
    const remedy = `read its counters: tc -s qdisc show dev ${shellWord(ifname)}`
    record.mayStop(`the ${kind} qdisc of ${ifname} may drop the packet`, { remedy })
  }
}

/** Checks that the destination takes a packet that has arrived. */
export async function checkReceiver(course: Course, { stack, packet }: Position): Promise<null> {
  const { protocol, family, destination, destinationPort: port } = packet
  const record = course.at(stack.name, 'deliver')
  if (packet.state === 'established') return record.pass('the reply arrives')
  if (protocol === 'icmp') {
    const path = family === 'ipv4' ? 'net/ipv4/icmp_echo_ignore_all' : 'net/ipv6/icmp/echo_ignore_all'
    if ((await sysctlOf(stack, path)) === 0) return record.pass('the kernel answers the echo request')
    return record.stop('the kernel ignores echo requests', { remedy: `sysctl -w ${shellWord(path)}=0` })
  }
  const listing = await run(['ss', '-Hln', `--${protocol}`, `sport = :${port}`], stack)
  const bound = listing.split('\n').flatMap((line) => line.split(/\s+/)[3] ?? [])
  const accepting =
    family === 'ipv4' ? ['*', '0.0.0.0', destination, `[::ffff:${destination}]`] : ['*', '[::]', `[${destination}]`]
  const socket = bound.find((one) => accepting.includes(one.replace(/(%.*)?:\d+$/, '')))
  if (socket !== undefined) return record.pass(`a socket listens on ${socket}`)
  return record.stop(`no socket listens on ${protocol.toUpperCase()} port ${port}`, {
    notes: bound.map((one) => `a socket listens on ${one} only`),
    remedy: `start the server, and let it listen on ${destination}`,
  })
}
