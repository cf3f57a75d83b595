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

class Connection {
  hash = 0
  highestSequence = 0
  acknowledgment = 0
  lastPacketMs = Number.NEGATIVE_INFINITY
  /** The state of source-ports.ts. */
  port = 0
  hasOwnPort = false
}

export class ConnectionTable {
  /** That of the last tracked packet. */
  connection = new Connection()
  readonly #view: DataView
  readonly #clock: CachedClock
  /** A slot gets its object when it is first used. */
  readonly #slots: (Connection | null)[] = Array.from({ length: SLOTS }, () => null)

  constructor(view: DataView, clock: CachedClock) {
    this.#view = view
    this.#clock = clock
  }

  /** A retransmission after a pause is a timeout, and so is the ACK of one that the other end has sent. */
  track(packet: InnerPacket, hash: number): 'new' | 'progress' | 'repeat' | 'timeout' {
    const { flags, acknowledgment } = packet
    const flagBytes = (flags & (tcp.FLAG_SYN | tcp.FLAG_FIN)) === 0 ? 0 : 1
    const bytes = packet.length - packet.headerBytes + flagBytes
    const end = (packet.sequence + bytes) | 0
    const connection = this.#find(hash)
    // The numbers wrap, so the sign of the difference orders them (RFC 9293 §3.4).
    const newBytes = (end - connection.highestSequence) | 0
    const isNew = connection.hash !== hash || ((flags & tcp.FLAG_SYN) !== 0 && newBytes !== 0)
    const hasProgress = (bytes > 0 && newBytes > 0) || acknowledgment !== connection.acknowledgment
    const { nowMs } = this.#clock
    const hasPaused = nowMs - connection.lastPacketMs >= TIMEOUT_MS

    this.connection = connection
    connection.hash = hash
    connection.acknowledgment = acknowledgment
    connection.lastPacketMs = nowMs
    if (isNew || newBytes > 0) connection.highestSequence = end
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
    if ((packet.flags & (tcp.FLAG_SYN | tcp.FLAG_FIN | tcp.FLAG_PSH)) !== 0) return true
    return packet.length - packet.headerBytes > 1 || tcp.getFirstSackBytes(this.#view, header) > 1
  }

  #find(hash: number): Connection {
    const first = hash & (SLOTS - BUCKET_SLOTS)
    let oldest: Connection | null = null
    for (let slot = first; slot < first + BUCKET_SLOTS; slot++) {
      const connection = this.#slots[slot] ?? this.#create(slot)
      if (connection.hash === hash || connection.lastPacketMs < 0) return connection
      if (oldest === null || connection.lastPacketMs < oldest.lastPacketMs) oldest = connection
    }
    return oldest!
  }

  #create(slot: number): Connection {
    this.#slots[slot] = new Connection()
    return this.#slots[slot]
  }
}
