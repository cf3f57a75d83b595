// What an engine sends to its underlay socket, frame by frame, with its ancillary data: wraps a socket, copies every
// message, and can refuse some of them. Also a pair of nodes whose first one is tapped.

import { expect } from 'vitest'
import type { ReceiveSlots } from '../../../dataplane/driver/receive-slots.ts'
import type { SendBatch } from '../../../dataplane/driver/send-batch.ts'
import type { UnderlaySocket } from '../../../dataplane/driver/underlay-socket.ts'
import type { DropReason } from '../../../dataplane/drop-reason.ts'
import { gather } from '../../../dataplane/io/memory/memory-device.ts'
import type { PacketMemory } from '../../../dataplane/memory/packet-memory.ts'
import * as virtioNet from '../../../dataplane/wire/virtio-net.ts'
import { ENCAP_BYTES } from '../wire/vxlan-frame.ts'
import { type EnginePair, type NodeOptions, wrappedPair } from './engine-pair.ts'
import { viewOf } from './packets.ts'
import { packetsOf } from './resplit.ts'

/** One message of a batch, as the socket received it. */
export interface SentMessage {
  readonly address: number
  readonly port: number
  readonly tos: number
  /** Size at which the kernel is to segment, 0 for a single datagram. */
  readonly segmentSize: number
  readonly frames: readonly Uint8Array[]
}

export class UnderlayTap implements UnderlaySocket {
  maxSegments: number
  readonly messages: SentMessage[] = []
  /** Send calls, each with any number of messages. */
  sends = 0
  /** Errno for a message, 0 to let it pass. */
  refuse: (message: SentMessage) => number = () => 0
  /** Marks every received datagram as truncated by the kernel. */
  truncates = false
  readonly #inner: UnderlaySocket
  readonly #memory: PacketMemory

  readonly #encapBytes: number

  /** `encapBytes` precede the inner packet in each frame. */
  constructor(inner: UnderlaySocket, memory: PacketMemory, encapBytes: number) {
    this.#encapBytes = encapBytes
    this.#inner = inner
    this.#memory = memory
    this.maxSegments = inner.maxSegments
  }

  receive(slots: ReceiveSlots): number {
    const received = this.#inner.receive(slots)
    if (this.truncates) slots.truncated.fill(1)
    return received
  }

  send(batch: SendBatch): void {
    this.sends += 1
    this.#inner.send(batch)
    for (let message = 0; message < batch.count; message++) {
      const sent = readMessage(this.#memory, batch, message)
      this.messages.push(sent)
      batch.errno[message] ||= this.refuse(sent)
    }
  }

  /** Frames sent since the last call, in order. */
  takeFrames(): Uint8Array[] {
    return this.messages.splice(0).flatMap((message) => message.frames)
  }

  /** Inner packets sent since the last call, in order. */
  takePackets(): Uint8Array[] {
    return this.takeFrames().map((frame) => frame.slice(this.#encapBytes))
  }
}

/** A message of a batch, copied from packet memory and segmented as the kernel would segment it. */
export function readMessage(memory: PacketMemory, batch: SendBatch, message: number): SentMessage {
  const bytes = gather(memory, batch.iovecAt(message), batch.iovecCount[message]!)
  const segmentSize = batch.segmentSize(message)
  const step = segmentSize || Math.max(bytes.length, 1)
  const frames: Uint8Array[] = []
  for (let at = 0; at < bytes.length; at += step) frames.push(bytes.subarray(at, at + step))
  return { address: batch.peer[message]!, port: batch.port[message]!, tos: batch.tos[message]!, segmentSize, frames }
}

/** Nodes A and B; what A sends is recorded. */
export function tappedPair(options: NodeOptions = {}): EnginePair & { readonly tap: UnderlayTap } {
  const encapBytes = options.encapsulation === 'udp' ? 0 : ENCAP_BYTES
  const { socket, ...pair } = wrappedPair((inner, memory) => new UnderlayTap(inner, memory, encapBytes), options)
  return { ...pair, tap: socket }
}

/** Sends one read from the TUN of a new node A. Returns the pair, A's ICMP `answers`, and what B has `written`. */
export function cross(read: Uint8Array, options: NodeOptions = {}) {
  const pair = tappedPair(options)
  pair.a.sendFromTun(read)
  return { ...pair, answers: pair.a.takeWritten(), written: pair.b.receive() }
}

/** The inner packets that node A sends for one read from its TUN. */
export const packetsSentFor = (read: Uint8Array): Uint8Array[] => cross(read).tap.takePackets()

/** Asserts that node A sends nothing for a read, and counts it under that reason. Returns what {@link cross} does. */
export function expectOutboundDrop(read: Uint8Array, reason: DropReason, options: NodeOptions = {}) {
  const pair = cross(read, options)
  expect(pair.tap.messages).toEqual([])
  const isSuper = reason !== 'vnet-inconsistent' && virtioNet.getGsoSize(viewOf(read), 0) > 0
  const packets = isSuper ? packetsOf(read) : [read.subarray(virtioNet.HEADER_LEN)]
  const bytes = packets.reduce((sum, { length }) => sum + length, 0)
  expect(pair.a.counters.dropped('outbound', reason)).toEqual({ packets: packets.length, bytes })
  return pair
}
