// Passes packets to a table in the order of their times. Each node reports its packets with another delay.
import type { ConnectionTable } from './connection-table.ts'
import type { Observation } from './observation.ts'

const MAX_HELD_PACKETS = 50_000

export class TimeOrder {
  readonly table: ConnectionTable
  readonly #held: { readonly packet: Observation; readonly timeMs: number; readonly isSelected: boolean }[] = []

  constructor(table: ConnectionTable) {
    this.table = table
  }

  add(packet: Observation, isSelected = true): void {
    this.#held.push({ packet, timeMs: packet.timeMs ?? 0, isSelected })
    if (this.#held.length >= MAX_HELD_PACKETS) this.#pass(MAX_HELD_PACKETS / 2)
  }

  /** Passes on the packets up to a time until which all nodes have reported. */
  advance(untilMs: number): void {
    this.#pass(this.#held.filter(({ timeMs }) => timeMs <= untilMs).length)
    this.table.context.advance(untilMs)
  }

  end(): void {
    this.#pass(this.#held.length)
  }

  /** Passes on the oldest packets. */
  #pass(count: number): void {
    this.#held.sort((a, b) => a.timeMs - b.timeMs)
    for (const { packet, isSelected } of this.#held.splice(0, count)) {
      this.table.add({ ...packet, number: this.table.lastNumber + 1 }, isSelected)
    }
  }
}
