// The step "wait": puts a packet into the outbound backlog if it cannot leave now, and takes it out again when its flow has its turn.
//
// Beside a backlog most bytes will wait too, so packets are read where they would wait. A large super-packet is segmented where it
// lies, and is never copied. Only for a slow card does it leave in parts.
import { MAX_DATAGRAM_BYTES } from '../../driver/send-batch.ts'
import type { PacketMemory } from '../../memory/packet-memory.ts'
import * as virtioNet from '../../wire/virtio-net.ts'
import { type Counters, cellOf } from '../accounting/counters.ts'
import type { Card } from '../card/card.ts'
import { InnerPacket } from '../inner/inner-packet.ts'
import { copySegments } from '../offload/split.ts'
import type { Backlog } from '../scheduler/backlog.ts'
import type { Flow } from '../scheduler/lane.ts'
import { gsoSizeOf, gsoTypeOf, vnetOf } from './check.ts'

const HELD_PACKETS = cellOf('outbound.held-for-card')

/** An `at` is the offset of an IP header, behind a virtio-net header. A `freeAt` is the place where the next frame is built. */
export class OutboundWait {
  /** Where the last {@link release} has left its packet. */
  releasedAt = 0
  readonly backlog: Backlog
  readonly card: Card
  readonly #memory: PacketMemory
  readonly #counters: Counters
  readonly #packet = new InnerPacket()
  #flow: Flow | null = null

  constructor(memory: PacketMemory, card: Card, counters: Counters) {
    this.backlog = card.backlog
    this.card = card
    this.#memory = memory
    this.#counters = counters
  }

  get mayRead(): boolean {
    return this.backlog.readsLeft > 0
  }

  /** Returns the offset for the next read, which is `otherwise` unless its packet is likely to wait. */
  placeToRead(otherwise: number): number {
    const isLikely = !this.backlog.isEmpty || (this.card.isLimiting && this.backlog.hasMemory)
    return isLikely ? this.backlog.nextLargeAt : otherwise
  }

  /** Counts a packet of `length` bytes, and returns whether {@link hold} must see it. */
  countRead(length: number): boolean {
    this.backlog.countRead(virtioNet.HEADER_LEN + length)
    return this.backlog.hasMemory && (this.backlog.isBehind || this.card.isInUse)
  }

  /** Returns true if the packet for the peer with that signed ID has joined the backlog, or false if it may leave now. */
  hold(packet: InnerPacket, length: number, peer: number): boolean {
    const { backlog } = this
    const bytes = virtioNet.HEADER_LEN + length
    const lane = this.card.laneOf(peer)
    const flow = backlog.flowToWaitIn(lane, backlog.hashOf(packet), bytes)
    if (flow === null) return false
    const record = backlog.push(lane, flow, packet, bytes)
    if (record !== vnetOf(packet.at)) this.#memory.move(record, vnetOf(packet.at), bytes)
    return true
  }

  /** Returns the offset at which the engine may use a packet. A single packet is sent in place, so it must lie at `freeAt`. */
  lendOrCopy(at: number, length: number, freeAt: number): number {
    if (at === freeAt || (length > 0 && gsoTypeOf(this.#memory.view, at) !== virtioNet.GSO_NONE)) return at
    this.#memory.move(vnetOf(freeAt), vnetOf(at), virtioNet.HEADER_LEN + length)
    return freeAt
  }

  /** Returns whether the turn releases another packet. */
  selectNext(): boolean {
    this.#flow = this.backlog.next()
    return this.#flow !== null
  }

  /** Takes the selected packet, or as many of its segments as may leave, to {@link releasedAt}. Returns their length. */
  release(freeAt: number): number {
    const { backlog } = this
    const { view } = this.#memory
    const flow = this.#flow!
    const packet = this.#packet
    const at = backlog.firstAt(flow) + virtioNet.HEADER_LEN
    let length = backlog.firstLength(flow) - virtioNet.HEADER_LEN
    packet.read(view, at, length)
    const gsoSize = gsoSizeOf(view, packet, length)
    const segments = packet.segments(gsoSize)
    const first = flow.sentSegments
    const count = segments === 1 ? 1 : Math.min(this.#segmentsThatFit(flow, gsoSize), segments - first)
    if (backlog.hasWaitedForCard(flow)) this.#counters.add(HELD_PACKETS, count)

    if (count === segments) this.releasedAt = this.lendOrCopy(at, length, freeAt)
    else {
      this.releasedAt = freeAt
      length = copySegments(this.#memory, packet, first, count, freeAt)
    }
    flow.sentSegments += count
    if (flow.sentSegments === segments) backlog.release(flow)
    else backlog.releasePart(flow, count * gsoSize)
    return length
  }

  #segmentsThatFit(flow: Flow, gsoSize: number): number {
    const { verdict } = this.backlog
    const lane = flow.lane!
    // One lost segment is as good a signal as a whole super-packet.
    if (verdict === 'signal') return 1
    if (verdict !== 'pass') return MAX_DATAGRAM_BYTES
    // With a large quantum, a flow may overdraw its credit and its lane's room, so that its super-packets stay whole.
    const staysWhole = lane.budget.quantumBytes >= MAX_DATAGRAM_BYTES && !lane.budget.isTotalSpent
    return staysWhole ? MAX_DATAGRAM_BYTES : Math.ceil(Math.min(flow.credit, this.backlog.roomOf(lane)) / gsoSize)
  }
}
