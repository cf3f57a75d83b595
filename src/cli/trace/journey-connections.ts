// Feeds the journeys of a trace into a table of connections.
import type { ConnectionTable } from '../../tools/connections/connection-table.ts'
import { type CaptureRun, filterScope, millisecondsOfNs } from '../../tools/connections/observation.ts'
import { observeJourney } from '../../tools/connections/observe-journey.ts'
import { TimeOrder } from '../../tools/connections/time-order.ts'
import type { Journey, JourneySource } from '../../tools/trace/journey/journey.ts'

/** Milliseconds by which a journey may be late, without the wait for another node. */
const REORDER_MS = 600

export class JourneyConnections {
  readonly #source: JourneySource
  readonly #table: ConnectionTable
  readonly #order: TimeOrder
  readonly #run: CaptureRun
  readonly #delayMs: number
  #latestMs = 0
  #advancedMs = 0
  #lostRecords = 0
  #hasRead = false

  /** `filter` is the one by which the daemons record now. */
  constructor(source: JourneySource, table: ConnectionTable, filter: string, maxDelayMs: number) {
    this.#source = source
    this.#table = table
    this.#order = new TimeOrder(table)
    const selections = source.coverage.map(({ selection }) => selection)
    this.#run = {
      number: 1,
      filter: selections.includes(null) ? 'one-way' : filterScope([filter, ...selections].join(' ')),
    }
    this.#delayMs = REORDER_MS + (source.coverage.length > 1 ? maxDelayMs : 0)
  }

  add(journey: Journey, isSelected: boolean): void {
    this.#noteGap()
    const { timeNs } = journey.traces[0]
    for (const packet of observeJourney(journey, this.#run)) this.#order.add(packet, isSelected)
    this.#hasRead = true
    this.#latestMs = Math.max(this.#latestMs, millisecondsOfNs(timeNs))
    if (this.#latestMs > this.#advancedMs + REORDER_MS) this.#advance(this.#latestMs)
  }

  /** Lets the time pass in a live trace without packets. */
  poll(): void {
    this.#noteGap()
    if (!this.#hasRead) this.#advance(Date.now())
    this.#hasRead = false
  }

  /** `isReadToEnd`: no count has cut the journeys short, so there were no packets after the last one. */
  end(isReadToEnd: boolean): void {
    this.#noteGap()
    const { context } = this.#table
    const endMs = Math.min(...this.#source.coverage.map(({ untilNs }) => millisecondsOfNs(untilNs ?? 0n)))
    this.#order.end()
    if (isReadToEnd) context.advance(endMs)
    // The files of several nodes end at different times.
    if (this.#source.coverage.length > 1 && this.#latestMs > endMs + REORDER_MS) context.addGap(endMs, Infinity)
  }

  #advance(nowMs: number): void {
    this.#advancedMs = nowMs
    this.#order.advance(nowMs - this.#delayMs)
  }

  #noteGap(): void {
    const { lostRecords, coverage } = this.#source
    if (lostRecords === this.#lostRecords) return
    this.#lostRecords = lostRecords
    this.#table.context.addGap(
      this.#latestMs - this.#delayMs,
      Math.max(...coverage.map(({ sinceNs }) => millisecondsOfNs(sinceNs))),
    )
  }
}
