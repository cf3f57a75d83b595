// Whether two packets of a flow agree in the fields that a super-packet has only once.
import * as ipv4 from '../../wire/ipv4.ts'
import * as ipv6 from '../../wire/ipv6.ts'
import * as tcp from '../../wire/tcp.ts'
import type { InnerPacket } from '../inner/inner-packet.ts'

/** `packet` would become the segment with that `index` of the super-packet that `head` begins. */
export function hasSameIpHeader(view: DataView, head: InnerPacket, packet: InnerPacket, index: number): boolean {
  const { at } = packet
  if (packet.headerBytes !== head.headerBytes || packet.tos !== head.tos) return false
  if (packet.version === 6) {
    if (ipv6.getFlowLabel(view, at) !== ipv6.getFlowLabel(view, head.at)) return false
    return ipv6.getHopLimit(view, at) === ipv6.getHopLimit(view, head.at)
  }
  const fragmentWord = ipv4.getFragmentWord(view, at)
  if (ipv4.getTtl(view, at) !== ipv4.getTtl(view, head.at)) return false
  if (fragmentWord !== ipv4.getFragmentWord(view, head.at)) return false
  // Without DF the identification matters for reassembly: it must be what segmentation of the super-packet gives.
  if ((fragmentWord & ipv4.DONT_FRAGMENT) !== 0) return true
  return ipv4.getIdentification(view, at) === ((ipv4.getIdentification(view, head.at) + index) & 0xffff)
}

/** `packet` must have that `sequence`, a signed number. PSH may differ. */
export function continuesTcp(view: DataView, head: InnerPacket, packet: InnerPacket, sequence: number): boolean {
  const first = head.at + head.ipBytes
  const next = packet.at + packet.ipBytes
  if (
    (tcp.getSequence(view, next) | 0) !== sequence ||
    tcp.getAcknowledgment(view, next) !== tcp.getAcknowledgment(view, first) ||
    tcp.getUrgentPointer(view, next) !== tcp.getUrgentPointer(view, first) ||
    ((tcp.getControlWord(view, next) ^ tcp.getControlWord(view, first)) & ~tcp.PSH_IN_CONTROL_WORD) !== 0
  ) {
    return false
  }
  for (let option = tcp.HEADER_LEN; option < packet.headerBytes - packet.ipBytes; option += 4) {
    if (view.getInt32(next + option) !== view.getInt32(first + option)) return false
  }
  return true
}
