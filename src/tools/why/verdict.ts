// The verdict on a request and its reply, and on the endpoints of a Service, among which NAT chooses for each connection. Also
// runs in a browser.

import { namedFew } from '../../base/text.ts'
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
  return likeliest(legs.flatMap((leg) => leg.decisions))
}

export function likeliest(decisions: readonly Decision[]): Decision | null {
  return (
    decisions.find(({ result }) => result === 'stopped') ??
    decisions.find(({ result, isSymptom }) => result === 'unknown' && !isSymptom) ??
    decisions.find(({ isSuspect }) => isSuspect) ??
    decisions.find(({ result }) => result === 'unknown') ??
    null
  )
}

/** Each endpoint is written as `ADDRESS:PORT`. */
export interface EndpointChoice {
  /** The endpoint whose legs the response has: the first of those with the worst verdict. */
  readonly followed: string
  readonly others: readonly string[]
  /** In the order of the rules, at most {@link MAX_FOLLOWED}. */
  readonly verdicts: readonly (WhyVerdict & { readonly endpoint: string })[]
}

/** Most endpoints that are followed. Each takes some calls of `ip`. */
export const MAX_FOLLOWED = 100
/** Most endpoints that a sentence names; the JSON has all. */
const MAX_NAMED = 8
export const WORST_FIRST: readonly WhyVerdict['verdict'][] = ['no', 'unknown', 'not-here', 'yes']

export function listEndpoints(endpoints: readonly string[]): string {
  return namedFew(endpoints, MAX_NAMED)
}

export function endpointsWith({ verdicts }: EndpointChoice, wanted: WhyVerdict['verdict']): string[] {
  return verdicts.filter(({ verdict }) => verdict === wanted).map(({ endpoint }) => endpoint)
}

/** `answers` are in the order of `endpoints`. If only some endpoints fail, the fate of a connection is unknown. */
export function combineEndpoints<Answer extends WhyVerdict>(
  endpoints: readonly string[],
  answers: readonly Answer[],
): Answer & { endpoints: EndpointChoice } {
  const worst = answers.toSorted((a, b) => WORST_FIRST.indexOf(a.verdict) - WORST_FIRST.indexOf(b.verdict))[0]!
  const followed = endpoints[answers.indexOf(worst)]!
  const others = endpoints.filter((endpoint) => endpoint !== followed)
  const verdicts = answers.map(({ verdict, obstacle }, index) => ({ endpoint: endpoints[index]!, verdict, obstacle }))
  const failures = answers.filter(({ verdict }) => verdict === 'no').length
  const isPartial = failures > 0 && failures < endpoints.length
  return { ...worst, verdict: isPartial ? 'unknown' : worst.verdict, endpoints: { followed, others, verdicts } }
}
