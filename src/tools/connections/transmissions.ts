// Counts how often a packet was sent. `tcpdump -i any` shows one transmission once for each device that it crosses.
import { elapsedMs, isSamePoint, type Observation, type PacketEnds } from './observation.ts'

/** Half of Linux's shortest retransmission timeout, and far more than a packet needs to cross a host. */
export const MIN_RETRANSMISSION_GAP_MS = 100

export class Transmissions {
  readonly first: Observation
  /** The latest copy, at any capture point. */
  last: Observation
  /** The last copy of the transmission that got farthest. The latest one may still be under way. */
  farthest: Observation
  /** The last copy of the transmission before the latest one. */
  beforeRepeat: Observation | null = null
  count = 1
  /** Whether any copy of the latest transmission has a wrong checksum. */
  hasWrongChecksum: boolean
  /** The latest transmission, at the capture point of the first one. */
  counted: Observation
  #copies = 1
  #mostCopies = 1

  constructor(packet: Observation) {
    this.first = packet
    this.farthest = packet
    this.last = packet
    this.counted = packet
    this.hasWrongChecksum = packet.wrongChecksum !== null
  }

  /** The sender and the receiver, as NAT hides them from each other. */
  get ends(): PacketEnds {
    return { source: this.first.source, destination: this.last.destination }
  }

  /** A response follows its `request` at once, so a repeated request tells it from a copy where the time cannot. */
  add(packet: Observation, request?: Transmissions): this {
    const previous = this.last
    this.last = packet
    const gapMs = elapsedMs(this.counted, packet) ?? Infinity
    const wasRequestedAgain = request !== undefined && request.counted.number > this.counted.number
    if (isSamePoint(this.first, packet) && (gapMs >= MIN_RETRANSMISSION_GAP_MS || wasRequestedAgain)) {
      this.count++
      this.beforeRepeat = previous
      this.#copies = 0
      this.counted = packet
      this.hasWrongChecksum = false
    }
    if (packet.wrongChecksum !== null) this.hasWrongChecksum = true
    this.#noteCopy(packet)
    return this
  }

  #noteCopy(packet: Observation): void {
    this.#copies++
    if (this.#copies < this.#mostCopies) return
    this.#mostCopies = this.#copies
    // Two nodes can give their copies the same time, but a packet does not return to the first one.
    if (packet.node !== this.first.node || this.farthest.node === this.first.node) this.farthest = packet
  }
}
