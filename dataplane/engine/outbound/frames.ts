// The steps "segment" and "encap": makes frames of a packet that has passed its checks, and adds them to the batch.
//
// Packets are read one behind the other, so that each one's tunnel header ends where the packet starts and starts where
// the previous frame ends. Consecutive small packets are thus contiguous: nothing is copied and one iovec covers them.
// The frames of a super-packet are built behind it, and are contiguous too. The batch owns these bytes until it is sent.
import type { SendBatch } from '../../driver/send-batch.ts'
import type { Encapsulation } from '../../encap/encapsulation.ts'
import { type ForwardingTable, NO_ENTRY } from '../../forwarding/forwarding-table.ts'
import type { PacketMemory } from '../../memory/packet-memory.ts'
import type { StepSink } from '../../step.ts'
import * as udp from '../../wire/udp.ts'
import * as virtioNet from '../../wire/virtio-net.ts'
import { type Counters, cellOf } from '../accounting/counters.ts'
import { encapsulateEcn } from '../inner/ecn.ts'
import type { InnerPacket } from '../inner/inner-packet.ts'
import { packetId } from '../inner/packet-id.ts'
import { completeChecksum } from '../inner/transport-checksum.ts'
import { Segmenter } from '../offload/segment.ts'
import type { DirectionOptions } from '../options.ts'
import { vnetOf } from './check.ts'
import type { BatchSender } from './send.ts'
import { TunnelGso } from './tunnel-gso.ts'

/** Largest read: virtio-net header and the largest IP packet. */
export const READ_BYTES = virtioNet.HEADER_LEN + 65535
/**
 * Packets wait for their send in one of two areas: while the rest of a super-packet waits in one, the next packet is
 * read into the other. Always the same two, so that they stay in a core's cache. An area holds a whole turn of small
 * packets.
 */
const AREA_BYTES = 5 * 65536

const SUPER_PACKETS = cellOf('outbound.super-packets')

/** An `id` is that of a traced packet, else 0. `alone` keeps each frame in a separate message, see SendBatch.frame. */
export class OutboundFrames {
  sink: StepSink | null = null
  /** True if the batch holds only the last segments of a super-packet, whose other segments have left. */
  hasTail = false
  readonly #packet: InnerPacket
  readonly #sender: BatchSender
  readonly #batch: SendBatch
  readonly #encapsulation: Encapsulation
  readonly #memory: PacketMemory
  readonly #view: DataView
  readonly #counters: Counters
  readonly #encapBytes: number
  readonly #headroom: number
  readonly #segmenter: Segmenter
  readonly #tunnelGso: TunnelGso | null
  readonly #areas: readonly [number, number]
  /** The tunnel header of the last packet, and what it was written for. */
  readonly #header: number
  #table: ForwardingTable
  #entry = NO_ENTRY
  #version = 0
  /** The source port and the outer TOS of the last frame. The port is -1 if the next frame cannot share its message. */
  #lastSender = -1
  #lastTos = 0
  #area: number
  /** Where the next frame starts. */
  #cursor: number

  /** The caller parses each packet into `packet` before it adds the packet. */
  constructor(options: DirectionOptions, packet: InnerPacket, sender: BatchSender) {
    const { memory, socket, encapsulation } = options
    this.#table = options.table
    this.#packet = packet
    this.#sender = sender
    this.#batch = sender.batch
    this.#encapsulation = encapsulation
    this.#memory = memory
    this.#view = memory.view
    this.#counters = options.counters
    this.#encapBytes = encapsulation.headerBytes
    this.#headroom = Math.max(this.#encapBytes, virtioNet.HEADER_LEN)
    this.#header = memory.reserve(this.#encapBytes)
    this.#segmenter = new Segmenter(memory, packet, this.#header, this.#encapBytes)
    this.#tunnelGso = socket.tunnelGso === undefined ? null : new TunnelGso(socket.tunnelGso, options)
    this.#areas = [memory.reserve(AREA_BYTES), memory.reserve(AREA_BYTES)]
    this.#area = this.#areas[0]
    this.#cursor = this.#area
  }

  replaceTable(table: ForwardingTable): void {
    this.#table = table
    this.#entry = NO_ENTRY
  }

  /**
   * Makes room for a read of {@link READ_BYTES} and for the largest frame behind it. Returns the offset for the packet,
   * behind its virtio-net header.
   */
  makeRoom(): number {
    if (this.#cursor > this.#area + AREA_BYTES - 2 * (this.#headroom + READ_BYTES)) this.flush()
    if (this.#batch.count === 0) this.#cursor = this.#area
    return this.#cursor + this.#headroom
  }

  /** Adds a packet without GSO; bytes of the read behind the packet's own length are ignored. */
  add(id: number, entry: number, alone: boolean): void {
    const { at, length, sender, tos } = this.#packet
    const frame = at - this.#encapBytes
    const bytes = this.#encapBytes + length
    this.#completeChecksum(id)
    this.#prepareHeader(entry)
    this.#memory.copy(frame, this.#header, this.#encapBytes)
    this.hasTail = false
    const isLikeLast = sender === this.#lastSender && encapsulateEcn(tos) === this.#lastTos && !alone
    if (!isLikeLast || !this.#batch.repeat(frame, bytes)) {
      this.#addFrame(bytes, entry, alone)
      this.#batch.add(frame, bytes)
    }
    this.#cursor = at + length
    if (id !== 0) this.#traceEncap(id, at, length, 0, 0)
  }

  /**
   * Adds a super-packet. Full messages leave at once; the last one waits until the next read fills it, or the turn ends:
   * half-filled sends cost as much as full ones.
   */
  addSuperPacket(id: number, gsoSize: number, entry: number, alone: boolean): void {
    // A trace shows each segment, so a traced packet is segmented here.
    if (this.#tunnelGso !== null && id === 0 && !alone && this.#sendWhole(this.#tunnelGso, gsoSize, entry)) return
    const segmenter = this.#segmenter
    const batch = this.#batch
    const encapBytes = this.#encapBytes
    const { at, length, headerBytes } = this.#packet
    segmenter.begin(gsoSize)
    this.#prepareHeader(entry)
    this.#counters.add(SUPER_PACKETS, 1)
    // A packet that the device has lent takes no room in the area.
    const firstFrame = at === this.#cursor + this.#headroom ? at + length : this.#cursor
    this.#cursor = firstFrame
    for (let index = 0; index < segmenter.count; ) {
      const bytes = encapBytes + headerBytes + segmenter.payloadLength(index)
      // Tiny segments have more bytes of headers than an area holds.
      if (this.#cursor + bytes > this.#area + AREA_BYTES) {
        this.flush()
        this.#cursor = firstFrame
      }
      const frame = this.#cursor
      if (index === 0 || !batch.repeat(frame, bytes)) {
        this.#addFrame(bytes, entry, alone)
        batch.add(frame, bytes)
      }
      // Segments of the same size follow, as many as the message and the area hold.
      const room = Math.floor((this.#area + AREA_BYTES - frame) / bytes)
      const count = id === 0 ? 1 + batch.extend(Math.min(segmenter.similarAfter(index), room - 1)) : 1
      segmenter.build(index, count, frame)
      if (id !== 0) this.#traceSegment(id, index, frame + encapBytes)
      this.#cursor += count * bytes
      index += count
    }
    if (!batch.isOpen) this.flush()
    this.hasTail = batch.isOpen && this.#sender.sendAllButLast()
    if (this.hasTail) this.#changeArea()
  }

  /** Sends the batch, after which all memory is free. */
  flush(): void {
    this.#sender.send()
    this.hasTail = false
  }

  #completeChecksum(id: number): void {
    const view = this.#view
    const { at, length } = this.#packet
    const vnet = vnetOf(at)
    if ((virtioNet.getFlags(view, vnet) & virtioNet.FLAG_NEEDS_CSUM) === 0) return
    const start = virtioNet.getChecksumStart(view, vnet)
    const offset = virtioNet.getChecksumOffset(view, vnet)
    completeChecksum(this.#memory, at + start, length - start, at + start + offset, offset === udp.CHECKSUM_OFFSET)
    if (id !== 0) this.sink?.step({ kind: 'checksum', id, verdict: 'completed' })
  }

  /** Returns whether the super-packet has left whole, after the packets that were read before it. */
  #sendWhole(tunnelGso: TunnelGso, gsoSize: number, entry: number): boolean {
    if (!tunnelGso.takes(this.#packet, gsoSize, this.#table, entry)) return false
    this.flush()
    return tunnelGso.send(this.#packet, gsoSize, this.#table, entry)
  }

  #prepareHeader(entry: number): void {
    const { version } = this.#packet
    if (entry === this.#entry && version === this.#version) return
    this.#encapsulation.write(this.#view, this.#header, this.#table, entry, version)
    this.#entry = entry
    this.#version = version
    this.#lastSender = -1
  }

  /** Adds a frame of `bytes` to a message of the batch. */
  #addFrame(bytes: number, entry: number, alone: boolean): void {
    const tos = encapsulateEcn(this.#packet.tos)
    const peer = this.#table.peer(entry)
    const port = this.#table.port(entry)
    const { sender } = this.#packet
    this.#lastSender = sender
    this.#lastTos = tos
    if (!this.#batch.frame(peer, port, tos, bytes, alone, sender)) {
      this.#sender.send()
      this.#batch.frame(peer, port, tos, bytes, alone, sender)
    }
  }

  /** All that is left of the batch lies in the present area: the other one is free. */
  #changeArea(): void {
    this.#area = this.#area === this.#areas[0] ? this.#areas[1] : this.#areas[0]
    this.#cursor = this.#area
  }

  /** Traces the segment just added, whose header is at `at`. */
  #traceSegment(parent: number, index: number, at: number): void {
    const headerLength = this.#packet.headerBytes
    const payloadAt = at + headerLength
    const payloadLength = this.#segmenter.payloadLength(index)
    const id = packetId(this.#view, at, headerLength + payloadLength)
    this.sink?.step({ kind: 'segment', id, parent, index, at, headerLength, payloadAt, payloadLength })
    this.#traceEncap(id, at, headerLength, payloadAt, payloadLength)
  }

  /** Traces the frame just added: `bytes` of inner packet at `at`, and for a segment its payload. */
  #traceEncap(id: number, at: number, bytes: number, payloadAt: number, payloadLength: number): void {
    const headerLength = this.#encapBytes
    const message = this.#sender.traceMessage()
    this.sink?.step({
      kind: 'encap',
      id,
      at: at - headerLength,
      length: headerLength + bytes + payloadLength,
      payloadAt,
      payloadLength,
      headerLength,
      outerTos: encapsulateEcn(this.#packet.tos),
      message,
    })
  }
}
