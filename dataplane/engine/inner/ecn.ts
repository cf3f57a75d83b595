// Congestion marks (ECN) at the tunnel, as the Linux kernel sets them (include/net/inet_ecn.h) after RFC 6040.
import type { PacketMemory } from '../../memory/packet-memory.ts'
import * as ipv4 from '../../wire/ipv4.ts'
import * as ipv6 from '../../wire/ipv6.ts'
import type { InnerPacket } from './inner-packet.ts'
import { setHeaderChecksum } from './transport-checksum.ts'

const NOT_ECT = 0
const ECT1 = 1
const ECT0 = 2
export const CE = 3
export const ECN_MASK = 3

/** ECN of the outer header for an inner TOS byte: copied, except that CE becomes ECT(0). DSCP is not copied. */
export function encapsulateEcn(innerTos: number): number {
  const inner = innerTos & ECN_MASK
  return inner === CE ? ECT0 : inner
}

/** RFC 6040 §4.2 forbids this combination: a congestion mark on a packet that is not ECN-capable. */
export const ECN_ILLEGAL = -1

/** ECN of the inner header after decapsulation, or {@link ECN_ILLEGAL}. */
export function decapsulateEcn(inner: number, outer: number): number {
  if (outer === CE) return inner === NOT_ECT ? ECN_ILLEGAL : CE
  return inner === ECT0 && outer === ECT1 ? ECT1 : inner
}

/** Writes `ecn` into the header of the packet. */
export function setEcn(memory: PacketMemory, packet: InnerPacket, ecn: number): void {
  packet.tos = (packet.tos & ~ECN_MASK) | ecn
  if (packet.version === 4) {
    ipv4.setTos(memory.view, packet.at, packet.tos)
    setHeaderChecksum(memory, packet.at, packet.ipBytes)
  } else {
    ipv6.setTrafficClass(memory.view, packet.at, packet.tos)
  }
}
