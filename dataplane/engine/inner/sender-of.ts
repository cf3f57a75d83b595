// Chooses the source port of a packet's frames as a function of its flow, so that a flow keeps its order and its path.
import { choiceOf, flowHash, hasPorts } from '../../encap/flow-hash.ts'
import type { InnerPacket } from './inner-packet.ts'

const PORTS_BYTES = 4

/** Index of the source port, below `senders`. The segments of a super-packet are one flow and share it. */
export function senderOf(view: DataView, packet: InnerPacket, senders = 1): number {
  return senders <= 1 ? 0 : choiceOf(flowHashOf(view, packet), senders)
}

/** Hash of the packet's flow, a signed 32-bit number. */
export function flowHashOf(view: DataView, packet: InnerPacket): number {
  const { at, ipBytes, length, protocol, addressesAt, addressBytes } = packet
  const showsPorts = !packet.isFragment && hasPorts(protocol) && length >= ipBytes + PORTS_BYTES
  return flowHash(view, addressesAt, addressBytes, protocol, showsPorts ? at + ipBytes : -1)
}
