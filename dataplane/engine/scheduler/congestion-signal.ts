// Tells the sender of a packet from a standing queue to slow down: by a congestion mark (RFC 3168), or else by a drop.
import type { CongestionReason } from '../../drop-reason.ts'
import type { PacketMemory } from '../../memory/packet-memory.ts'
import type { Direction } from '../../step.ts'
import * as ipv4 from '../../wire/ipv4.ts'
import { type Counters, cellOf } from '../accounting/counters.ts'
import { LARGE_PACKET_BYTES } from '../inner/bulk.ts'
import { CE, ECN_MASK, setEcn } from '../inner/ecn.ts'
import type { InnerPacket } from '../inner/inner-packet.ts'

/** What the engine must do with a packet that leaves a backlog: forward it, signal congestion to its sender, or drop it. */
export type Verdict = 'pass' | 'signal' | 'backlog-full' | 'card-full'

/** The part of a backlog that the step "admit" uses. */
export interface VerdictSource {
  verdict: Verdict
}

export class CongestionSignal {
  readonly #memory: PacketMemory
  readonly #counters: Counters
  readonly #markedCell: number
  readonly #source: VerdictSource

  constructor(
    memory: PacketMemory,
    counters: Counters,
    direction: Direction,
    source: VerdictSource = { verdict: 'pass' },
  ) {
    this.#source = source
    this.#memory = memory
    this.#counters = counters
    this.#markedCell = cellOf(`${direction}.congestion-marks`)
  }

  /** True while {@link markOrDrop} must see every packet. */
  get isActive(): boolean {
    return this.#source.verdict !== 'pass'
  }

  /** Returns the reason if the packet is to be dropped. Of the frames of a GRO batch, only one gets a signal. */
  markOrDrop(packet: InnerPacket): CongestionReason | null {
    const { verdict } = this.#source
    if (verdict !== 'signal') return verdict === 'pass' ? null : verdict
    if (!canCarrySignal(packet)) return null
    this.#source.verdict = 'pass'
    if (!hasEcn(packet)) return 'standing-queue'
    setEcn(this.#memory, packet, CE)
    this.#counters.add(this.#markedCell, 1)
    return null
  }
}

/**
 * Of the packets without ECN only TCP gets a signal: other senders may neither slow down nor send again. Small packets build no
 * queue, and the loss of one may cost a timeout.
 */
export function canCarrySignal(packet: InnerPacket): boolean {
  const isLarge = packet.length >= LARGE_PACKET_BYTES && packet.headerBytes > 0
  return isLarge && (hasEcn(packet) || packet.protocol === ipv4.PROTOCOL_TCP)
}

function hasEcn(packet: InnerPacket): boolean {
  return (packet.tos & ECN_MASK) !== 0
}
