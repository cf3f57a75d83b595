// The delay line: does what netem does (tc-netem(8)) on a kernel without it. One process reads the frames of each port
// from a TAP and writes them back when they are due; shaping.ts starts it and redirects the frames.
import { writeFileAtomically } from '../../../base/atomic-file.ts'

export interface Shape {
  readonly delayMs: number
  /** Upper bound of a uniformly distributed further delay. */
  readonly jitterMs: number
  /** Share of the frames that skip the queue, 0 to 100. */
  readonly reorderPercent: number
  /** Counts Ethernet frames without preamble and FCS. */
  readonly bitsPerSecond: number
  /** Length of the queue; more frames are dropped. */
  readonly limitFrames: number
}

/** The queue of one link. Times are milliseconds of a monotonic clock. */
export class DelayQueue {
  /** Frames that found the queue full, or could not be sent. */
  dropped = 0
  readonly #shape: Shape
  readonly #send: (frame: Uint8Array) => boolean
  readonly #random: () => number
  readonly #waiting: { readonly frame: Uint8Array; readonly dueMs: number }[] = []

  /** `send` returns false if it lost the frame; `random` returns numbers in [0, 1). */
  constructor(shape: Shape, send: (frame: Uint8Array) => boolean, random = Math.random) {
    this.#shape = shape
    this.#send = send
    this.#random = random
  }

  /** Infinity while the queue is empty. */
  get nextDueMs(): number {
    return this.#waiting[0]?.dueMs ?? Infinity
  }

  add(frame: Uint8Array, nowMs: number): void {
    const { delayMs, jitterMs, reorderPercent, bitsPerSecond, limitFrames } = this.#shape
    if (this.#waiting.length >= limitFrames) this.dropped += 1
    else if (this.#random() * 100 < reorderPercent) this.#deliver(frame)
    else {
      const startMs = Math.max(nowMs + delayMs + this.#random() * jitterMs, this.#waiting.at(-1)?.dueMs ?? 0)
      this.#waiting.push({ frame, dueMs: startMs + (frame.length * 8000) / bitsPerSecond })
    }
  }

  sendDue(nowMs: number): void {
    while (this.nextDueMs <= nowMs) this.#deliver(this.#waiting.shift()!.frame)
  }

  #deliver(frame: Uint8Array): void {
    if (!this.#send(frame)) this.dropped += 1
  }
}

export interface DelayLineOptions {
  readonly shape: Shape
  readonly taps: readonly string[]
  /** Gets the dropped frames of each TAP as a JSON list, first when the TAPs exist. */
  readonly dropsFile: string
}

/** Frames that are read from one TAP before the next one is served. */
const BURST = 64
const REPORT_MS = 200

/** Blocks the thread until a signal ends the process. @throws Error when a TAP cannot be created, or is deleted */
export async function runDelayLine({ shape, taps: names, dropsFile }: DelayLineOptions): Promise<never> {
  const { TapSet } = await import('./tap-set.native.ts')
  const taps = new TapSet(names)
  const queues = names.map((_, index) => new DelayQueue(shape, (frame) => taps.write(index, frame)))
  let reportAtMs = 0
  for (;;) {
    if (performance.now() >= reportAtMs) {
      const drops = queues.map(({ dropped }) => dropped)
      writeFileAtomically(dropsFile, JSON.stringify(drops), { mode: 0o644, durable: false })
      reportAtMs = performance.now() + REPORT_MS
    }
    const wakeMs = Math.min(reportAtMs, ...queues.map(({ nextDueMs }) => nextDueMs))
    taps.wait(Math.max(0, Math.ceil(wakeMs - performance.now())))
    for (const [index, queue] of queues.entries()) {
      queue.sendDue(performance.now())
      for (let count = 0; count < BURST; count++) {
        const frame = taps.read(index)
        if (frame === null) break
        queue.add(frame, performance.now())
      }
    }
  }
}
