// Which journeys `trace` prints. A match on any node selects the packet with all its steps.
import type { BpfProgram } from '../../../../dataplane/index.ts'
import { compileExpression } from '../filter/expression.ts'
import { compileFilter, type FilterOptions } from '../filter/trace-filter.ts'
import { subjectOfTrace } from '../filter/trace-subject.ts'
import type { AddressNames } from '../packet-trace.ts'
import { hasFailed, type Journey } from './journey.ts'

export interface SelectionFlags extends Omit<FilterOptions, 'inner'> {
  readonly drops?: boolean
  readonly lastDrops?: boolean
  readonly read?: readonly string[]
  readonly sample?: number
}

export interface JourneySelection {
  /** The part that the workers evaluate. */
  readonly program: BpfProgram | null
  /** As `selection` of `Coverage`. */
  readonly text: string | null
  matches(journey: Journey): boolean
}

/** `expression` is for the inner packet; `compile` replaces libpcap for the workers. @throws FlanneletteError `usage` */
export async function selectJourneys(
  expression: string,
  flags: SelectionFlags,
  names: AddressNames,
  compile?: Parameters<typeof compileExpression>[1],
): Promise<JourneySelection> {
  const { drops, lastDrops, sample, reason, verdict } = flags
  const inner = withAddresses(expression, names)
  const outer = flags.outer && withAddresses(flags.outer, names)
  const peer = flags.peer && withAddresses(flags.peer, names, (addresses) => addresses.join())
  // Workers test the whole packet. A second test here would fail for bytes behind the snap length.
  const isLive = flags.read === undefined && !lastDrops
  const program = isLive ? await compileExpression(inner, compile) : null
  const byPacket = await compileFilter({ inner: isLive ? '' : inner, outer, peer })
  const byVerdict = await compileFilter({ verdict, reason })
  const dependsOnNode = [drops, lastDrops, reason, verdict, outer, peer].some(Boolean)
  return {
    program,
    text: dependsOnNode ? null : `${inner}${sample === undefined ? '' : ` --sample ${sample}`}`.trim(),
    matches: (journey) =>
      (!drops || hasFailed(journey)) &&
      byVerdict.matches({ ...journey, inner: [], outer: [], peers: [] }) &&
      (!(inner || outer || peer) || journey.traces.some((trace) => byPacket.matches(subjectOfTrace(trace)))),
  }
}

function anyOf(addresses: string[]): string {
  return addresses.length === 1 ? addresses[0]! : `(${addresses.join(' or ')})`
}

/** Replaces the names of pods and hosts; by default in the syntax of a filter. */
export function withAddresses(text: string, names: AddressNames, join = anyOf): string {
  return text.replace(/[\w.:-]+/g, (word) => {
    const addresses = [...names.keys()].filter((address) => names.get(address) === word)
    return addresses.length === 0 ? word : join(addresses)
  })
}
