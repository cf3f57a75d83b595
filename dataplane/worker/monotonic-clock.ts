// The engine's clock, the same for all threads, so that the main thread can tell how old a worker's time stamp is.
import { performance } from 'node:perf_hooks' // the global is a getter, which costs more than the clock

/** CLOCK_MONOTONIC in milliseconds. `performance.now` has the origin of its thread, and is the cheapest clock to read. */
export function monotonicClock(): () => number {
  // The time between the two readings lowers the result, so the largest of several is the best.
  const readOriginMs = () => Number(process.hrtime.bigint()) / 1e6 - performance.now()
  const originMs = Math.max(...Array.from({ length: 16 }, readOriginMs))
  return () => originMs + performance.now()
}
