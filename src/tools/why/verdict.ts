// The verdict on a request and its reply. Also runs in a browser.
import type { Decision } from './path.ts'

export interface WhyVerdict {
  /** `not-here`: nothing that can be read drops the packets, but a part of their path cannot be read. */
  readonly verdict: 'yes' | 'no' | 'unknown' | 'not-here'
  /** The decision that drops a packet, else the first one that may. */
  readonly obstacle: Decision | null
}

export function verdictOf(legs: readonly { readonly decisions: readonly Decision[] }[]): WhyVerdict {
  const first = (wanted: Decision['result']) =>
    legs.flatMap(({ decisions }) => decisions).find(({ result }) => result === wanted)
  const obstacle = first('stopped') ?? first('unknown') ?? null
  if (obstacle !== null) return { verdict: obstacle.result === 'stopped' ? 'no' : 'unknown', obstacle }
  return { verdict: first('out-of-sight') === undefined ? 'yes' : 'not-here', obstacle }
}

/** Returns the likeliest cause for a path on which a real connection got no response, not even a refusal. */
export function causeOfFailure({ legs }: { readonly legs: Parameters<typeof verdictOf>[0] }): Decision | null {
  const decisions = legs.flatMap((leg) => leg.decisions)
  return (
    decisions.find(({ result }) => result === 'stopped') ??
    decisions.find(({ result, isSymptom }) => result === 'unknown' && !isSymptom) ??
    decisions.find(({ isSuspect }) => isSuspect) ??
    decisions.find(({ result }) => result === 'unknown') ??
    null
  )
}
