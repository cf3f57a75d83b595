// Follows a frame over a link of a lab: by the MAC of its next hop, through the ports of a bridge, to the receiving device.

import { sh, step } from '../../../base/remedy.ts'
import type { HostFault } from '../../../host/faults/fault.ts'
import { wrongNeighbourFault } from '../../../host/faults/neighbours.ts'
import { linkNamed, neighbourEntry } from '../../../host/links.ts'
import { hasPublicAddress } from '../../../model/status/lease-status.ts'
import { receiveOn } from '../../../tools/why/devices.ts'
import { askNeighbour, crossUnderlay, passPort, send } from '../../../tools/why/hops/forwarding.ts'
import { withFieldsOf } from '../../../tools/why/hops/headers.ts'
import { restoreBridged } from '../../../tools/why/nat.ts'
import type { PacketPath } from '../../../tools/why/path.ts'
import { deviceIn, neighbourRow } from '../../../tools/why/rows.ts'
import { enterPort, leaveStack } from '../../../tools/why/sighting.ts'
import type { Departure, Position } from '../../../tools/why/stack.ts'
import { labFlag } from '../plan.ts'
import { checkArp } from './arp.ts'
import { checkLearned, checkPort, crossBridge, fitToPort } from './bridge.ts'
import { checkFaults, checkVpc, isCut } from './faults.ts'
import { type Crossing, type LinkEnd, ownerOfAddress, ownerOfMac, type ReadLab, SWITCH, segmentOf } from './segment.ts'

/** Returns the packet at the other end of the link; `null` if the path has ended. */
export async function crossLink(path: PacketPath, read: ReadLab, departure: Departure): Promise<Position | null> {
  const { stack, link, nextHop } = departure
  const segment = segmentOf(read.lab, departure)
  const device = deviceIn(stack, link)
  const row = neighbourRow(departure)
  const owner = await ownerOfAddress(read, segment, nextHop)
  const isMisaddressed = row !== undefined && row.mac !== owner?.link.address
  // A bridge floods a frame for an unknown MAC. The copy for the owner of the address is followed.
  const receiver = (isMisaddressed && (await ownerOfMac(read, segment, row.mac))) || owner
  askNeighbour(path.hopList, stack.pathNode, device)
  if (segment.members.length === 0 && segment.bridgeOwner === null) {
    return path.at(stack.name, 'leave').cannotFollow(`${link.ifname} is not a link of the lab`)
  }
  if (row === undefined) await checkArp(path, read, segment, departure, receiver)
  const mac = row?.mac ?? receiver?.link.address
  if (mac === undefined) return withoutNeighbour(path, departure, read)

  const waiting = path.hopList.copy()
  send(path.hopList, stack.pathNode, device, { nextHop, mac, row })
  const entry = row && neighbourEntry(stack, link.ifname, nextHop)
  const crossing = { labName: read.lab.name, departure, segment, receiver, mac, entry }
  if (isMisaddressed) checkEntry(path, crossing, owner)
  const arrival = await carry(path, read, crossing)
  if (entry !== undefined) return arrival
  const blocksArp =
    path.dropCause === 'link-down' || (path.dropCause === 'lost' && isCut(read.lab, departure, receiver!.stack))
  if (blocksArp) {
    // The request for the MAC does not get through either, so the packet never leaves.
    const detail = path.decisions.at(-1)!.text
    path.hopList = waiting
    if (path.isReal) path.doubt(`${detail}; whether the packet has left depends on the neighbour entry of that moment`)
    waiting.drop('no-neighbour', { detail })
  }
  return arrival
}

function withoutNeighbour(path: PacketPath, { stack, link, nextHop }: Departure, { lab }: ReadLab): null {
  const notes = (stack.view?.status?.conflicts ?? []).map((conflict) => `leases conflict: ${conflict}`)
  const remedy = step(
    'Compare the address with the addresses of the lab.',
    sh`flannelette lab status ${labFlag(lab.name)}`,
  )
  const text = `no neighbour on ${link.ifname} has the address ${nextHop}`
  // Behind a router, the stack that finds no neighbour has no leases.
  const hasDisplaced = lab.report().hosts.some(({ status }) => {
    const peer = status?.peers.find((known) => hasPublicAddress(known, nextHop))
    return status?.leftOut.some(({ subnet }) => subnet === peer?.subnet)
  })
  if (hasDisplaced) path.hopList.drop('lease-conflict', { detail: text })
  return path.at(stack.name, 'neighbour', 'no-neighbour').drop(text, { notes, remedy })
}

function hasPermanentEntry({ entry }: Crossing): boolean {
  return entry?.state?.includes('PERMANENT') ?? false
}

function wrongEntry({ departure: { stack, link, nextHop } }: Crossing, owner: LinkEnd): HostFault | null {
  return wrongNeighbourFault(stack, link.ifname, nextHop, owner.link.address)
}

/** Checks an entry whose MAC is not that of the address's owner, as far as that is possible before the frame has crossed. */
function checkEntry(path: PacketPath, crossing: Crossing, owner: LinkEnd | undefined): void {
  const { departure, receiver, mac } = crossing
  const { stack, nextHop } = departure
  const record = path.at(stack.name, 'neighbour')
  // The kernel corrects a dynamic entry after some lost packets.
  if (owner !== undefined && !hasPermanentEntry(crossing)) record.fault('mayDrop', wrongEntry(crossing, owner))
  if (receiver?.link.address === mac) record.pass(`the entry for ${nextHop} has the MAC of ${receiver.stack.name}`)
  const isGroup = Number.parseInt(mac.slice(0, 2), 16) % 2 === 1
  if (isGroup || mac === departure.link.address) {
    record.mayDivert(`the entry for ${nextHop} has ${mac}, for which a bridge has rules of its own`)
  }
}

async function carry(path: PacketPath, read: ReadLab, crossing: Crossing): Promise<Position | null> {
  const { departure, segment, receiver, mac } = crossing
  const { stack, nextHop } = departure
  const { hopList } = path
  const bridgeOwner = segment.bridgeOwner === null ? null : await read.stack(segment.bridgeOwner)
  const port = bridgeOwner === null || bridgeOwner === stack ? undefined : linkNamed(bridgeOwner, stack.name)
  if (port !== undefined) enterPort(path, bridgeOwner!, port.ifname)
  if (port !== undefined) checkPort(path, bridgeOwner!, port, departure.packet)
  if (segment.underlay !== null) crossUnderlay(hopList, segment.underlay, nextHop)
  else if (port !== undefined) passPort(hopList, stack.pathNode, port.ifname, 'out')
  if (receiver === undefined) return withoutNeighbour(path, departure, read)
  if (bridgeOwner !== null) checkLearned(path, bridgeOwner, crossing, receiver.stack)
  const isBridged = bridgeOwner !== null && bridgeOwner !== stack && bridgeOwner !== receiver.stack
  const packet = isBridged ? fitToPort(path, bridgeOwner, receiver.stack, departure.packet) : departure.packet
  if (bridgeOwner !== null) {
    crossBridge(path, bridgeOwner, { ...crossing, departure: { ...departure, packet } }, receiver.stack)
  }
  if (segment.underlay !== null) checkFaults(path, read.lab, departure, receiver.stack)
  if (segment.bridgeOwner === SWITCH) checkVpc(path, read.lab, departure, receiver.stack)
  const bridge = bridgeOwner && linkNamed(bridgeOwner, port?.master)
  const delivered = isBridged && bridge ? restoreBridged(path, bridgeOwner, bridge, packet) : packet
  if (isBridged && bridge) leaveStack(path, { stack: bridgeOwner, packet, link: bridge, nextHop }, false)
  hopList.headers = withFieldsOf(hopList.headers, delivered)
  if (receiver.stack.pathNode.kind === 'pod') passPort(hopList, receiver.stack.pathNode, receiver.stack.name, 'in')
  checkPort(path, receiver.stack, receiver.link, packet)
  const isForOther = mac !== receiver.link.address && hasPermanentEntry(crossing)
  // A bridge does not hand a frame for another MAC to its own device.
  const arrival =
    isForOther && receiver.stack === bridgeOwner ? null : receiveOn(path, receiver.stack, receiver.link, delivered)
  if (isForOther) return path.at(stack.name, 'neighbour', 'wrong-mac').fault('drop', wrongEntry(crossing, receiver))
  path.at('link', 'cross').pass(`${packet.sizeBytes} bytes to ${receiver.link.ifname} of ${receiver.stack.name}`)
  return arrival
}
