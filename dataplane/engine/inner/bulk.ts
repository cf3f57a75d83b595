// The one definition of bulk, by which the engine chooses source ports, pauses and the quantum of the backlog.
import { PROTOCOL_TCP } from '../../wire/ipv4.ts'
import * as tcp from '../../wire/tcp.ts'
import type { InnerPacket } from './inner-packet.ts'

/** Nearly fills a frame. Smaller packets are mostly requests and ACKs. */
export const LARGE_PACKET_BYTES = 1000

/**
 * Returns whether the packet is part of a long write. In TCP that is a super-packet, or data without PSH, which is not the last
 * of its write; unlike a size, this holds for every MTU. UDP does not show its writes, so there the size decides.
 */
export function isBulk(packet: InnerPacket, isSuperPacket: boolean): boolean {
  const { length, headerBytes } = packet
  if (headerBytes === 0 || length === headerBytes) return false
  if (packet.protocol !== PROTOCOL_TCP) return length >= LARGE_PACKET_BYTES
  return isSuperPacket || (packet.flags & tcp.FLAG_PSH) === 0
}
