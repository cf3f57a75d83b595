// A byte stream from node A to node B in TCP super-packets, with faults on the underlay between them: a sender that
// fills a window and retransmits what is missing, a receiver that orders the segments, SHA-256 over what either of them
// processed.
import { createHash } from 'node:crypto'
import type { UnderlaySocket } from '../../../dataplane/driver/underlay-socket.ts'
import type { PacketMemory } from '../../../dataplane/memory/packet-memory.ts'
import * as ipv4 from '../../../dataplane/wire/ipv4.ts'
import * as tcp from '../../../dataplane/wire/tcp.ts'
import { type MemoryNode, type Written, wrappedPair } from '../engine/engine-pair.ts'
import { FaultInjector, type Faults } from '../engine/fault-injector.ts'
import { fromTun, superFromTun, tcpPacket, viewOf } from '../engine/packets.ts'
import { seededRandom } from '../wire/seeded-random.ts'

const MSS = 1408
const SEGMENTS_PER_WRITE = 45
const WINDOW_SEGMENTS = 32 * SEGMENTS_PER_WRITE
/** In the gigabyte form, half of it comes before the wrap. */
const FIRST_SEQUENCE = 2 ** 32 - 2 ** 29
/** Repeats after a number of bytes that is no power of two, so that a misplaced segment has wrong bytes. */
const PATTERN_BYTES = 7 * 1024 * 1024 - 13
/** Frames of one super-packet, their copies, and those held back, each in its own slot. */
const QUEUE_LENGTH = 128

export interface TransferPlan {
  /** A multiple of one super-packet's payload is not needed. */
  readonly bytes: number
  readonly faults: Faults
  readonly seed: number
}

export interface TransferResult {
  readonly sent: string
  readonly received: string
  /** Segments that were retransmitted. */
  readonly repeated: number
  /** Segments that arrived more than once. */
  readonly duplicates: number
  /** Writes to B's TUN. */
  readonly writes: number
  readonly b: MemoryNode
}

/** Hashes segments in order, whatever the order of arrival. */
class Receiver {
  /** First segment that is missing. */
  base = 0
  duplicates = 0
  readonly hash = createHash('sha256')
  readonly #total: number
  readonly #held = new Map<number, Uint8Array>()

  constructor(total: number) {
    this.#total = total
  }

  has(segment: number): boolean {
    return segment < this.base || this.#held.has(segment)
  }

  take({ packet }: Written): void {
    const headerBytes = ipv4.HEADER_LEN + tcp.HEADER_LEN
    const sequence = tcp.getSequence(viewOf(packet), ipv4.HEADER_LEN)
    const position = (sequence - FIRST_SEQUENCE + 2 ** 32) % 2 ** 32
    if (position % MSS !== 0) throw new Error(`a segment at ${position}`)
    for (let at = headerBytes, segment = position / MSS; at < packet.length; at += MSS, segment++) {
      const payload = packet.subarray(at, at + MSS)
      if (payload.length !== Math.min(MSS, this.#total - segment * MSS))
        throw new Error(`segment ${segment} is truncated`)
      if (this.has(segment)) this.duplicates++
      else this.#held.set(segment, payload)
    }
    for (let next = this.#held.get(this.base); next !== undefined; next = this.#held.get(this.base)) {
      this.hash.update(next)
      this.#held.delete(this.base++)
    }
  }
}

const PATTERN = createHash('shake128', { outputLength: PATTERN_BYTES }).digest()

/** Bytes `from` to `to` of a stream that repeats the pattern. */
function streamBytes(from: number, to: number): Uint8Array {
  const start = from % PATTERN_BYTES
  const bytes = PATTERN.subarray(start, start + to - from)
  return bytes.length === to - from ? bytes : Buffer.concat([bytes, PATTERN], to - from)
}

export function transfer({ bytes, faults, seed }: TransferPlan): TransferResult {
  const inject = (socket: UnderlaySocket, memory: PacketMemory) =>
    new FaultInjector(socket, memory, faults, seededRandom(seed))
  const { a, b, socket: injector } = wrappedPair(inject, { queueLength: QUEUE_LENGTH })
  const sentHash = createHash('sha256')
  const receiver = new Receiver(bytes)
  const segments = Math.ceil(bytes / MSS)
  let repeated = 0
  let writes = 0
  const exchange = (packet: Uint8Array): void => {
    a.sendFromTun(packet)
    for (const written of b.receive()) {
      receiver.take(written)
      writes++
    }
  }
  const packetOf = (first: number, count: number, checksum: 'good' | 'partial'): Uint8Array => {
    const payload = streamBytes(first * MSS, Math.min((first + count) * MSS, bytes))
    return tcpPacket({ payload, sequence: (FIRST_SEQUENCE + first * MSS) % 2 ** 32, identification: first, checksum })
  }
  const repeatMissing = (next: number): void => {
    for (let segment = receiver.base; segment < next; segment++) {
      if (receiver.has(segment)) continue
      exchange(fromTun(packetOf(segment, 1, 'good')))
      repeated++
    }
  }
  for (let next = 0; next < segments; next += SEGMENTS_PER_WRITE) {
    while (next + SEGMENTS_PER_WRITE - receiver.base > WINDOW_SEGMENTS) repeatMissing(next)
    const packet = packetOf(next, SEGMENTS_PER_WRITE, 'partial')
    sentHash.update(packet.subarray(ipv4.HEADER_LEN + tcp.HEADER_LEN))
    exchange(superFromTun(packet, MSS))
  }
  injector.flush()
  for (const written of b.receive()) receiver.take(written)
  while (receiver.base < segments) repeatMissing(segments)
  const { duplicates } = receiver
  return { sent: sentHash.digest('hex'), received: receiver.hash.digest('hex'), repeated, duplicates, writes, b }
}
