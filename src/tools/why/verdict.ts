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
