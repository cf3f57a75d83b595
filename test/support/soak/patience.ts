// How long a soak waits for its checks to pass. A problem counts only if it lasts, so a busy machine causes no failure.
import { type Clock, delay, systemClock } from '../../../src/base/clock.ts'
import type { Problem } from './checks.ts'

/**
 * Seconds for which a problem may last in a calm period. A daemon needs up to 25 s to notice a silent store. Before the
 * network has settled, a lease may have to expire, and a waiting host asks only every 30 s.
 */
const PATIENCE_SECONDS: Record<Problem['check'], number> = {
  'one holder': 90,
  'healthy means healthy': 120,
  'no growth': 120,
  settled: 300,
}
/** Problems that take turns fail the soak after this time. */
const MAX_CALM_SECONDS = 420
/** The journal leaves out problems that end sooner. */
const NOTED_AFTER_SECONDS = 20
const POLL_MS = 3000

/** Calls `find` until it returns no problem. @throws Error with the problems that have lasted too long */
export async function awaitNoProblem(
  note: (text: string) => void,
  find: () => Promise<Problem[]>,
  clock: Clock = systemClock(),
): Promise<void> {
  const now = () => clock.bootMs() / 1000
  const begun = now()
  const noted = new Set<string>()
  let firstSeen = new Map<string, number>()
  for (let problems = await find(); problems.length > 0; problems = await find()) {
    firstSeen = new Map(problems.map(({ text }) => [text, firstSeen.get(text) ?? now()]))
    const age = ({ text }: Problem) => now() - firstSeen.get(text)!
    const isCalmOver = now() - begun > MAX_CALM_SECONDS
    const overdue = problems.filter((problem) => isCalmOver || age(problem) > PATIENCE_SECONDS[problem.check])
    if (overdue.length > 0) throw new Error(overdue.map(problemInWords).join('; '))
    for (const problem of problems) {
      if (age(problem) < NOTED_AFTER_SECONDS || noted.has(problem.text)) continue
      noted.add(problem.text)
      note(`still waiting: ${problemInWords(problem)}`)
    }
    await delay(clock, POLL_MS)
  }
}

function problemInWords({ check, text, detail }: Problem): string {
  return `${check}: ${text}${detail === undefined ? '' : ` (${detail})`}`
}
