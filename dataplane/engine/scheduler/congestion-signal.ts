// Tells the sender of a packet from a standing queue to slow down: by a congestion mark (RFC 3168), or else by a drop.
import type { CongestionReason } from '../../drop-reason.ts'
import type { PacketMemory } from '../../memory/packet-memory.ts'
import type { Direction } from '../../step.ts'
import * as ipv4 from '../../wire/ipv4.ts'
import { type Counters, cellOf } from '../accounting/counters.ts'
import { LARGE_PACKET_BYTES } from '../inner/bulk.ts'
import { CE, ECN_MASK, setEcn } from '../inner/ecn.ts'
import type { InnerPacket } from '../inner/inner-packet.ts'
import type { Backlog } from './backlog.ts'
import { HeavyFlows } from './heavy-flows.ts'

export class CongestionSignal {
  readonly #memory: PacketMemory
  readonly #counters: Counters
  readonly #markedCell: number
  readonly #heavyFlows: HeavyFlows | null

  constructor(memory: PacketMemory, counters: Counters, direction: Direction, backlog?: Backlog) {
    this.#heavyFlows = backlog === undefined ? null : new HeavyFlows(memory.view, backlog)
    this.#memory = memory
    this.#counters = counters
    this.#markedCell = cellOf(`${direction}.congestion-marks`)
  }

  /** True while {@link markOrDrop} must see every packet. */
  get isActive(): boolean {
    return this.#heavyFlows?.backlog.isCrowded === true
  }

  /** Gives a signal that is due, if `packet` can carry it. Returns the reason if the packet is to be dropped. */
  markOrDrop(packet: InnerPacket): CongestionReason | null {
    if (!this.isActive) return null
    const verdict = this.#heavyFlows?.evaluate(packet, canCarrySignal(packet))
    if (verdict !== 'signal') return verdict === 'shed' ? 'backlog-full' : null
    return this.signal(packet)
  }

  /** Marks the packet, or returns the reason for dropping it. */
  signal(packet: InnerPacket): CongestionReason | null {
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
