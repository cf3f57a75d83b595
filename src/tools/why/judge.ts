// The verdict on a request and its reply. Also runs in a browser.
import type { Decision } from './course.ts'

export interface WhyVerdict {
  /** `not-here`: nothing that can be read stops the packets, but a part of their path cannot be read. */
  readonly verdict: 'yes' | 'no' | 'unknown' | 'not-here'
  /** The decision that stops a packet, else the first one that may. */
  readonly obstacle: Decision | null
}

export function judge(legs: readonly { readonly decisions: readonly Decision[] }[]): WhyVerdict {
  const first = (wanted: Decision['result']) =>
    legs.flatMap(({ decisions }) => decisions).find(({ result }) => result === wanted)
  const obstacle = first('stopped') ?? first('unknown') ?? null
  if (obstacle !== null) return { verdict: obstacle.result === 'stopped' ? 'no' : 'unknown', obstacle }
  return { verdict: first('out-of-sight') === undefined ? 'yes' : 'not-here', obstacle }
}
