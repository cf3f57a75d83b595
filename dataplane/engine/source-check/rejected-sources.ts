// Sources that the source check rejected, for status and log. Bounded and made of fixed arrays: a flood of bad packets
// costs no memory, and a packet that passes is not recorded.
import type { DropReason } from '../../drop-reason.ts'
import type { UnderlayAddress } from '../../forwarding/remote-vtep.ts'
import type { InnerPacket } from '../inner/inner-packet.ts'
import { readAddress } from '../inner/read-address.ts'
import type { PeerAddresses } from './peer-addresses.ts'

/** One more replaces the one that was seen longest ago. */
export const MAX_REJECTED_SOURCES = 32

/** Words of the longest address. */
const WORDS = 4

/** Packets of one inner source from one outer source, rejected for one reason. */
export interface RejectedSource {
  readonly outerSource: UnderlayAddress
  /** Unsigned 32-bit IPv4 or 128-bit IPv6 address. */
  readonly innerSource: number | bigint
  readonly reason: DropReason
  readonly packets: number
  /** Wall clock, milliseconds since 1970. */
  readonly lastSeenMs: number
}

export class RejectedSources {
  readonly #nowMs: () => number
  readonly #peerAddresses: PeerAddresses
  readonly #outer = new Int32Array(MAX_REJECTED_SOURCES)
  readonly #version = new Uint8Array(MAX_REJECTED_SOURCES)
  readonly #inner = new DataView(new ArrayBuffer(MAX_REJECTED_SOURCES * WORDS * 4))
  readonly #reason: (DropReason | null)[] = Array(MAX_REJECTED_SOURCES).fill(null)
  readonly #packets = new Float64Array(MAX_REJECTED_SOURCES)
  readonly #lastSeenMs = new Float64Array(MAX_REJECTED_SOURCES)
  #count = 0

  /** `nowMs` is the engine's clock: any origin, only differences count. */
  constructor(nowMs: () => number, peerAddresses: PeerAddresses) {
    this.#nowMs = nowMs
    this.#peerAddresses = peerAddresses
  }

  get isEmpty(): boolean {
    return this.#count === 0
  }

  /** Records a rejected packet from `outerSource`, a signed peer ID. */
  record(view: DataView, packet: InnerPacket, outerSource: number, reason: DropReason): void {
    let index = 0
    while (index < this.#count && !this.#is(index, view, packet, outerSource, reason)) index++
    if (index === this.#count) index = this.#begin(view, packet, outerSource, reason)
    this.#packets[index]! += 1
    this.#lastSeenMs[index] = this.#nowMs()
  }

  /** Returns and forgets everything recorded since the last call. `wallMs` is the current wall-clock time. */
  take(wallMs: number): RejectedSource[] {
    const nowMs = this.#nowMs()
    const taken = Array.from({ length: this.#count }, (_, index) => ({
      outerSource: this.#peerAddresses.addressOf(this.#outer[index]!),
      innerSource: readAddress(this.#inner, this.#version[index]!, index * WORDS * 4),
      reason: this.#reason[index]!,
      packets: this.#packets[index]!,
      lastSeenMs: Math.round(wallMs - (nowMs - this.#lastSeenMs[index]!)),
    }))
    this.#count = 0
    return taken
  }

  #is(index: number, view: DataView, packet: InnerPacket, outerSource: number, reason: DropReason): boolean {
    if (this.#outer[index] !== outerSource || this.#version[index] !== packet.version) return false
    if (this.#reason[index] !== reason) return false
    for (let done = 0; done < packet.addressBytes / 2; done += 4) {
      if (this.#inner.getInt32(index * WORDS * 4 + done) !== view.getInt32(packet.addressesAt + done)) return false
    }
    return true
  }

  #begin(view: DataView, packet: InnerPacket, outerSource: number, reason: DropReason): number {
    const index = this.#count < MAX_REJECTED_SOURCES ? this.#count++ : this.#oldest()
    this.#outer[index] = outerSource
    this.#version[index] = packet.version
    for (let done = 0; done < packet.addressBytes / 2; done += 4) {
      this.#inner.setInt32(index * WORDS * 4 + done, view.getInt32(packet.addressesAt + done))
    }
    this.#reason[index] = reason
    this.#packets[index] = 0
    return index
  }

  #oldest(): number {
    let oldest = 0
    for (let index = 1; index < MAX_REJECTED_SOURCES; index++) {
      if (this.#lastSeenMs[index]! < this.#lastSeenMs[oldest]!) oldest = index
    }
    return oldest
  }
}
