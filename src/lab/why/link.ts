// Follows a frame over a link of a lab: by the MAC of its next hop, through the ports of a bridge, to the receiving device.
import { shellCommand } from '../../base/shell-command.ts'
import type { Course } from '../../tools/why/course.ts'
import { receiveOn } from '../../tools/why/devices.ts'
import { restoreBridged } from '../../tools/why/nat.ts'
import type { Departure, Position } from '../../tools/why/position.ts'
import { deviceIn, neighbourRow } from '../../tools/why/rows.ts'
import { linkNamed, neighbourEntry } from '../../tools/why/stack.ts'
import { withFieldsOf } from '../../tools/why/way/headers.ts'
import { askNeighbour, crossUnderlay, passPort, send } from '../../tools/why/way/hops.ts'
import { checkArp } from './arp.ts'
import { checkLearned, checkPort, crossBridge, fitToPort } from './bridge.ts'
import { checkFaults, checkVpc, isCut } from './faults.ts'
import { type Crossing, type LinkEnd, ownerOfAddress, ownerOfMac, type ReadLab, SWITCH, segmentOf } from './segment.ts'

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
  if (segment.members.length === 0 && segment.bridgeOwner === null) {
    return course.at(stack.name, 'leave').cannotFollow(`${link.ifname} is no link of the lab`)
  }
  if (row === undefined) await checkArp(course, read, segment, departure, receiver)
  const mac = row?.mac ?? receiver?.link.address
  if (mac === undefined) return withoutNeighbour(course, departure)

  const waiting = course.trail.copy()
  send(course.trail, stack.station, device, { nextHop, mac, row })
  const entry = row && neighbourEntry(stack, link.ifname, nextHop)
  const crossing = { departure, segment, receiver, mac, entry }
  if (isMisaddressed) checkEntry(course, crossing, owner)
  const arrival = await carry(course, read, crossing)
  if (entry !== undefined) return arrival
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

function withoutNeighbour(course: Course, { stack, link, nextHop }: Departure): null {
  const notes = (stack.view?.status?.conflicts ?? []).map((conflict) => `leases conflict: ${conflict}`)
  const remedy = 'compare the address with those in flannelette lab status'
  const text = `no neighbour on ${link.ifname} has the address ${nextHop}`
  return course.at(stack.name, 'neighbour', 'no-neighbour').stop(text, { notes, remedy })
}

function hasPermanentEntry({ entry }: Crossing): boolean {
  return entry?.state?.includes('PERMANENT') ?? false
}

/** Returns what is wrong with an entry that does not have the MAC of the address's owner. */
function wrongEntry({ departure, mac }: Crossing, owner: LinkEnd): [text: string, details: { remedy: string }] {
  const { link, nextHop } = departure
  const remedy = shellCommand('ip', 'neighbour', 'delete', nextHop, 'dev', link.ifname)
  return [`the entry for ${nextHop} has ${mac}, but ${owner.stack.name} has ${owner.link.address}`, { remedy }]
}

/** Checks an entry whose MAC is not that of the address's owner, as far as that is possible before the frame has crossed. */
function checkEntry(course: Course, crossing: Crossing, owner: LinkEnd | undefined): void {
  const { departure, receiver, mac } = crossing
  const { stack, nextHop } = departure
  const record = course.at(stack.name, 'neighbour')
  // The kernel corrects a dynamic entry after some lost packets.
  if (owner !== undefined && !hasPermanentEntry(crossing)) record.mayStop(...wrongEntry(crossing, owner))
  if (receiver?.link.address === mac) record.pass(`the entry for ${nextHop} has the MAC of ${receiver.stack.name}`)
  const isGroup = Number.parseInt(mac.slice(0, 2), 16) % 2 === 1
  if (isGroup || mac === departure.link.address) {
    record.mayDivert(`the entry for ${nextHop} has ${mac}, for which a bridge has rules of its own`)
  }
}

async function carry(course: Course, read: ReadLab, crossing: Crossing): Promise<Position | null> {
  const { departure, segment, receiver, mac } = crossing
  const { stack, nextHop } = departure
  const { trail } = course
  const bridgeOwner = segment.bridgeOwner === null ? null : await read.stack(segment.bridgeOwner)
  const port = bridgeOwner === null || bridgeOwner === stack ? undefined : linkNamed(bridgeOwner, stack.name)
  if (port !== undefined) checkPort(course, bridgeOwner!, port, departure.packet)
  if (segment.underlay !== null) crossUnderlay(trail, segment.underlay, nextHop)
  else if (port !== undefined) passPort(trail, stack.station, port.ifname, 'out')
  if (receiver === undefined) return withoutNeighbour(course, departure)
  if (bridgeOwner !== null) await checkLearned(course, bridgeOwner, crossing, receiver.stack)
  const isBridged = bridgeOwner !== null && bridgeOwner !== stack && bridgeOwner !== receiver.stack
  const packet = isBridged ? await fitToPort(course, bridgeOwner, receiver.stack, departure.packet) : departure.packet
  if (bridgeOwner !== null) {
    await crossBridge(course, bridgeOwner, { ...crossing, departure: { ...departure, packet } }, receiver.stack)
  }
  if (segment.underlay !== null) checkFaults(course, read.lab, departure, receiver.stack)
  if (segment.bridgeOwner === SWITCH) checkVpc(course, read.lab, departure, receiver.stack)
  const bridge = bridgeOwner && linkNamed(bridgeOwner, port?.master)
  const delivered = isBridged && bridge ? await restoreBridged(course, bridgeOwner, bridge, packet) : packet
  trail.headers = withFieldsOf(trail.headers, delivered)
  if (receiver.stack.station.kind === 'pod') passPort(trail, receiver.stack.station, receiver.stack.name, 'in')
  checkPort(course, receiver.stack, receiver.link, packet)
  const isForOther = mac !== receiver.link.address && hasPermanentEntry(crossing)
  // A bridge does not hand a frame for another MAC to its own device.
  const arrival =
    isForOther && receiver.stack === bridgeOwner
      ? null
      : await receiveOn(course, receiver.stack, receiver.link, delivered)
  if (isForOther) return course.at(stack.name, 'neighbour', 'wrong-mac').stop(...wrongEntry(crossing, receiver))
  course.at('link', 'cross').pass(`${packet.sizeBytes} bytes to ${receiver.link.ifname} of ${receiver.stack.name}`)
  return arrival
}
