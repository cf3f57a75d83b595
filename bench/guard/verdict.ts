// Decides whether the engine has become slower than its recorded speed.

/** Relative speeds (speed.ts) by machine, then by scenario. */
export type Baseline = Readonly<Record<string, Readonly<Record<string, number>>>>

/** Least share of the speed that was recorded with the same processor model and Node version. */
const SAME_MACHINE = 0.8
/** Least share of the lowest recorded speed elsewhere: processors and compilers do not scale engine and loop alike. */
const OTHER_MACHINE = 0.4

interface Verdict {
  /** Measured speed divided by the recorded one. */
  readonly share: number
  readonly leastShare: number
  readonly passed: boolean
}

/** Measures once, and once more if the speed is too low. @throws Error when no machine has a record of the scenario */
export function judge(
  baseline: Baseline,
  machine: string,
  scenario: string,
  measure: (isRerun: boolean) => number,
): Verdict {
  const own = baseline[machine]?.[scenario]
  const recorded = own ?? Math.min(...Object.values(baseline).map((speeds) => speeds[scenario] ?? Infinity))
  if (recorded === Infinity) throw new Error(`no speed is recorded for ${scenario}; run npm run bench:guard -- record`)
  const leastShare = own === undefined ? OTHER_MACHINE : SAME_MACHINE
  const first = measure(false) / recorded
  const share = first >= leastShare ? first : measure(true) / recorded
  return { share, leastShare, passed: share >= leastShare }
}
