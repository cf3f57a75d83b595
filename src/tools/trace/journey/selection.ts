// Which journeys `trace` prints. A match on any node selects the packet with all its steps.
import type { BpfProgram } from '../../../../dataplane/index.ts'
import { compileExpression, compileFilter, type FilterOptions, subjectOfTrace } from '../filter/trace-filter.ts'
import type { AddressNames } from '../packet-trace.ts'
import { hasFailed, type Journey } from './journey.ts'

/** The usual words of pcap-filter(7). */
const KEYWORD = /^(and|or|not|host|net|src|dst|port|portrange|proto|ip6?|icmp6?|tcp|udp|sctp|len|less|greater)$/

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

/** Replaces the names of pods and hosts; by default in the syntax of a filter. The namespace of a pod may be left out. */
export function withAddresses(text: string, names: AddressNames, join = anyOf): string {
  return replaceNames(text, (word) => {
    const exact = [...names].filter(([, name]) => name === word)
    const found = exact.length > 0 ? exact : [...names].filter(([, name]) => name.endsWith(`/${word}`))
    return found.length === 0 ? word : join(found.map(([address]) => address))
  })
}

/** Returns whether a filter has a word that can be the name of a pod or a host. */
export function hasNames(text: string): boolean {
  return replaceNames(text, () => '') !== text
}

/** A container may be called like a protocol or a port, as in `host redis and port redis`. */
function replaceNames(text: string, replace: (word: string) => string): string {
  let isHostExpected = true
  let previous = ''
  return text.replace(/[\w.:-]+(?:\/\d*[a-z][\w.-]*)?/g, (word) => {
    const isKeyword = previous !== 'host' && KEYWORD.test(word)
    previous = word
    if (isKeyword && !/^(and|or|not)$/.test(word)) isHostExpected = /^(host|net|src|dst)$/.test(word)
    return isKeyword || !isHostExpected || /^[\d.]+$|:/.test(word) ? word : replace(word)
  })
}
