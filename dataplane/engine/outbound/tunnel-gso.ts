// The last steps of a super-packet that leaves whole (driver/tunnel-gso.ts). It counts as the packets and bytes
// that its segmentation gives. A refused one is unchanged, and the engine segments it.
import { MAX_DATAGRAM_BYTES } from '../../driver/send-batch.ts'
import { type TunnelGsoDevice, TunnelSuperPacket } from '../../driver/tunnel-gso.ts'
import type { ForwardingTable } from '../../forwarding/forwarding-table.ts'
import * as ipv4 from '../../wire/ipv4.ts'
import * as virtioNet from '../../wire/virtio-net.ts'
import { cellOf, MESSAGE_SIZES } from '../accounting/counters.ts'
import { countMessage } from '../accounting/sent-counts.ts'
import { encapsulateEcn } from '../inner/ecn.ts'
import type { InnerPacket } from '../inner/inner-packet.ts'
import type { DirectionOptions } from '../options.ts'

const MAX_SEGMENTS = Math.max(...MESSAGE_SIZES)

const SUPER_PACKETS = cellOf('outbound.super-packets')
const SENT = cellOf('outbound.super-packets.tunnel-gso')
const REFUSED = cellOf('outbound.super-packets.refused')

export class TunnelGso {
  readonly #device: TunnelGsoDevice
  readonly #options: DirectionOptions
  readonly #whole = new TunnelSuperPacket()

  constructor(device: TunnelGsoDevice, options: DirectionOptions) {
    this.#device = device
    this.#options = options
  }

  /** Returns whether a super-packet, with its virtio-net header still in front of it, may leave whole. */
  takes(packet: InnerPacket, gsoSize: number, table: ForwardingTable, entry: number): boolean {
    const { memory, encapsulation, socket } = this.#options
    const segments = packet.segments(gsoSize)
    return (
      this.#device.isEnabled &&
      !(this.#device.isForKernelPeers && table.isUserspacePeer(entry)) &&
      !socket.isUnbatched?.(table.peer(entry)) &&
      packet.protocol === ipv4.PROTOCOL_TCP &&
      (virtioNet.getFlags(memory.view, packet.at - virtioNet.HEADER_LEN) & virtioNet.FLAG_NEEDS_CSUM) !== 0 &&
      // The kernel completes the outer checksum only when it segments.
      segments > 1 &&
      segments <= MAX_SEGMENTS &&
      encapsulation.headerBytes + packet.length <= MAX_DATAGRAM_BYTES
    )
  }

  /** Sends a super-packet that it {@link takes} to the peer of `entry`. Returns false if the device has refused it. */
  send(packet: InnerPacket, gsoSize: number, table: ForwardingTable, entry: number): boolean {
    const { memory, encapsulation, counters, activity } = this.#options
    const encapBytes = encapsulation.headerBytes
    const whole = this.#whole
    whole.at = packet.at - encapBytes
    whole.length = encapBytes + packet.length
    whole.ipOffset = encapBytes
    whole.tcpOffset = encapBytes + packet.ipBytes
    whole.payloadOffset = encapBytes + packet.headerBytes
    whole.gsoType = virtioNet.getGsoType(memory.view, packet.at - virtioNet.HEADER_LEN)
    whole.gsoSize = gsoSize
    whole.segments = packet.segments(gsoSize)
    whole.peer = table.peer(entry) | 0
    whole.port = table.port(entry)
    whole.tos = encapsulateEcn(packet.tos)
    whole.sender = packet.sender
    encapsulation.write(memory.view, whole.at, table, entry, packet.version)
    if (!this.#device.send(whole)) {
      counters.add(REFUSED, 1)
      return false
    }
    const bytes = packet.length + (whole.segments - 1) * packet.headerBytes
    counters.add(SUPER_PACKETS, 1)
    counters.add(SENT, 1)
    countMessage(counters, whole.segments, bytes)
    activity.sent(whole.peer, whole.segments, bytes)
    activity.batched(whole.peer, bytes)
    return true
  }
}
