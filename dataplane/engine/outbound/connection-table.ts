// Tracks the TCP connections that leave this node, and tells from their segments when one has timed out.
import * as tcp from '../../wire/tcp.ts'
import type { InnerPacket } from '../inner/inner-packet.ts'

/** A hash selects a bucket of so many slots, in which a new connection replaces the least recently used. Powers of two. */
const BUCKET_SLOTS = 4
const SLOTS = 8192
/** A little less than Linux's shortest retransmission timeout (TCP_RTO_MIN), milliseconds. */
const TIMEOUT_MS = 150

/** The time is a field, because V8 allocates a fraction that is passed as an argument. */
export interface CachedClock {
  readonly nowMs: number
}

export class ConnectionTable {
  /** The slot of the last tracked packet. */
  slot = 0
  /** The state of source-ports.ts, by slot. */
  readonly port = new Uint8Array(SLOTS)
  readonly hasOwnPort = new Uint8Array(SLOTS)
  readonly #view: DataView
  readonly #clock: CachedClock
  readonly #hash = new Int32Array(SLOTS)
  readonly #highestSequence = new Int32Array(SLOTS)
  readonly #acknowledgment = new Int32Array(SLOTS)
  readonly #lastPacketMs = new Float64Array(SLOTS)

  constructor(view: DataView, clock: CachedClock) {
    this.#view = view
    this.#clock = clock
  }

  /** A retransmission after a pause is a timeout, and so is the ACK of one that the other end has sent. */
  track(packet: InnerPacket, hash: number): 'new' | 'progress' | 'repeat' | 'timeout' {
    const header = packet.at + packet.ipBytes
    const flags = tcp.getFlags(this.#view, header)
    const flagBytes = (flags & (tcp.FLAG_SYN | tcp.FLAG_FIN)) === 0 ? 0 : 1
    const bytes = packet.length - packet.headerBytes + flagBytes
    const end = (tcp.getSequence(this.#view, header) + bytes) | 0
    const acknowledgment = tcp.getAcknowledgment(this.#view, header) | 0
    const slot = this.#find(hash)
    // The numbers wrap, so the sign of the difference orders them (RFC 9293 §3.4).
    const newBytes = (end - this.#highestSequence[slot]!) | 0
    const isNew = this.#hash[slot] !== hash || ((flags & tcp.FLAG_SYN) !== 0 && newBytes !== 0)
    const hasProgress = (bytes > 0 && newBytes > 0) || acknowledgment !== this.#acknowledgment[slot]
    const hasPaused = this.#clock.nowMs - this.#lastPacketMs[slot]! >= TIMEOUT_MS

    this.slot = slot
    this.#hash[slot] = hash
    this.#acknowledgment[slot] = acknowledgment
    this.#lastPacketMs[slot] = this.#clock.nowMs
    if (isNew || newBytes > 0) this.#highestSequence[slot] = end
    if (isNew) return 'new'
    if (hasProgress) return 'progress'
    return hasPaused && this.#showsRetransmission(packet) ? 'timeout' : 'repeat'
  }

  /**
   * Keepalives, window probes and their ACKs make no progress either, but they show no loss. They repeat at most one byte
   * (RFC 9293 §3.8.4). An ACK reports repeated bytes in its first SACK block (RFC 2883).
   */
  #showsRetransmission(packet: InnerPacket): boolean {
    const header = packet.at + packet.ipBytes
    if ((tcp.getFlags(this.#view, header) & (tcp.FLAG_SYN | tcp.FLAG_FIN | tcp.FLAG_PSH)) !== 0) return true
    return packet.length - packet.headerBytes > 1 || tcp.getFirstSackBytes(this.#view, header) > 1
  }

  #find(hash: number): number {
    const first = hash & (SLOTS - BUCKET_SLOTS)
    let oldest = first
    for (let slot = first; slot < first + BUCKET_SLOTS; slot++) {
      if (this.#hash[slot] === hash) return slot
      if (this.#lastPacketMs[slot]! < this.#lastPacketMs[oldest]!) oldest = slot
    }
    return oldest
  }
}
