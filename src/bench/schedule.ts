// How many rounds each measure gets, and how long they are.
import { MEASURES, type MeasureName } from './measures.ts'
import type { BenchResult } from './result.ts'

export interface RoundSchedule extends Pick<BenchResult, 'rounds' | 'seconds' | 'set'> {
  /** A time of `performance.now()`. The short set leaves rounds out to end by then. Default: none. */
  readonly deadlineMs?: number | undefined
}

export interface PlannedRound {
  /** 0 is the warm-up. */
  readonly number: number
  /** Of the load of each contestant. */
  readonly seconds: number
  /** With the start and the end of its programs. */
  readonly expectedSeconds: number
}

const WARM_UP_SECONDS = 1
const OVERHEAD_SECONDS = 0.2

/** The short set: what a tunnel costs, in five measures and two minutes. */
export const SHORT_MEASURES: readonly MeasureName[] = ['tcp', 'tcp-back', 'udp-64', 'rtt', 'rtt-load']
export const SHORT_ROUND_MS = 1000
/** From the start of the process. The rest of the two minutes is for the clean-up, and for a round that takes longer. */
export const SHORT_DEADLINE_MS = 110_000

/** The short set warms up only before its first measure. */
export function roundsOf({ rounds, seconds, set }: RoundSchedule, name: MeasureName): PlannedRound[] {
  const round = (number: number, length: number) => ({
    number,
    seconds: length,
    expectedSeconds: (MEASURES[name].length ?? 1) * (length + OVERHEAD_SECONDS),
  })
  const counted = Array.from({ length: rounds }, (_, index) => round(index + 1, seconds))
  return set === 'short' && name !== SHORT_MEASURES[0] ? counted : [round(0, WARM_UP_SECONDS), ...counted]
}

/** For one contestant. */
export function expectedSecondsOf(schedule: RoundSchedule, names: readonly MeasureName[]): number {
  return names.flatMap((name) => roundsOf(schedule, name)).reduce((sum, round) => sum + round.expectedSeconds, 0)
}

/** Returns when the first of the remaining measures should end: each gets its share of the time until the deadline. */
export function endOfShareMs(schedule: RoundSchedule, remaining: readonly MeasureName[]): number {
  const share = expectedSecondsOf(schedule, remaining.slice(0, 1)) / expectedSecondsOf(schedule, remaining)
  return performance.now() + share * ((schedule.deadlineMs ?? Infinity) - performance.now())
}
