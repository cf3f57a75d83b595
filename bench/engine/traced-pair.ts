// Two engines whose steps go into rings, as in a worker.
import { ringMemory, takeRecords } from '../../dataplane/trace/record-ring.ts'
import { type RecordingOptions, RingSink } from '../../dataplane/trace/ring-sink.ts'
import { monotonicClock } from '../../dataplane/worker/monotonic-clock.ts'
import { Pair, type Scenario } from './scenario.ts'

/** Packets between two readings of the rings; their records fit. */
const SLICE_PACKETS = 4096

export class TracedPair {
  recordedBytes = 0
  lost = 0
  readonly #pair: Pair
  readonly #rings = [ringMemory(), ringMemory()]

  /** Without options the engines have no sink. */
  constructor(scenario: Scenario, options: RecordingOptions | null) {
    const pair = new Pair(scenario)
    this.#pair = pair
    if (options === null) return
    const sinks = this.#rings.map((ring) => new RingSink(pair.memory, ring, options, monotonicClock()))
    pair.sender.engine.setSink(sinks[0]!)
    pair.receiver.engine.setSink(sinks[1]!)
    pair.afterTurn = () => {
      for (const sink of sinks) sink.publish()
    }
  }

  /** Returns the CPU time per packet, both nodes together. Emptying the rings is the main thread's work and is left out. */
  measureNs(slices: number): number {
    const before = this.#pair.read
    let microseconds = 0
    for (let slice = 0; slice < slices; slice++) {
      const start = process.cpuUsage()
      this.#pair.move(SLICE_PACKETS)
      const { user, system } = process.cpuUsage(start)
      microseconds += user + system
      for (const { words, lost } of this.#rings.map(takeRecords)) {
        this.recordedBytes += words.byteLength
        this.lost += lost
      }
    }
    return (microseconds * 1000) / (this.#pair.read - before)
  }
}
