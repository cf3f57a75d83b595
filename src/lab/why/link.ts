// Follows a frame over a link of a lab: by the MAC of its next hop, through the ports of a bridge, to the receiving device.
import { linkOperand, shellCommand } from '../../base/shell-command.ts'
import { isNftLiteral } from '../../host/firewall/remedy/accept-rules.ts'
import { type ChainName, describeRule } from '../../host/firewall/verdict/ruleset.ts'
import { bridgeVerdict } from '../../host/firewall/verdict/verdict.ts'
import type { LinkInfo } from '../../host/ip.ts'
import type { Course } from '../../tools/why/course.ts'
import { checkDevice, filtersBridge, receiveOn } from '../../tools/why/devices.ts'
import { passFirewall } from '../../tools/why/firewall.ts'
import { restoreBridged } from '../../tools/why/nat.ts'
import { type ImaginedPacket, IP_HEADER_BYTES } from '../../tools/why/packet.ts'
import type { Departure, Position } from '../../tools/why/position.ts'
import { deviceIn, neighbourRow } from '../../tools/why/rows.ts'
import { linkNamed, neighbourEntry, type Stack } from '../../tools/why/stack.ts'
import { withFieldsOf } from '../../tools/why/way/headers.ts'
import { askNeighbour, crossUnderlay, passPort, send, switchFrame } from '../../tools/why/way/hops.ts'
import { checkFaults, checkVpc, isCut } from './faults.ts'
import { type LinkEnd, ownerOfAddress, ownerOfMac, type ReadLab, type Segment, SWITCH, segmentOf } from './segment.ts'

/** A veth or a bridge passes frames that exceed the MTU by a VLAN tag (is_skb_forwardable). */
const VLAN_TAG_BYTES = 4
const SAME_MTU = 'give all devices of the link the same MTU'

interface Crossing {
  readonly departure: Departure
  readonly segment: Segment
  /** `undefined` if no member has the MAC or the address of the next hop. */
  readonly receiver: LinkEnd | undefined
}

/** Returns the packet at the other end of the link; `null` if the course has ended. */
export async function crossLink(course: Course, read: ReadLab, departure: Departure): Promise<Position | null> {
  const { stack, link, nextHop } = departure
  const segment = segmentOf(read.lab, departure)
  const device = deviceIn(stack, link)
  const row = neighbourRow(departure)
  const owner = await ownerOfAddress(read, segment, nextHop)
  const isMisaddressed = row !== undefined && row.mac !== owner?.link.address
  // A bridge floods a frame for an unknown MAC. The copy for the owner of the address is followed.
  const receiver = (isMisaddressed && (await ownerOfMac(read, segment, row.mac))) || owner
  askNeighbour(course.trail, stack.station, device)
  if (segment.members.length === 0 && segment.bridgeOwner === null) course.doubt(`${link.ifname} is no link of the lab`)
  if (row === undefined) checkArp(course, { stack, link }, receiver)
  if (row === undefined && receiver === undefined) return withoutNeighbour(course, departure)
  const waiting = course.trail.copy()
  send(course.trail, stack.station, device, { nextHop, mac: row?.mac ?? receiver?.link.address ?? null, row })
  if (isMisaddressed) await checkEntry(course, read, { departure, segment, receiver }, owner)
  const arrival = await carry(course, read, { departure, segment, receiver })
  if (row !== undefined) return arrival
  const blocksArp =
    course.death === 'link-down' || (course.death === 'lost' && isCut(read.lab, departure, receiver!.stack))
  if (blocksArp) {
    // The request for the MAC does not get through either, so the packet never leaves.
    const detail = course.decisions.at(-1)!.text
    course.trail = waiting
    if (course.isReal)
      course.doubt(`${detail}; whether the packet has left depends on the neighbour entry of that moment`)
    waiting.drop('no-neighbour', { detail })
  }
  return arrival
}

/** A device without ARP answers no request, and gives its frames its own MAC as their destination. */
function checkArp(course: Course, ...ends: (LinkEnd | undefined)[]): void {
  const end = ends.find((candidate) => candidate?.link.flags.includes('NOARP'))
  if (end === undefined) return
  const remedy = shellCommand('ip', 'link', 'set', ...linkOperand(end.link.ifname), 'arp', 'on')
  course.at(end.stack.name, 'neighbour').mayStop(`ARP is off on ${end.link.ifname}`, { remedy })
}

function withoutNeighbour(course: Course, { stack, link, nextHop }: Departure): null {
  const notes = (stack.view?.status?.conflicts ?? []).map((conflict) => `leases conflict: ${conflict}`)
  const remedy = 'compare the address with those in flannelette lab status'
  const text = `no neighbour on ${link.ifname} has the address ${nextHop}`
  return course.at(stack.name, 'neighbour', 'no-neighbour').stop(text, { notes, remedy })
}

/** Returns what is wrong with an entry that does not have the MAC of the address's owner. */
function wrongEntry(departure: Departure, owner: LinkEnd): [text: string, details: { remedy: string }] {
  const { link, nextHop } = departure
  const remedy = shellCommand('ip', 'neighbour', 'delete', nextHop, 'dev', link.ifname)
  const text = `the entry for ${nextHop} has ${neighbourRow(departure)?.mac}, but ${owner.stack.name} has ${owner.link.address}`
  return [text, { remedy }]
}

/** Checks an entry whose MAC is not that of the address's owner, as far as that is possible before the frame has crossed. */
async function checkEntry(
  course: Course,
  read: ReadLab,
  crossing: Crossing,
  owner: LinkEnd | undefined,
): Promise<void> {
  const { departure, segment, receiver } = crossing
  const { stack, link, nextHop } = departure
  const { lladdr: mac = '', state } = neighbourEntry(stack, link.ifname, nextHop) ?? {}
  const record = course.at(stack.name, 'neighbour')
  // The kernel corrects a dynamic entry after some lost packets.
  if (owner !== undefined && !state?.includes('PERMANENT')) record.mayStop(...wrongEntry(departure, owner))
  if (receiver?.link.address === mac) {
    record.pass(`the entry for ${nextHop} has the MAC of ${receiver.stack.name}`)
    return
  }
  const ports = segment.bridgeOwner === null ? [] : (await read.stack(segment.bridgeOwner)).links
  const isGroup = Number.parseInt(mac.slice(0, 2), 16) % 2 === 1
  if (isGroup || [link, ...ports].some(({ address }) => address === mac)) {
    course.doubt(`the entry for ${nextHop} has ${mac}, for which a bridge has rules of its own`)
  }
}

async function carry(course: Course, read: ReadLab, crossing: Crossing): Promise<Position | null> {
  const { departure, segment, receiver } = crossing
  const { stack, link, nextHop } = departure
  const { trail } = course
  const bridgeOwner = segment.bridgeOwner === null ? null : await read.stack(segment.bridgeOwner)
  const entry = bridgeOwner === null || bridgeOwner === stack ? undefined : linkNamed(bridgeOwner, stack.name)
  if (entry !== undefined) checkPort(course, bridgeOwner!, entry, departure.packet)
  if (segment.underlay !== null) crossUnderlay(trail, segment.underlay, nextHop)
  else if (entry !== undefined) passPort(trail, stack.station, entry.ifname, 'out')
  if (receiver === undefined) return withoutNeighbour(course, departure)
  const isBridged = bridgeOwner !== null && bridgeOwner !== stack && bridgeOwner !== receiver.stack
  const packet = isBridged ? await fitToPort(course, bridgeOwner, receiver.stack, departure.packet) : departure.packet
  if (bridgeOwner !== null) {
    await crossBridge(course, bridgeOwner, { ...crossing, departure: { ...departure, packet } }, receiver.stack)
  }
  if (segment.underlay !== null) checkFaults(course, read.lab, departure, receiver.stack)
  if (segment.bridgeOwner === SWITCH) checkVpc(course, read.lab, departure, receiver.stack)
  const delivered = isBridged ? restoreBridged(course, bridgeOwner, packet) : packet
  trail.headers = withFieldsOf(trail.headers, delivered)
  if (receiver.stack.station.kind === 'pod') passPort(trail, receiver.stack.station, receiver.stack.name, 'in')
  checkPort(course, receiver.stack, receiver.link, packet)
  const { lladdr = receiver.link.address, state } = neighbourEntry(stack, link.ifname, nextHop) ?? {}
  const isForOther = lladdr !== receiver.link.address && state?.includes('PERMANENT')
  // A bridge does not hand a frame for another MAC to its own device.
  const arrival =
    isForOther && receiver.stack === bridgeOwner
      ? null
      : await receiveOn(course, receiver.stack, receiver.link, delivered)
  if (isForOther) return course.at(stack.name, 'neighbour', 'wrong-mac').stop(...wrongEntry(departure, receiver))
  course.at('link', 'cross').pass(`${packet.sizeBytes} bytes to ${receiver.link.ifname} of ${receiver.stack.name}`)
  return arrival
}

/** Returns the packet, or its largest fragment: br_netfilter fragments IPv4 for a port, and drops what it may not fragment. */
async function fitToPort(
  course: Course,
  owner: Stack,
  receiver: Stack,
  packet: ImaginedPacket,
): Promise<ImaginedPacket> {
  const port = linkNamed(owner, receiver.name)
  const bridge = linkNamed(owner, port?.master)
  if (port === undefined || bridge === undefined || packet.sizeBytes <= port.mtu) return packet
  if (!(await filtersBridge(owner, bridge, packet))) return packet
  const record = course.at(owner.name, 'size', 'mtu')
  const text = `${port.ifname} has the MTU ${port.mtu}`
  if (packet.mayFragment && packet.family === 'ipv4') {
    // wireguard-go sets DF on a datagram that fits its own link, and the kernel's WireGuard does not.
    const isDfUnknown = course.trail.headers.some(({ layer }) => layer === 'wireguard')
    if (isDfUnknown) record.mayStop(`${text}, and drops these ${packet.sizeBytes} bytes if they have DF set`)
    record.pass(`${text}: the bridge fragments the packet; the largest fragment is followed`)
    return { ...packet, sizeBytes: bridge.mtu - ((bridge.mtu - IP_HEADER_BYTES.ipv4) % 8) }
  }
  record.stop(`${text}, and drops these ${packet.sizeBytes} bytes silently`, { remedy: SAME_MTU })
  return packet
}

function checkPort(course: Course, stack: Stack, link: LinkInfo, { sizeBytes }: ImaginedPacket): void {
  checkDevice(course, stack, link)
  if (sizeBytes <= link.mtu + VLAN_TAG_BYTES || link.linkinfo?.info_kind === 'bridge') return
  const text = `${link.ifname} has the MTU ${link.mtu}, and drops these ${sizeBytes} bytes silently`
  course.at(stack.name, 'size', 'mtu').stop(text, { remedy: SAME_MTU })
}

/** A port has the name of the member behind it. */
async function crossBridge(
  course: Course,
  owner: Stack,
  { departure, segment }: Crossing,
  receiver: Stack,
): Promise<null> {
  const { stack: sender, packet } = departure
  const closed = course.at(owner.name, 'bridge', 'link-down')
  const names = [sender, receiver].filter((end) => end !== owner).map(({ name }) => name)
  const ports = names.map((name) => linkNamed(owner, name))
  const bridge = sender === owner ? departure.link : linkNamed(owner, ports[0]?.master)
  for (const [index, port] of ports.entries()) {
    if (bridge === undefined || port?.master !== bridge.ifname)
      return closed.stop(`${names[index]} is not on the bridge`)
    if (port.ifname === receiver.name) checkPort(course, owner, port, packet)
    const state = port.linkinfo?.info_slave_data?.state
    if (state !== 'forwarding') return closed.stop(`the port ${port.ifname} of ${bridge.ifname} is ${state}`)
    if (index === 0 && ports.length === 2 && segment.underlay === null)
      switchFrame(course.trail, owner.name, bridge.ifname)
  }
  const record = course.at(owner.name, 'bridge', 'firewall')
  const listing = (name: ChainName) => {
    const rules = isNftLiteral(name) ? ['table', ...name.table.split(' ')] : ['ruleset']
    return {
      remedy: `read the rules: ${shellCommand('flannelette', 'lab', 'exec', owner.name, '--', 'nft', 'list', ...rules)}`,
    }
  }
  const chain = owner.ruleset.chains.find(({ devices }) => devices?.some((device) => names.includes(device)))?.name
  if (chain !== undefined)
    record.mayStop(`${chain.program} ${chain.table} ${chain.chain} may drop the frame`, listing(chain))
  if (ports.length < 2) return null
  const verdict = bridgeVerdict(owner.ruleset, { ...packet, direction: 'forward' })
  if (verdict.kind !== 'accepted' && verdict.kind !== 'unread') {
    const rule = describeRule(verdict.rule)
    if (verdict.kind === 'dropped') return record.stop(`${rule} drops the frame`, listing(verdict.rule))
    record.mayStop(`${rule} may drop the frame of this ${packet.sizeBytes}-byte packet`, listing(verdict.rule))
  }
  if (ports.every((port) => port?.linkinfo?.info_slave_data?.isolated)) return closed.stop('both ports are isolated')
  if (!(await filtersBridge(owner, bridge!, packet))) return null
  const devices = { inputDevice: bridge?.ifname, outputDevice: bridge?.ifname }
  return passFirewall(course, owner, { ...packet, ...devices, direction: 'forward' })
}
