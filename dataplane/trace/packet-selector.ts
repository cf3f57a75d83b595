// Decides from the inner packet whether a reader wants it: by a BPF program, and by a sample of flows.
import { choiceOf, flowHash, hasPorts } from '../encap/flow-hash.ts'
import { InnerPacket } from '../engine/inner/inner-packet.ts'
import { type Selection, SKIP_FLOW, SKIP_PACKET, TRACE_FLOW, TRACE_PACKET } from '../step.ts'
import { type BpfMatcher, type BpfProgram, bpfMatcher } from '../wire/bpf.ts'
import * as ipv4 from '../wire/ipv4.ts'
import * as ipv6 from '../wire/ipv6.ts'

const PORTS_BYTES = 4
/** One bit for each byte of an IPv4 header that changes within a flow: identification (4, 5) and checksum (10, 11). */
const IPV4_CHANGING_BYTES = 0b1100_0011_0000

export class PacketSelector {
  readonly #view: DataView
  readonly #matches: BpfMatcher | null
  readonly #watched: WatchedView
  readonly #sampleOneIn: number
  readonly #packet = new InnerPacket()

  /** @throws RangeError for an invalid program */
  constructor(view: DataView, filter: BpfProgram | null, sampleOneIn: number) {
    this.#view = view
    this.#matches = filter === null ? null : bpfMatcher(filter)
    this.#watched = new WatchedView(view)
    this.#sampleOneIn = sampleOneIn
  }

  /** See StepSink.select. Allocates nothing. */
  select(at: number, length: number): Selection {
    if (this.#sampleOneIn > 1 && !this.#isSampled(at, length)) return SKIP_FLOW
    if (this.#matches === null) return TRACE_FLOW
    const watched = this.#watched
    watched.at = at
    watched.readFlowOnly = true
    if (this.#matches(watched, 0, length, length)) return watched.readFlowOnly ? TRACE_FLOW : TRACE_PACKET
    return watched.readFlowOnly ? SKIP_FLOW : SKIP_PACKET
  }

  /** The hashes of both endpoints are added, so that both directions agree. A malformed packet has no flow and is kept. */
  #isSampled(at: number, length: number): boolean {
    const view = this.#view
    const packet = this.#packet
    if (packet.read(view, at, length) !== null) return true
    const showsPorts = !packet.isFragment && hasPorts(packet.protocol) && packet.length >= packet.ipBytes + PORTS_BYTES
    const ports = showsPorts ? view.getInt32(at + packet.ipBytes) : 0
    const bytes = packet.addressBytes >> 1
    const source = flowHash(view, packet.addressesAt, bytes, ports >>> 16, -1)
    const destination = flowHash(view, packet.addressesAt + bytes, bytes, ports & 0xffff, -1)
    return choiceOf((source + destination) | 0, this.#sampleOneIn) === 0
  }
}

/** A packet as a filter reads it. Notes whether the filter's result holds for the flow, see {@link SKIP_FLOW}. */
class WatchedView {
  at = 0
  readFlowOnly = true
  readonly #view: DataView

  constructor(view: DataView) {
    this.#view = view
  }

  getUint8(offset: number): number {
    return this.#view.getUint8(this.#note(offset, 1))
  }

  getUint16(offset: number): number {
    return this.#view.getUint16(this.#note(offset, 2))
  }

  getUint32(offset: number): number {
    return this.#view.getUint32(this.#note(offset, 4))
  }

  /** Returns the offset in packet memory. */
  #note(offset: number, bytes: number): number {
    const end = offset + bytes
    const changesInIpv4 =
      end > ipv4.HEADER_LEN + PORTS_BYTES || ((IPV4_CHANGING_BYTES >> offset) & ((1 << bytes) - 1)) !== 0
    if (changesInIpv4 && (end > ipv6.HEADER_LEN + PORTS_BYTES || ipv4.getVersion(this.#view, this.at) !== 6)) {
      this.readFlowOnly = false
    }
    return this.at + offset
  }
}
