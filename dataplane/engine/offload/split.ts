// Copies some consecutive segments of a super-packet as a smaller super-packet. Segmenting the parts gives the same packets as
// segmenting the whole (segment.ts).
import { complement, fold, type PacketMemory } from '../../memory/packet-memory.ts'
import * as ipv4 from '../../wire/ipv4.ts'
import * as tcp from '../../wire/tcp.ts'
import * as udp from '../../wire/udp.ts'
import * as virtioNet from '../../wire/virtio-net.ts'
import type { InnerPacket } from '../inner/inner-packet.ts'
import { checksumOffsetOf, setIpLength } from '../inner/transport-checksum.ts'

/**
 * Copies `count` segments of `packet`, from the index `first` on, to `to`. Both have a virtio-net header in front of them.
 * Returns the length of the copy, without that header.
 */
export function copySegments(
  memory: PacketMemory,
  packet: InnerPacket,
  first: number,
  count: number,
  to: number,
): number {
  const { view } = memory
  const { at, ipBytes, headerBytes } = packet
  const gsoSize = virtioNet.getGsoSize(view, at - virtioNet.HEADER_LEN)
  const skippedBytes = first * gsoSize
  const length = Math.min(headerBytes + count * gsoSize, packet.length - skippedBytes)
  memory.move(to - virtioNet.HEADER_LEN, at - virtioNet.HEADER_LEN, virtioNet.HEADER_LEN + headerBytes)
  memory.move(to + headerBytes, at + headerBytes + skippedBytes, length - headerBytes)

  if (packet.version === 4) ipv4.setIdentification(view, to, (ipv4.getIdentification(view, at) + first) & 0xffff)
  setIpLength(memory, packet, to, length)

  const transport = to + ipBytes
  if (packet.protocol === ipv4.PROTOCOL_TCP) {
    let flags = tcp.getFlags(view, transport)
    if (first > 0) flags &= ~tcp.FLAG_CWR
    if (skippedBytes + length < packet.length) flags &= ~(tcp.FLAG_FIN | tcp.FLAG_PSH)
    tcp.setFlags(view, transport, flags)
    tcp.setSequence(view, transport, (tcp.getSequence(view, transport) + skippedBytes) >>> 0)
  } else {
    udp.setLength(view, transport, length - ipBytes)
  }
  // The checksum field holds the sum of the pseudo-header, which includes the length.
  const field = transport + checksumOffsetOf(packet.protocol)
  view.setUint16(field, fold(view.getUint16(field) + complement(packet.length - ipBytes) + length - ipBytes))
  return length
}
