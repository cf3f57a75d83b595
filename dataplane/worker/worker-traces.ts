// The main thread's side of the traces and the drop log of one worker. Their memory outlives a thread that dies.
import { DropLogReader, dropLogMemory } from '../engine/flight-recorder/drop-log.ts'
import { heartbeatCell, ringMemory, type TakenRecords, takeRecords } from '../trace/record-ring.ts'
import type { RecordingOptions } from '../trace/ring-sink.ts'
import type { WorkerTrace } from './messages.ts'

/** The records of one worker for one reader. */
export interface Recording {
  /** Resolves once the worker records, or has ended. */
  readonly started: Promise<void>
  take(): TakenRecords
  /** Returns the time (CLOCK_MONOTONIC) up to which the next {@link take} has all records; 0 if it is unknown. */
  heartbeatNs(): bigint
  /** Ends the recording; {@link take} must not be called afterwards. */
  close(): void
}

export class WorkerTraces {
  readonly dropLog = dropLogMemory()
  readonly #apply: (traces: readonly WorkerTrace[]) => Promise<void>
  readonly #running = new Set<WorkerTrace>()
  /** Rings are used again: a worker seldom collects garbage, and would hold the ring of every past trace. */
  readonly #spareRings: SharedArrayBuffer[] = []
  #serial = 0

  /** `apply` resolves once the worker runs these traces and no other. */
  constructor(apply: (traces: readonly WorkerTrace[]) => Promise<void>) {
    this.#apply = apply
  }

  get running(): readonly WorkerTrace[] {
    return [...this.#running]
  }

  /** Records steps from now on, for decodeSteps. The filter must be valid. */
  recordSteps(options: RecordingOptions): Recording {
    const ring = this.#spareRings.pop() ?? ringMemory()
    const trace = { serial: ++this.#serial, ring, options }
    this.#running.add(trace)
    return {
      started: this.#apply(this.running),
      take: () => takeRecords(ring),
      heartbeatNs: () => Atomics.load(heartbeatCell(ring), 0),
      close: () => void this.#end(trace),
    }
  }

  /** Follows the drop log from now on, for decodeDrops. */
  recordDrops(): Recording {
    const reader = new DropLogReader(this.dropLog)
    reader.take(0)
    return { started: Promise.resolve(), take: () => reader.take(), heartbeatNs: () => 0n, close: () => {} }
  }

  /** The latest `most` drops of each reason, for decodeDrops. */
  lastDrops(most: number): TakenRecords {
    return new DropLogReader(this.dropLog).take(most)
  }

  async #end(trace: WorkerTrace): Promise<void> {
    if (!this.#running.delete(trace)) return
    await this.#apply(this.running)
    takeRecords(trace.ring)
    this.#spareRings.push(trace.ring)
  }
}
