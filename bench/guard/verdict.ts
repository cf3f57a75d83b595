// Decides whether the engine has become slower than its recorded speed.
import { speedOf, type Timing } from './speed.ts'

/** Timings by machine, then by scenario. */
export type Baseline = Readonly<Record<string, Readonly<Record<string, Timing>>>>

/** Least share of the speed that was recorded with the same processor model and Node version. */
const SAME_MACHINE = 0.8
/** Least share elsewhere: processors and compilers do not scale engine and loop equally. */
const OTHER_MACHINE = 0.4
/** A machine whose loop is slower by this factor counts as another one: a core that is shared slows the engine down more. */
const SLOW_LOOP = 1.15

interface Verdict {
  /** Measured speed divided by the recorded one; by the lowest of all records on a machine without one. */
  readonly share: number
  readonly leastShare: number
  readonly passed: boolean
}

/** Measures once, and once more if the speed is too low. @throws Error when no machine has a record of the scenario */
export function evaluate(
  baseline: Baseline,
  machine: string,
  scenario: string,
  measure: (isRerun: boolean) => Timing,
): Verdict {
  const own = baseline[machine]?.[scenario]
  const records = own === undefined ? Object.values(baseline).flatMap((timings) => timings[scenario] ?? []) : [own]
  if (records.length === 0)
    throw new Error(`no speed is recorded for ${scenario}; run npm run bench:part -- guard record`)
  const verdictOf = (timing: Timing): Verdict => {
    const share = speedOf(timing) / Math.min(...records.map(speedOf))
    const leastShare = own !== undefined && timing.loopNs < own.loopNs * SLOW_LOOP ? SAME_MACHINE : OTHER_MACHINE
    return { share, leastShare, passed: share >= leastShare }
  }
  const first = verdictOf(measure(false))
  return first.passed ? first : verdictOf(measure(true))
}
