// A TCP connection opens with short packets, and can still hang on its first long one.
import type { WhyResult } from '../why/walk.ts'
import type { WhyQuestion } from './cluster.ts'
import type { ViewProps } from './source.ts'

export interface WhyAnswer extends WhyResult {
  /** Present if the packets of the question pass, but the longest segments of their connection are dropped. */
  readonly ofFullSegment?: WhyResult & { readonly sizeBytes: number }
}

export async function askWithFullSegment({ source, cluster }: ViewProps, question: WhyQuestion): Promise<WhyAnswer> {
  const answer = await source.why(question)
  if (question.protocol !== 'tcp' || answer.verdict === 'no') return answer
  // Both ends agree on the smaller size. That of a single node's peer is not known.
  const onPath = cluster.hosts.filter(({ name }) => answer.legs[0]!.stops.some(({ host }) => host === name))
  const sizeBytes = Math.min(...onPath.map(({ settings }) => Number(settings.MTU ?? Infinity)))
  if (sizeBytes === Infinity || sizeBytes <= question.sizeBytes) return answer
  const full = await source.why({ ...question, sizeBytes })
  return full.verdict === 'no' ? { ...answer, ofFullSegment: { ...full, sizeBytes } } : answer
}
