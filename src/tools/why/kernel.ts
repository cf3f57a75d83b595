// What the kernel of one stack does with a packet: route, firewall, NAT and MTU.
import { sh, step } from '../../base/remedy.ts'

import { pluralize } from '../../base/text.ts'
import { duplicateAddressFault } from '../../host/faults/devices.ts'
import type { HostFault } from '../../host/faults/fault.ts'
import { closedSettings, forwardingFault } from '../../host/faults/forwarding.ts'
import { sysctlRemedy } from '../../host/faults/settings.ts'
import { withSamplePort } from '../../host/firewall/verdict/sample-ports.ts'
import { firewallVerdict, verdictBeforeRouting } from '../../host/firewall/verdict/verdict.ts'
import type { LinkInfo } from '../../host/ip.ts'
import type { IpsecPolicy } from '../../host/ipsec-policies.ts'
import { linkNamed, linkWithAddress } from '../../host/links.ts'
import { effectiveSetting, settingValue } from '../../host/network-settings.ts'
import { covers } from '../../host/routes/policy-rules.ts'
import { describeDecision, type Hop, type PacketRoute, type RouteDecision } from '../../host/routes/route-lookup.ts'
import { portRouteFault } from '../node/faults/port-routes.ts'
import { passFirewall, recordVerdict, sourceChangeIn, withSourceKept } from './firewall.ts'
import { enterKernel, route } from './hops/forwarding.ts'
import { FIRST_TTL, withFieldsOf, withTtlChanged } from './hops/headers.ts'
import type { RouteRow } from './hops/hop.ts'
import { isInPodNetwork, missingLease, peerHolding, podNetworkOf } from './leases.ts'
import { changeSource, checkSameBridge, restoreSource, translateDestination } from './nat.ts'
import { forwarded, type ImaginedPacket, IP_HEADER_BYTES, replyTo } from './packet.ts'
import { arrivalFault, routeOnHost } from './passage.ts'
import type { PacketPath } from './path.ts'
import { podWith } from './pods.ts'
import { checkDetour, checkFlanneld, checkPeerPath, checkPodRoute, routingFault, takesWholeNetwork } from './routing.ts'
import { deviceIn, routeRow } from './rows.ts'
import { checkOtherPorts, checkUntranslated } from './services.ts'
import { checkNames } from './shared-names.ts'
import { enterStack, leaveStack } from './sighting.ts'
import type { Departure, Position, Stack } from './stack.ts'

/** Returns a position for a packet that the stack accepts for itself, `null` if the path has ended. */
export async function passKernel(path: PacketPath, arrival: Position): Promise<Departure | Position | null> {
  const { stack, inputDevice } = arrival
  const { hopList } = path
  if (inputDevice !== undefined && !arrival.packet.isOuter) enterStack(path, stack, inputDevice)
  enterKernel(hopList, stack.pathNode)
  checkNames(path, arrival)
  const routing = await lookUp(path, arrival)
  const { translated, query, hops, isLocal, verdict, routed } = routing
  const { packet, nat } = translated
  const { direction } = routed
  path.lastFiltered = routed
  const row = routing.entry && !isLocal ? rowIn(arrival, routeRow(routing.entry, packet.family)) : undefined
  enterKernel(hopList, stack.pathNode, row)
  hopList.headers = withFieldsOf(hopList.headers, packet)
  // A redirection precedes routing, so the route of the original address decides nothing, unless the sender has none.
  const isSent = direction !== 'output' || hops.length > 0
  if (verdict.kind === 'redirected' && isSent) return recordVerdict(path, stack, routed, verdict)
  if (!isOrdinaryRoute(stack, routing, isLocal)) {
    const { cause, remedy } = routingFault(stack, packet.destination, routing, query)
    return path.at(stack.name, 'route').cannotFollow(`${cause}; the packet is not followed`, { remedy })
  }
  if (direction === 'forward') checkForwarding(path, arrival)
  if (!isLocal) checkPodRoute(path, stack, packet.destination, routing)
  const keepsDestination =
    packet.state === 'new' && !packet.isOuter && path.translations.length === 0 && nat.original === undefined
  if (!isLocal && keepsDestination) {
    if (verdict.kind === 'dropped') checkOtherPorts(path, stack, routed)
    else checkUntranslated(path, stack, routed, routing)
  }
  if (!isLocal) await checkPeerPath(path, stack, packet.destination)
  checkFlanneld(path, stack, packet.destination, ['device', 'route'])
  path.astrayAt(stack.name, 'route', 'unroutable').fault('drop', routing.entry && portRouteFault(stack, routing.entry))
  const hop = checkRoute(path, stack, routing)
  if (hop === null) return null
  checkDetour(path, stack, packet.destination, routing)
  const link = linkNamed(stack, hop.device)!
  const metrics = isLocal ? undefined : (await stack.kernel.routeDetails(query))?.metrics?.[0]
  const hopsAtStart = direction === 'output' ? setFirstTtl(path, { stack, packet }, link, metrics?.hoplimit) : 0
  if (row !== undefined) passRoute(path, { ...arrival, packet }, row, link)
  if (routing.entry?.via !== undefined) path.divert(`the route "${routing.route}" has a gateway of the other family`)
  checkIpsec(path, stack, packet, direction)
  if (!isLocal) checkLease(path, stack, packet.destination, link, routing)
  // br_netfilter may send a translated frame through the bridge's own device first, and show it to the firewall afterwards.
  if (link.ifname === inputDevice && nat.original !== undefined && link.linkinfo?.info_kind === 'bridge') {
    leaveStack(path, { stack, packet, link, nextHop: packet.destination }, false)
  }
  const change = packet.isOuter ? null : sourceChangeIn(verdict)
  const isStateless = Boolean(translated.isStateless || change?.to?.isStateless)
  recordVerdict(path, stack, routed, change === null ? verdict : withSourceKept(verdict))
  if (isLocal) {
    if (direction === 'output') {
      enterStack(path, stack, 'lo')
      passFirewall(path, stack, { ...packet, direction: 'input', inputDevice: 'lo' })
    }
    const restored = restoreSource(path, stack, translated)
    const toSocket = { stack, packet: restored, link, nextHop: packet.destination }
    const received = await changeSource(path, toSocket, change?.to ? change : null)
    return received && conclude(path, arrival, { ...arrival, packet: received }, isStateless)
  }
  const fitted = fitMtu(path, { ...arrival, packet }, link, metrics?.mtu ?? link.mtu)
  const counted = direction === 'forward' ? forwarded(fitted) : { ...fitted, hops: hopsAtStart }
  const leaving = restoreSource(path, stack, { nat, packet: counted })
  const departure = { stack, packet: leaving, link, nextHop: hop.gateway ?? packet.destination, route: routing }
  const sent = await changeSource(path, departure, change)
  if (sent === null) return null
  const isTurnedBack = packet.state === 'new' && nat.original !== undefined && link.ifname === inputDevice
  if (isTurnedBack && link.linkinfo?.info_kind === 'bridge') {
    checkSameBridge(path, arrival, { ...departure, packet: sent })
  }
  return conclude(path, arrival, { ...departure, packet: sent }, isStateless)
}

/** Returns the route of a packet behind destination NAT, and the verdict of the firewall on that path. */
async function lookUp(path: PacketPath, arrival: Position) {
  const { stack, inputDevice, boundDevice } = arrival
  const reverse = inputDevice === undefined ? null : await routeBack(stack, arrival.packet)
  const hasReversePath = reverse?.hops.some(({ device }) => device === inputDevice)
  const translated = await translateDestination(path, arrival, hasReversePath)
  const { packet, nat } = translated
  const isLocal = linkWithAddress(stack, packet.destination) !== undefined
  const direction = inputDevice === undefined ? 'output' : isLocal ? 'input' : 'forward'
  const described = { ...packet, ...nat, direction, inputDevice, hasReversePath } as const
  const source = inputDevice === undefined ? undefined : verdictBeforeRouting(stack.ruleset, described).source
  const { packet: onRoute, routing } = await routeOnHost(stack, described, { reverse, source, boundDevice })
  const routed = packet.sourcePorts ? withSamplePort(stack.ruleset, onRoute, packet.sourcePorts) : onRoute
  return { ...routing, translated, isLocal, routed, verdict: firewallVerdict(stack.ruleset, routed) }
}

/**
 * False for a `local` or broadcast route to an address that no device has, and for a route that leads away from an address
 * of the stack.
 */
function isOrdinaryRoute(stack: Stack, { entry, hops: [hop] }: RouteDecision, isLocal: boolean): boolean {
  if (hop === undefined) return true
  const leavesStack =
    (entry?.type ?? 'unicast') === 'unicast' && !linkNamed(stack, hop.device)?.flags.includes('LOOPBACK')
  return leavesStack !== isLocal
}

/** Gives a packet of the stack the TTL of its route, or else that of the stack. Returns by how much it is below the usual one. */
function setFirstTtl(
  path: PacketPath,
  { stack, packet }: Position,
  link: LinkInfo,
  hopLimit: number | undefined,
): number {
  // A recording has its TTL, IP in IP copies the inner one, and the raw driver writes the outer header itself.
  const isGiven = packet.isOuter ? packet.protocol === 'ipip' || stack.view?.status?.driver === 'raw' : path.isReal
  if (isGiven) return 0
  const setting = packet.family === 'ipv4' ? 'net/ipv4/ip_default_ttl' : `net/ipv6/conf/${link.ifname}/hop_limit`
  const ttl = hopLimit || settingValue(stack, setting) || FIRST_TTL
  if (ttl === 1 && !hopLimit && peerHolding(stack, packet.destination) !== undefined) {
    const text = `${setting} is 1, so the peer does not forward the packet to its pods`
    path.astrayAt(stack.name, 'route').suspect(text, { remedy: sysctlRemedy(stack, `${setting}=${FIRST_TTL}`) })
  }
  path.hopList.headers = withTtlChanged(path.hopList.headers, ttl - FIRST_TTL)
  return FIRST_TTL - ttl
}

/** A forwarded packet meets the policies for output too. */
function checkIpsec(path: PacketPath, stack: Stack, packet: ImaginedPacket, direction: IpsecPolicy['direction']): void {
  const directions = direction === 'forward' ? ['forward', 'output'] : [direction]
  const policy = stack.ipsecPolicies.find(
    ({ source, destination, direction: ofPolicy }) =>
      directions.includes(ofPolicy) && covers(source, packet.source) && covers(destination, packet.destination),
  )
  if (policy === undefined) return
  const text = `an IPsec policy from ${policy.source} to ${policy.destination} may encrypt or drop the packet`
  path.at(stack.name, 'route').mayDivert(text, { remedy: step('Check the IPsec policies.', sh`ip xfrm policy list`) })
}

/** The lab keeps the tables of a cloud in tables of its router's kernel. */
function rowIn({ stack: { cloudTables }, inputDevice = '' }: Position, row: RouteRow): RouteRow {
  const { table, ...rest } = row
  if (!cloudTables || table === undefined) return row
  return { ...rest, holder: 'cloud', ...(cloudTables > 1 && { fromLink: inputDevice }) }
}

function passRoute(path: PacketPath, { stack, packet, inputDevice }: Position, row: RouteRow, link: LinkInfo): void {
  const isToPeer = peerHolding(stack, packet.destination) !== undefined && !row.subnet.endsWith('/0')
  const routing = { row, device: deviceIn(stack, link), isForwarded: inputDevice !== undefined, isToPeer }
  if (routing.isForwarded && path.hopList.ttl === 1) {
    const remedy =
      'Raise the TTL on the sender. It comes from the sysctl net.ipv4.ip_default_ttl (hop_limit for IPv6), or from the hoplimit of the route.'
    path.at(stack.name, 'route', 'ttl').drop(`the TTL of the packet from ${packet.source} runs out`, { remedy })
  }
  route(path.hopList, stack.pathNode, routing)
}

/** Returns `next` unless the path has ended, and remembers a translation of the request for its reply. */
function conclude<Next extends Position>(
  path: PacketPath,
  arrival: Position,
  next: Next,
  isStateless: boolean,
): Next | null {
  const { stack, packet: before } = arrival
  const after = next.packet
  const isChanged = (['source', 'destination', 'destinationPort'] as const).some((key) => before[key] !== after[key])
  if (isChanged && before.state === 'new') path.translations.push({ where: stack.name, before, after, isStateless })
  path.hopList.headers = withFieldsOf(path.hopList.headers, after)
  return path.hasEnded ? null : next
}

function checkLease(path: PacketPath, stack: Stack, address: string, link: LinkInfo, decision: RouteDecision): void {
  const missing = missingLease(stack, address)
  // Another program may route a part of the pod network that has no lease.
  const isRouted = isInPodNetwork(stack, decision.entry?.dst.split('/')[0] ?? '')
  if (missing === undefined || takesWholeNetwork(link) || isRouted) return
  path.astrayAt(stack.name, 'lease').warn(`no lease covers ${address}`, missing)
}

/** Returns the route from this stack to the source of a packet. */
export async function routeBack(stack: Stack, packet: ImaginedPacket): Promise<RouteDecision> {
  const source = linkWithAddress(stack, packet.destination) && packet.destination
  const forwarded = source === undefined ? await routeOfForwardedReply(stack, packet) : undefined
  return forwarded ?? stack.kernel.route({ packet: { ...replyTo(packet), source, direction: 'output' } })
}

/**
 * Returns the route that a policy rule chooses for the reply by its source or input device; `undefined` if there is none.
 * The kernel looks up a source of another host only together with the device on which the packet arrives.
 */
async function routeOfForwardedReply(stack: Stack, packet: ImaginedPacket): Promise<RouteDecision | undefined> {
  const rules = stack.rules.filter(({ family }) => family === packet.family)
  if (rules.every(({ src, iif }) => src === 'all' && iif === undefined)) return undefined
  const [onward] = (await stack.kernel.route({ packet: { ...packet, source: undefined, direction: 'output' } })).hops
  if (onward === undefined) return undefined
  const back = await stack.kernel.route({
    packet: { ...replyTo(packet), direction: 'forward', inputDevice: onward.device },
  })
  return back.hops.length > 0 ? back : undefined
}

/** `ip route get` ignores this setting for IPv6. */
function checkForwarding(path: PacketPath, { stack, packet, inputDevice }: Position): void {
  const ingress = { fromPeers: [], bridges: [inputDevice!] }
  const [closed] = closedSettings(packet.family, ingress, (setting) => stack.settings.get(setting)) ?? []
  path.at(stack.name, 'route', 'not-forwarding').fault('drop', closed && forwardingFault(stack, packet.family, closed))
}

function checkRoute(path: PacketPath, stack: Stack, routing: PacketRoute): Hop | null {
  const { query, hops, route, rule } = routing
  const { packet } = query
  const text = `${packet.destination} ${describeDecision(routing)}`
  const isMarkUnknown = query.mark === undefined
  const hasFilter =
    packet.family === 'ipv4' && effectiveSetting(stack, 'ipv4', packet.inputDevice ?? 'all', 'rp_filter') !== 0
  const isFiltered = hasFilter && packet.hasReversePath === false && route === null && rule === null
  const record = path.at(stack.name, 'route', isFiltered ? 'reverse-path' : 'unroutable')
  // rp_filter is right to drop the packet of a pod if the route back to that pod is wrong.
  if (hops.length === 0 && isFiltered && !stack.isInLab && podWith(stack, packet.source!) !== undefined) {
    const fault = routingFault(stack, packet.source!, routing.reverse!)
    return path.at(stack.name, 'route', 'unroutable').fault('drop', fault)
  }
  if (isMarkUnknown || (hops.length === 0 && isFiltered)) {
    const { cause, remedy } = arrivalFault(routing, 'a pod', podNetworkOf(stack, packet.source ?? ''))!
    return isMarkUnknown ? record.cannotFollow(cause, { remedy }) : record.drop(cause, { remedy })
  }
  if (hops.length === 0) {
    const missing = missingLease(stack, packet.destination)
    if (missing !== undefined) return record.drop(`${text}: no lease covers it`, missing)
    const fault = refusedSourceFault(stack, routing) ?? routingFault(stack, packet.destination, routing, query)
    return record.fault('drop', fault)
  }
  if (hops.length > 1) record.mayDivert(`${text}; only the first of these paths is followed`)
  else if (packet.direction !== 'input') record.pass(text)
  return hops[0]!
}

/** The kernel refuses an arriving packet whose source is an address of this host. */
function refusedSourceFault(stack: Stack, { query, route, rule }: PacketRoute): HostFault | null {
  const { source = '', direction } = query.packet
  const holder = linkWithAddress(stack, source)
  if (route !== null || rule !== null || holder === undefined || direction === 'output') return null
  return duplicateAddressFault(source, isInPodNetwork(stack, source) ? 'a pod' : 'a peer', holder.ifname)
}

/** Returns the packet, or its largest fragment. IPv6 routers never fragment (RFC 8200 §5). */
function fitMtu(path: PacketPath, position: Position, link: LinkInfo, mtu: number): ImaginedPacket {
  const { stack, packet, inputDevice } = position
  if (packet.sizeBytes <= mtu) return packet
  const record = path.at(stack.name, 'size', 'mtu')
  const text = `${packet.sizeBytes} bytes exceed the MTU ${mtu} of ${mtu === link.mtu ? link.ifname : 'the route'}`
  const isSender = inputDevice === undefined
  if (packet.mayFragment && (packet.family === 'ipv4' || isSender)) {
    record.pass(`${text}: fragmented; the largest fragment is followed`)
    return { ...packet, sizeBytes: mtu - ((mtu - IP_HEADER_BYTES[packet.family]) % 8) }
  }
  const error = isSender ? 'EMSGSIZE' : 'an ICMP error with this MTU'
  if (path.sighting !== undefined && packet.protocol === 'tcp') {
    const remedy = `TCP has not adapted its segments, so let the ICMP errors of ${stack.name} through to ${packet.source}.`
    record.drop(text, { remedy })
  } else {
    const notes = [`the sender gets ${error}; TCP adapts its segments`]
    record.drop(text, { notes, remedy: `Make the packet ${pluralize(packet.sizeBytes - mtu, 'byte')} smaller.` })
  }
  return packet
}
