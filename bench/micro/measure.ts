// Times a case with Benchmark.js, and measures the growth of the heap.
import Benchmark from 'benchmark'
import { watchHeap } from '../engine/scenario.ts'
import type { Subject } from './cases.ts'

export interface Measured {
  readonly nanosecondsPerPacket: number
  /** Relative margin of error of the time, percent (95 %). */
  readonly marginPercent: number
  /** Growth of the heap per packet; `null` if a garbage collection ran. */
  readonly heapBytesPerPacket: number | null
}

/** Packets between two heap measurements: many, to show a byte each; fewer if they cause a collection. */
const WATCHED_PACKETS = [100_000, 10_000, 1000, 100]
/** Time before the measurement, as a fraction of its time, for the compiler to finish. */
const WARM_UP = 0.5

/** Measures for about `seconds`. */
export async function measure({ run, packets }: Pick<Subject, 'run' | 'packets'>, seconds: number): Promise<Measured> {
  const found: { last: unknown } = { last: null } // never read, which the compiler cannot know
  const once = (): void => {
    found.last = run()
  }
  const until = performance.now() + WARM_UP * seconds * 1000
  while (performance.now() < until) once()
  const benchmark = new Benchmark(once, { maxTime: seconds })
  benchmark.run()
  if (benchmark.error !== undefined) throw new Error('the case failed', { cause: benchmark.error })
  return {
    nanosecondsPerPacket: (benchmark.stats.mean * 1e9) / packets,
    marginPercent: benchmark.stats.rme,
    heapBytesPerPacket: await heapPerPacket(once, packets),
  }
}

async function heapPerPacket(once: () => void, packets: number): Promise<number | null> {
  for (const watched of WATCHED_PACKETS) {
    const runs = Math.ceil(watched / packets)
    const { collections, heapBytes } = await watchHeap(() => {
      for (let round = 0; round < runs; round++) once()
    })
    if (collections === 0) return heapBytes / (runs * packets)
  }
  return null
}
