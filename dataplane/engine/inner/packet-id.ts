// Packet IDs: equal at every capture point and on every host, because they are computed from inner fields that
// encapsulation does not change. Computed only for packets that are traced or dropped.
import * as ipv4 from '../../wire/ipv4.ts'
import * as ipv6Fragment from '../../wire/ipv6-fragment.ts'
import * as tcp from '../../wire/tcp.ts'
import * as udp from '../../wire/udp.ts'
import { InnerPacket } from './inner-packet.ts'

/** One round of a 32-bit multiplicative hash (the mixing constant of MurmurHash3's finaliser). */
function mix(hash: number, word: number): number {
  const mixed = Math.imul(hash ^ word, 0x85ebca6b)
  return mixed ^ (mixed >>> 15)
}

/**
 * ID of the inner packet of `length` bytes at `at`, an unsigned 32-bit number, never 0. It leaves out TTL, TOS and checksums, which
 * routers, congestion and offloads change, and padding. Any bytes are accepted.
 */
export function packetId(view: DataView, at: number, length: number): number {
  return signedPacketId(new InnerPacket(), view, at, length) >>> 0
}

/** {@link packetId} without an allocation: the result is signed, and the packet is parsed into `packet`. */
export function signedPacketId(packet: InnerPacket, view: DataView, at: number, length: number): number {
  if (packet.read(view, at, length) !== null) return mix(length, 0) || 1
  const transport = at + packet.ipBytes
  const left = packet.length - packet.ipBytes
  let id = mix(packet.protocol, packet.length)
  for (let done = 0; done < packet.addressBytes; done += 4) id = mix(id, view.getInt32(packet.addressesAt + done))
  if (packet.version === 4) {
    id = mix(id, (ipv4.getIdentification(view, at) << 16) | (ipv4.getFragmentWord(view, at) & ipv4.OFFSET_MASK))
  }
  if (packet.version === 6 && packet.isFragment) id = mix(id, ipv6Fragment.getIdentification(view, transport))
  if (left >= udp.HEADER_LEN) id = mix(id, udp.getPorts(view, transport))
  if (packet.protocol === ipv4.PROTOCOL_TCP && left >= tcp.HEADER_LEN) {
    id = mix(id, tcp.getSequence(view, transport))
  } else if (left >= udp.HEADER_LEN + 4) {
    id = mix(id, view.getInt32(transport + udp.HEADER_LEN))
  }
  return id || 1
}
