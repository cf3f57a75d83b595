// Tells the sender of a packet from a standing queue to slow down: by a congestion mark (RFC 3168), or else by a drop.
import type { PacketMemory } from '../../memory/packet-memory.ts'
import type { Direction } from '../../step.ts'
import * as ipv4 from '../../wire/ipv4.ts'
import { type Counters, cellOf } from '../accounting/counters.ts'
import { CE, ECN_MASK, setEcn } from '../inner/ecn.ts'
import type { InnerPacket } from '../inner/inner-packet.ts'

/** Smaller packets are requests and ACKs, which build no queue, and whose loss may cost a timeout. */
const MIN_BULK_BYTES = 1000

export class CongestionSignal {
  /** How many of the next packets of bulk are to be marked or dropped. */
  due = 0
  readonly #memory: PacketMemory
  readonly #counters: Counters
  readonly #markedCell: number

  constructor(memory: PacketMemory, counters: Counters, direction: Direction) {
    this.#memory = memory
    this.#counters = counters
    this.#markedCell = cellOf(`${direction}.congestion-marks`)
  }

  /**
   * Gives a signal that is due, if `packet` can carry it. Returns the reason if the packet is to be dropped. Of the packets
   * without ECN only TCP is dropped: other senders may neither slow down nor send again.
   */
  give(packet: InnerPacket): 'standing-queue' | null {
    if (this.due === 0 || packet.length < MIN_BULK_BYTES || packet.headerBytes === 0) return null
    const hasEcn = (packet.tos & ECN_MASK) !== 0
    if (!hasEcn && packet.protocol !== ipv4.PROTOCOL_TCP) return null
    this.due -= 1
    if (!hasEcn) return 'standing-queue'
    setEcn(this.#memory, packet, CE)
    this.#counters.add(this.#markedCell, 1)
    return null
  }
}
