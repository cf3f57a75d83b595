// One real node: its pods, the underlay and its peers cannot be read, but the node may have evidence against them.

import { formatAddress } from '../../../dataplane/index.ts'
import { usageError } from '../../base/errors.ts'
import { familyOf } from '../../base/ip-family.ts'
import { sh, step, steps } from '../../base/remedy.ts'
import { withNetworkSet } from '../../config/network-set-remedy.ts'
import { DEFAULT_BRIDGE } from '../../config/subnet-addresses.ts'
import {
  arpIgnoredFault,
  arpOffFault,
  isUnanswered,
  staticMacOf,
  staticNeighbourFault,
  wrongNeighbourFault,
} from '../../host/faults/neighbours.ts'
import type { RuleMatch } from '../../host/firewall/verdict/rule-terms.ts'
import { describeRule } from '../../host/firewall/verdict/ruleset.ts'
import { bridgeVerdict, firewallVerdict } from '../../host/firewall/verdict/verdict.ts'
import { filtersBridged } from '../../host/flows.ts'
import { foreignRangeRemedy } from '../../host/foreign-bridges.ts'
import type { LinkInfo } from '../../host/ip.ts'
import { linkAround, linkNamed, linkWithAddress, neighbourEntry } from '../../host/links.ts'
import { isBridge } from '../../host/pod-bridge.ts'
import { covers } from '../../host/routes/policy-rules.ts'
import { hasPublicAddress } from '../../model/status/lease-status.ts'
import { addressAndName, nameOfNode } from '../../model/status/node-names.ts'
import { isSilent } from '../../model/status/peer-watch.ts'
import { absentPeerFault } from '../node/faults/peers.ts'
import { absentPodFault, addressTwiceFault } from '../node/faults/pod-addresses.ts'
import type { PeerView } from '../node/node-view.ts'
import { leaseSubnets } from '../node/path.ts'
import { checkDevice, receiveOn } from './devices.ts'
import { recordVerdict } from './firewall.ts'
import { askNeighbour, crossUnderlay, enterKernel, send, switchFrame } from './hops/forwarding.ts'
import { ethernetHeader } from './hops/headers.ts'
import { passKernel, routeBack } from './kernel.ts'
import { bridgeFaultFor, isInOwnSubnet, missingLease, peerHolding, peerWithAddress } from './leases.ts'
import { replyTranslation, restoreBridged } from './nat.ts'
import { forwarded, type ImaginedPacket } from './packet.ts'
import { advice, type Details, type PacketPath } from './path.ts'
import { checkIsolation, checkPodAddress, checkPodExists, checkPodGateway, passPodPort, podWith } from './pods.ts'
import { checkFlanneld, checkPeerPath, checkPodRoute, routingFault } from './routing.ts'
import { deviceIn, neighbourRow } from './rows.ts'
import { isPodOrNode } from './services.ts'
import { enterPort, enterStack, leaveStack } from './sighting.ts'
import { type Departure, isDeparture, type Position, type Stack } from './stack.ts'
import { isOverlayDevice, sentByPeer, withExit } from './tunnel.ts'
import type { Scope } from './walk.ts'
import { encryptedByPeer, findsPeerByKey } from './wireguard.ts'

export function nodeScope(stack: Stack): Scope {
  return {
    async host(name) {
      if (name === stack.pathNode.name) return stack
      throw usageError(`the packet was not recorded on ${stack.pathNode.name}`, 'Choose a newer packet.')
    },
    start: (path, packet) => arrive(path, stack, packet),
    cross: leave,
  }
}

/** Unless its device is given, a packet is taken to arrive on the device that leads to its source. */
async function arrive(
  path: PacketPath,
  stack: Stack,
  packet: ImaginedPacket,
  isOuter = false,
): Promise<Position | null> {
  const { source } = packet
  for (const end of [source, packet.destination]) checkPodAddress(path, stack, end)
  const given = isOuter ? undefined : givenLink(stack, path.inputDevice)
  if (given === undefined && linkWithAddress(stack, source) !== undefined) return { stack, packet }
  const { hopList } = path
  enterKernel(hopList, stack.pathNode)
  if (given !== undefined && !(await needsOuterPacket(path, stack, packet, given))) {
    return receiveFrom(path, { stack, packet, link: given, nextHop: source }, '')
  }
  // The frame of a known pod arrives on its bridge, wherever the routes of the node lead its address.
  const bridge = linkNamed(stack, podWith(stack, source)?.port.master)
  const hasGateway = bridgeFaultFor(stack, source) === undefined
  if (bridge?.flags.includes('UP') && (hasGateway || commonBridge(stack, packet) !== undefined)) {
    return receiveFrom(path, { stack, packet, link: bridge, nextHop: source })
  }
  const behind = (isOuter ? undefined : vtepOfSender(stack, packet)) ?? source
  await checkPeerPath(path, stack, behind)
  checkFlanneld(path, stack, behind)
  const back = await routeBack(stack, { ...packet, source: behind })
  checkPodRoute(path, stack, source, back)
  const [hop] = back.hops
  if (hop === undefined) {
    const { cause, ...ofFault } = routingFault(stack, behind, back)
    const details = { ...ofFault, ...missingLease(stack, source), affects: 'reply' } as const
    return path.at(stack.name, 'route', 'unroutable').drop(cause, details)
  }
  const link = linkNamed(stack, hop.device)!
  if (isOuter || !isOverlayDevice(stack, link)) {
    return receiveFrom(path, { stack, packet, link, nextHop: hop.gateway ?? source })
  }
  // Any source but the peer's own address is taken to be a pod, whose node has forwarded the packet.
  const inner = behind === source ? forwarded(packet) : packet
  if (behind === source) hopList.countHop()
  const from = { stack, packet: inner, link, nextHop: hop.gateway ?? behind, route: back }
  const sent = findsPeerByKey(from)
    ? await encryptedByPeer(path, from, behind)
    : withExit(sentByPeer(path, from, behind))
  const outer = sent && (await arrive(path, stack, sent.outer, true))
  if (sent === null || outer === null) return null
  const passed = await passKernel(path, outer)
  if (passed !== null && !isDeparture(passed)) return sent.leave(path, stack)
  return path.at(stack.name, 'route').drop(`no interface has the underlay address ${sent.outer.destination}`)
}

/** The kernel routes what arrives on a port as a packet of its bridge or bond. The packets on `lo` are the node's own. */
function givenLink(stack: Stack, device: string | undefined): LinkInfo | undefined {
  const link = linkNamed(stack, device)
  if (link?.flags.includes('LOOPBACK')) return undefined
  return link?.linkinfo?.info_slave_kind === 'vrf' ? link : (linkNamed(stack, link?.master) ?? link)
}

/** Returns whether the packet has yet to come out of the tunnel from the peer that has its source. */
async function needsOuterPacket(path: PacketPath, stack: Stack, packet: ImaginedPacket, link: LinkInfo) {
  if (path.isBeforeSighting || !isOverlayDevice(stack, link)) return false
  const behind = vtepOfSender(stack, packet) ?? packet.source
  return (await routeBack(stack, { ...packet, source: behind })).hops[0]?.device === link.ifname
}

/** Lets a device receive a frame whose sender cannot be read. `from.nextHop` leads back to that sender. */
async function receiveFrom(path: PacketPath, from: Departure, label = 'assumed: '): Promise<Position | null> {
  const { stack, packet, link } = from
  const { hopList } = path
  const sender = aboutPeer('from', peerAt(stack, packet.source))
  const text = `${label}the packet from ${packet.source} arrives on ${link.ifname}${sender.note}`
  path.at(stack.name, 'arrive').outOfSight(text, sender.details)
  enterPort(path, stack, link.ifname)
  passPodPort(path, stack, packet, 'source')
  // A capture sees a frame before the filters of its device do.
  enterStack(path, stack, link.ifname)
  checkDevice(path, stack, link)
  const device = deviceIn(stack, link)
  await checkPodGateway(path, stack, packet)
  const isFromPod = device.role === 'bridge'
  const isToPod =
    device.addresses.some((own) => covers(own, packet.destination)) &&
    linkWithAddress(stack, packet.destination) === undefined
  const macOf = (nextHop: string) => neighbourRow({ ...from, nextHop })?.mac ?? null
  // On the underlay, a frame may come from another router than the one that leads back.
  const source = isFromPod ? macOf(from.nextHop) : null
  const isSwitched = (isFromPod && isToPod) || commonBridge(stack, packet) !== undefined

  if (device.mac !== null)
    hopList.link = ethernetHeader('link', source, isSwitched ? macOf(packet.destination) : device.mac)
  if (peerHolding(stack, packet.source) !== undefined) hopList.countHop()
  return isSwitched ? switchBetweenPods(path, from) : receiveOn(path, stack, link, packet)
}

/**
 * Returns the VTEP address of the peer that sends from its public address to a pod of this node: its route to the pod leads
 * into the tunnel, although this node reaches that address without one.
 */
function vtepOfSender(stack: Stack, { family, source, destination }: ImaginedPacket): string | undefined {
  const peer = peerWithAddress(stack, source)
  if (peer === undefined || !isInOwnSubnet(stack, destination)) return undefined
  const subnet = leaseSubnets(peer).find(({ address }) => familyOf(address) === family)
  return subnet && formatAddress(subnet.address)
}

/** Returns the peer with this address of a pod or of its host. */
function peerAt(stack: Stack, address: string): PeerView | undefined {
  return peerHolding(stack, address) ?? peerWithAddress(stack, address)
}

/** `note` is ` (to the node db1)`, or empty without a name. */
function aboutPeer(preposition: 'from' | 'to', peer: PeerView | undefined): { note: string; details: Details } {
  const name = peer && nameOfNode(peer)
  const details = peer === undefined ? {} : { peer: name ?? peer.publicIp }
  return { note: name === undefined ? '' : ` (${preposition} the node ${name})`, details }
}

/** A network may route the addresses of pods, so this is no fault by itself. */
function checkMasqueraded(path: PacketPath, { stack, packet }: Departure): void {
  const { source, destination, state } = packet
  if (state !== 'new' || !isInOwnSubnet(stack, source) || isPodOrNode(stack, destination)) return
  const text = `no rule masquerades ${source}, so ${destination} needs a route back to the pods`
  const chains = stack.ruleset.chains.filter(({ type, hook }) => type === 'nat' && hook === 'postrouting')
  const verdict = path.lastFiltered && firewallVerdict({ ...stack.ruleset, chains }, path.lastFiltered)
  const remedy =
    verdict?.kind === 'accepted' && verdict.rule?.position != null
      ? `If ${destination} has no such route, narrow or delete the rule that exempts this traffic from NAT: ${describeRule(verdict.rule)}`
      : steps(
          `If ${destination} has no such route, start the daemon with --ip-masq.`,
          step('If --ip-masq is already set, check this node.', sh`flannelette doctor`),
        )
  path.astrayAt(stack.name, 'nat').suspect(text, { remedy })
}

async function leave(path: PacketPath, departure: Departure): Promise<null> {
  const { stack, packet, link, nextHop } = departure
  const { destination } = packet
  const record = path.at(stack.name, 'leave')
  askNeighbour(path.hopList, stack.pathNode, deviceIn(stack, link))
  passPodPort(path, stack, { ...packet, destination: nextHop }, 'destination')
  checkPodExists(path, departure)
  checkNextHop(path, departure)
  const holder = peerHolding(stack, destination)
  const isOnUnderlay = link.ifname === stack.view?.status?.node?.underlayInterface
  const isInCloud = isOnUnderlay && stack.view?.status?.dataplane === 'cloud'
  const isMisrouted = !isInCloud && holder !== undefined && !isDirectWay(departure, holder)
  if (!isMisrouted) checkNextHopAnswers(path, departure)
  const row = neighbourRow(departure)
  send(path.hopList, stack.pathNode, deviceIn(stack, link), { nextHop, mac: row?.mac ?? null, row })
  if (isOnUnderlay) crossUnderlay(path.hopList, '', nextHop)
  if (isInCloud) {
    checkCloudRoutes(path, departure, holder)
  } else if (isMisrouted) {
    recordMisrouting(path, departure, holder)
  }
  checkMasqueraded(path, departure)
  const peer = peerAt(stack, destination)
  if (peer !== undefined && isSilent(peer)) {
    const remedy = step('Test the path to the peer.', sh`flannelette ping ${peer.publicIp}`)
    record.mayDrop(`the peer ${addressAndName(peer)} has the state ${peer.state}`, { remedy, isSymptom: true })
  }
  // Peers accept this node's packets by its lease.
  const conditions = peer === undefined ? [] : (stack.view?.status?.conditions ?? [])
  for (const { code, message, remedy } of conditions.filter(({ about }) => about === 'lease' || about === 'store')) {
    if (code === 'store-went-back') continue // the node has written its lease again
    path.at(stack.name, 'lease').mayDrop(message, { isSymptom: true, ...advice(remedy) })
  }
  const { note, details } = aboutPeer('to', peer)
  return record.outOfSight(`${packet.sizeBytes} bytes leave by ${link.ifname} for ${nextHop}${note}`, details)
}

/** Returns whether the packet goes to its peer's host, and that host accepts it without a tunnel. */
function isDirectWay({ stack, nextHop }: Departure, holder: PeerView): boolean {
  const { status } = stack.view!
  const isTunnelled = holder.ways?.every(({ way }) => way === 'tunnel') ?? status?.node?.device !== ''
  // flanneld has no access rules, so its nodes accept such a packet.
  return hasPublicAddress(holder, nextHop) && (!isTunnelled || Boolean(stack.view!.flanneld))
}

/** Records a route that leads the packets for a pod of `holder` neither into the tunnel nor to that peer. */
function recordMisrouting(path: PacketPath, departure: Departure, holder: PeerView): void {
  const { stack, packet, link, nextHop } = departure
  const { destination } = packet
  const { ifname } = link
  const { cause, remedy } = routingFault(stack, destination, departure.route!)
  const way = nextHop === destination ? `by ${ifname}` : `for ${nextHop}`
  const text = `${destination} belongs to ${addressAndName(holder)}, but leaves ${way} without a tunnel: ${cause}`
  const overlaps = isBridge(link) && ifname !== DEFAULT_BRIDGE && linkAround(stack, destination) === link
  const otherRange =
    foreignRangeRemedy(ifname) ??
    `Give ${ifname} an address range outside the pod network, or delete ${ifname} if it is not used.`
  const details = { remedy: overlaps ? otherRange : remedy }
  // Without a MAC for the next hop, the packet is lost before a capture can see it leave.
  const onNode = path.at(stack.name, 'leave', 'no-neighbour')
  if (isBridge(link) && absentPodFault(stack, nextHop) !== null) onNode.drop(text, details)
  else if (isNextHopSilent(departure)) onNode.mayDrop(text, details)
  else path.astrayAt(stack.name, 'leave').mayDrop(text, details)
}

/** The hooks for IP to which br_netfilter shows a switched frame. */
const BRIDGED_HOOKS = ['prerouting', 'forward', 'postrouting']

function commonBridge(stack: Stack, { source, destination }: ImaginedPacket): LinkInfo | undefined {
  const bridge = podWith(stack, source)?.port.master
  return bridge === podWith(stack, destination)?.port.master ? linkNamed(stack, bridge) : undefined
}

/**
 * Follows a frame between two pods on one bridge, which needs no route, no address of the bridge and no forwarding.
 * Returns a position if NAT may change the packet, which is then followed like a routed one.
 */
function switchBetweenPods(path: PacketPath, { stack, packet, link }: Departure): Position | null {
  const { ruleset } = stack
  switchFrame(path.hopList, stack.pathNode.host, link.ifname)
  path.hopList.leaveSight()
  checkIsolation(path, stack, packet)
  checkArpRules(path, stack, packet)
  const frame = { ...packet, direction: 'forward' } as const
  recordVerdict(path, stack, frame, bridgeVerdict(ruleset, frame))
  if (filtersBridged(stack, link.ifname, packet.family)) {
    const chains = ruleset.chains.filter(({ hook }) => BRIDGED_HOOKS.includes(hook))
    const nat = replyTranslation(path, stack, packet)
    const bridged = { ...frame, ...nat, inputDevice: link.ifname, outputDevice: link.ifname, hasReversePath: true }
    const verdict = firewallVerdict({ ...ruleset, chains }, bridged)
    const isUnchanged = verdict.kind === 'dropped' || (verdict.kind === 'accepted' && verdict.source.kind === 'kept')
    if (!isUnchanged || nat.original !== undefined) return receiveOn(path, stack, link, packet)
    path.lastFiltered = bridged
    recordVerdict(path, stack, bridged, verdict)
  }
  restoreBridged(path, stack, link, packet)
  const toPod = { stack, packet, link, nextHop: packet.destination }
  leaveStack(path, toPod, false)
  passPodPort(path, stack, packet, 'destination')
  checkPodExists(path, toPod)
  return path.at(stack.name, 'leave').outOfSight(`${link.ifname} switches the frame to ${packet.destination}`)
}

/** With `aws-vpc` or `gce`; only the daemon reads the cloud. `holder` is the peer whose subnet has the destination. */
export function checkCloudRoutes(path: PacketPath, { stack, packet }: Departure, holder: PeerView | undefined): void {
  const record = path.at(stack.name, 'cloud')
  if (holder !== undefined && packet.family === 'ipv6') {
    const remedy = withNetworkSet(
      'Add the IPv6 routes to the cloud by hand, or set Backend.Type to "vxlan".',
      'Backend.Type=vxlan',
    )
    record.mayDrop('the daemons write no IPv6 routes into the cloud', { remedy })
    return
  }
  const pending = holder?.ways?.find(({ way }) => way === 'none')
  if (pending !== undefined) record.mayDrop(`${pending.subnet} is pending: ${pending.why}`, advice(pending.remedy))
  // The cloud checks the source of such a packet, and routes its reply by this node's route.
  if (!isInOwnSubnet(stack, packet.source)) return
  for (const { about, severity, message, remedy } of stack.view?.status?.conditions ?? []) {
    if (about === 'cloud' && severity === 'not-ready') record.mayDrop(message, advice(remedy))
  }
}

/** Checks that the node and its next hop can learn each other's MAC. Entries that they have may still work for a while. */
function checkNextHop(path: PacketPath, { stack, packet, link, nextHop }: Departure): void {
  const { ifname: device, flags } = link
  if (!flags.includes('BROADCAST')) return
  const record = path.at(stack.name, 'neighbour', 'wrong-mac')
  const podMac = podWith(stack, nextHop)?.podLink?.address
  // Some underlays work without ARP, but the bridge of pods does not.
  const doubt = podMac === undefined ? 'suspect' : 'mayDrop'
  const arpOff = arpOffFault(link)
  record.fault(doubt, arpOff)
  if (arpOff !== null) return
  if (packet.family === 'ipv4') record.fault(doubt, arpIgnoredFault(stack, device))
  checkArpRules(path, stack, packet)
  // The entry may be that of either pod.
  if (addressTwiceFault(stack, nextHop) !== null) return
  // The kernel corrects a dynamic entry after some lost packets.
  const isStatic = staticMacOf(stack, device, nextHop) !== undefined
  if (podMac === undefined) record.fault('suspect', staticNeighbourFault(stack, device, nextHop))
  else record.fault(isStatic ? 'drop' : 'mayDrop', wrongNeighbourFault(stack, device, nextHop, podMac))
}

function isNextHopSilent({ stack, link, nextHop }: Departure): boolean {
  return isUnanswered(neighbourEntry(stack, link.ifname, nextHop))
}

/** A client whose request was captured exists, so its silence puts the route to it in doubt. */
function checkNextHopAnswers(path: PacketPath, departure: Departure): void {
  if (!isNextHopSilent(departure)) return
  const { stack, packet, link, nextHop, route } = departure
  // The entry may be older than the pod that has the address now.
  if (path.sighting === undefined && podWith(stack, nextHop) !== undefined) return
  const request = packet.family === 'ipv4' ? 'ARP request' : 'solicitation'
  const silence = `did not answer the last ${request} on ${link.ifname}`
  const record = path.at(stack.name, 'neighbour')
  const peer = peerWithAddress(stack, nextHop)
  if (peer !== undefined) {
    const { cause, remedy } = absentPeerFault(addressAndName(peer), nextHop)
    record.mayDrop(cause, { remedy, cause: 'no-neighbour' })
    return
  }
  const isSeenClient = path.sighting?.leg === 'reply' && nextHop === packet.destination
  if (!isSeenClient || route === undefined || isInOwnSubnet(stack, nextHop)) {
    const remedy = `Check that a pod or host has the address ${nextHop} and is up.`
    record.mayDrop(`${nextHop} ${silence}`, { remedy, isSymptom: true })
    return
  }
  record.mayDrop(`${nextHop} has sent the request, but ${silence}: ${routingFault(stack, nextHop, route).cause}`, {
    remedy: steps(
      `If ${nextHop} belongs to another network, correct that route, or give ${link.ifname} a different address range.`,
      `If ${nextHop} belongs on ${link.ifname}, check that it gets and answers ${request}s.`,
    ),
    isSymptom: true,
  })
}

/** The verdict of a firewall is known for IP packets only, so this names the first rule that drops any ARP. */
function checkArpRules(path: PacketPath, stack: Stack, { family }: ImaginedPacket): void {
  if (family !== 'ipv4') return
  for (const { name, rules, policy } of stack.ruleset.chains) {
    const isOfArp = name.table.startsWith('arp ')
    const names = rules.map((rule) => rule.name)
    if (policy === 'drop') names.push({ ...name, position: null, text: 'policy drop', actions: ['drop'] })
    const rule = names.find(
      ({ actions, matches }) => actions?.includes('drop') && (isOfArp || matches?.some(selectsArp)),
    )
    if (rule === undefined) continue
    const remedy = 'Change that rule so that it lets ARP from pods and nodes pass.'
    path.at(stack.name, 'neighbour').suspect(`${describeRule(rule)} may drop ARP`, { remedy })
    return
  }
}

function selectsArp({ field, op, values }: RuleMatch): boolean {
  return field === 'arp' || (field === 'etherType' && op !== '!=' && values.includes('arp'))
}
