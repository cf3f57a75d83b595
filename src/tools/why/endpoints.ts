// Combines the results for the endpoints of a Service, among which NAT chooses for each connection.
import { namedFew } from '../../base/text.ts'
import type { WhyVerdict } from './verdict.ts'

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

/** Returns the endpoints that have this verdict. */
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
