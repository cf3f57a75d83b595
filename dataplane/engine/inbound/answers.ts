// Recognises the packets of a peer which prove that it receives the packets of this node. Requests, retransmissions and
// datagrams of UDP prove nothing: they also arrive while the peer's firewall drops everything from here.
import * as icmpv4 from '../../wire/icmpv4.ts'
import * as icmpv6 from '../../wire/icmpv6.ts'
import * as ipv4 from '../../wire/ipv4.ts'
import * as tcp from '../../wire/tcp.ts'
import type { InnerPacket } from '../inner/inner-packet.ts'
import { icmpTypeOf } from '../inner/probe.ts'

/** Connections that are remembered, as a power of two. A collision only delays the proof by one segment. */
const SLOT_BITS = 10
/** 2^32 divided by the golden ratio, which spreads keys over the slots. */
const HASH_FACTOR = 0x9e3779b1 | 0

export class Answers {
  readonly #view: DataView
  /** Each has the highest numbers of its connection. */
  readonly #slots = Array.from({ length: 1 << SLOT_BITS }, () => ({ key: 0, sequence: 0, acknowledgment: 0 }))

  constructor(view: DataView) {
    this.#view = view
  }

  /** Returns whether a packet from the peer with that signed ID is a response. Allocates nothing. */
  isAnswer(packet: InnerPacket, peer: number): boolean {
    if (packet.protocol === ipv4.PROTOCOL_TCP) return packet.headerBytes > 0 && this.#advances(packet, peer)
    const type = icmpTypeOf(this.#view, packet)
    if (type < 0) return false
    if (packet.version === 4) return type === icmpv4.TYPE_ECHO_REPLY || icmpv4.isError(type)
    return type === icmpv6.TYPE_ECHO_REPLY || icmpv6.isError(type)
  }

  /** A connection advances for longer than one window only while both directions pass. */
  #advances({ ports, flags, sequence, acknowledgment }: InnerPacket, peer: number): boolean {
    if ((flags & tcp.FLAG_ACK) === 0) return false
    const key = ports ^ peer
    const slot = this.#slots[Math.imul(key, HASH_FACTOR) >>> (32 - SLOT_BITS)]!
    const isKnown = slot.key === key && (flags & tcp.FLAG_SYN) === 0
    // The numbers wrap, so the sign of the difference orders them (RFC 9293 §3.4).
    const hasNewData = ((sequence - slot.sequence) | 0) > 0
    const acknowledgesMore = ((acknowledgment - slot.acknowledgment) | 0) > 0
    slot.key = key
    if (hasNewData || !isKnown) slot.sequence = sequence
    if (acknowledgesMore || !isKnown) slot.acknowledgment = acknowledgment
    // The first segment of a connection is a response only if it accepts or refuses a SYN.
    return isKnown ? hasNewData || acknowledgesMore : (flags & (tcp.FLAG_SYN | tcp.FLAG_RST)) !== 0
  }
}
