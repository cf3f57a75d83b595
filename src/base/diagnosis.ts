// The first lines of `status`, `doctor`, `ping` and `why`: the verdict in one sentence, then one next step.
import type { Remedy } from './remedy.ts'
import { mark, paint, type Terminal } from './terminal.ts'
import { paragraph } from './wrap.ts'

export interface Diagnosis {
  /** `!`: it works, with a problem. `?`: the command cannot tell. */
  readonly sign: 'good' | 'bad' | '!' | '?'
  /** A full sentence that a newcomer understands. It calls hosts by their names. */
  readonly sentence: string
  /** `null` if there is nothing to do. */
  readonly next: Remedy | null
}

export function diagnosisText({ sign, sentence, next }: Diagnosis, terminal: Terminal): string {
  const label = sign === 'good' || sign === 'bad' ? mark(sign === 'good', terminal) : paint('yellow', sign, terminal)
  const verdict = paragraph(sentence, terminal, `${label} `)
  if (next === null) return verdict
  return verdict + paragraph(next, terminal, `${paint('bold', 'next', terminal)}: `)
}

/** Most hosts that a verdict names. */
const MAX_NAMED_HOSTS = 3

/** Returns `host2 does not answer`, `host2 and host3 do not answer`, or the like for any number above 0. */
export function notAnswering(hosts: readonly string[]): string {
  if (hosts.length === 1) return `${hosts[0]} does not answer`
  if (hosts.length <= MAX_NAMED_HOSTS) return `${hosts.slice(0, -1).join(', ')} and ${hosts.at(-1)} do not answer`
  const named = hosts.slice(0, MAX_NAMED_HOSTS - 1)
  return `${named.join(', ')} and ${hosts.length - named.length} other hosts do not answer`
}
