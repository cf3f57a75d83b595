// Selects packets by inner headers, outer headers, verdict, drop reason and peer: the same for a daemon and for a file.

import {
  type BpfProgram,
  bpfMatcher,
  DROP_REASON_NAMES,
  type DropReason,
  isBpfProgram,
  parseIpAddress,
  type UnderlayAddress,
} from '../../../../dataplane/index.ts'
import { usageError } from '../../../base/errors.ts'
import { refusePastLimit } from '../../../base/input-limits.ts'
import { type Remedy, sh, step } from '../../../base/remedy.ts'
import { escapeControls, nearest, sanitize } from '../../../base/text.ts'
import { type CapturedBytes, outerPacketsOf, type PacketTrace } from '../packet-trace.ts'
import { BASIC_SYNTAX, compileBasicExpression } from './basic-expression.ts'

/** As the operator typed them. A packet must meet all that are given. */
export interface FilterOptions {
  /** pcap-filter(7) expression for the inner IP packet. */
  readonly inner?: string | undefined
  /** pcap-filter(7) expression for the outer IP packet. */
  readonly outer?: string | undefined
  /** A verdict; the caller checks that it exists. */
  readonly verdict?: string | undefined
  /** Drop reasons, separated by commas. */
  readonly reason?: string | undefined
  /** Underlay addresses, separated by commas. */
  readonly peer?: string | undefined
}

/** An IP packet of `length` bytes, of which `bytes` are the first. */
type IpBytes = Pick<CapturedBytes, 'bytes' | 'length'>

export interface FilterSubject {
  /** The inner packet at each capture point, such as a super-packet and its segments. One match suffices. */
  readonly inner: readonly IpBytes[]
  /** The packets on the underlay, from the outer IP header on. One match suffices. */
  readonly outer: readonly IpBytes[]
  readonly verdict: string | null
  readonly reason: DropReason | null
  /** The addresses that the peer may have. One match suffices. */
  readonly peers: readonly UnderlayAddress[]
}

export interface TraceFilter {
  matches(subject: FilterSubject): boolean
}

/** @throws FlanneletteError `usage` with the offending text and a remedy */
export async function compileFilter(options: FilterOptions): Promise<TraceFilter> {
  const reasons = options.reason?.split(',').map(parseReason)
  const peers = options.peer?.split(',').map(parsePeer)
  const innerProgram = await compileExpression(options.inner ?? '')
  const matchesInner = innerProgram && anyMatcher(innerProgram)
  const outerProgram = await compileExpression(options.outer ?? '')
  const matchesOuter = outerProgram && anyMatcher(outerProgram)
  return {
    matches: (subject) =>
      (options.verdict === undefined || options.verdict === subject.verdict) &&
      (reasons?.some((reason) => reason === subject.reason) ?? true) &&
      (peers?.some((peer) => subject.peers.includes(peer)) ?? true) &&
      (matchesInner?.(subject.inner) ?? true) &&
      (matchesOuter?.(subject.outer) ?? true),
  }
}

function anyMatcher(program: BpfProgram): (packets: readonly IpBytes[]) => boolean {
  const matches = bpfMatcher(program)
  return (packets) =>
    packets.some(({ bytes, length }) => matches(new DataView(bytes.buffer), bytes.byteOffset, bytes.length, length))
}

function parseReason(text: string): DropReason {
  const found = DROP_REASON_NAMES.find((name) => name === text)
  if (found !== undefined) return found
  const similar = nearest(text, DROP_REASON_NAMES)
  const remedy = similar === null ? `Use one of these: ${DROP_REASON_NAMES.join(', ')}.` : `Did you mean ${similar}?`
  throw usageError(`unknown drop reason "${sanitize(text)}"`, remedy)
}

function parsePeer(text: string): UnderlayAddress {
  const address = parseIpAddress(text)
  if (address !== null) return address
  throw usageError(
    `peer "${sanitize(text)}" is not an IP address`,
    step("Give the peer's public IP address, which the status lists.", sh`flannelette status`),
  )
}

const EXAMPLE = "'tcp port 80 and host 10.244.2.3'"

/** libpcap says "syntax error" for most mistakes. The first pattern that the expression matches gives the remedy. */
const REMEDIES: readonly (readonly [RegExp, string])[] = [
  [/[^\t-~]/, 'The filter contains a non-ASCII character, such as a curly quote or a no-break space. Type it again.'],
  [
    /\b(ip|ipv6|tcp|udp|icmp|eth|frame|vxlan)\.[a-z]/,
    `That is a Wireshark display filter. Use tcpdump's syntax instead, for example ${EXAMPLE}.`,
  ],
  [/\b(verdict|reason|peer)\b/, 'To select by verdict, reason or peer, use the flags, for example --reason no-route.'],
  [
    /\b(ether|vlan|arp|vxlan|vni|inbound|outbound)\b/,
    'A filter sees only the IP header and what follows it. Match on IP addresses, protocols or ports.',
  ],
  [/\bhost\s+\S+\//, "Write a subnet as 'net 10.244.2.0/24'."],
  [/^\s*[\da-f]*[.:][\da-f.:/]+\s*$/i, "Put 'host' before an address, and 'net' before a subnet."],
]

/**
 * Compiles an expression of pcap-filter(7) for packets that begin with their IP header.
 * Returns null for a blank expression, which selects every packet. Without libpcap, a subset of the syntax is accepted.
 * @throws FlanneletteError `usage` with the expression and a remedy; InputTooLargeError
 */
export async function compileExpression(expression: string, compile = compileWithLibpcap): Promise<BpfProgram | null> {
  if (expression.trim() === '') return null
  refusePastLimit('the filter', 'filter', expression.length)
  refusePastLimit('the filter', 'filterTerms', expression.split(/\b(?:and|or)\b|&&|\|\|/).length)
  const refusal = (cause: string, remedy: Remedy) =>
    usageError(`cannot use the filter '${sanitize(expression, 200)}': ${escapeControls(cause)}`, remedy)
  const result = (await compile(expression)) ?? compileBasicExpression(expression)
  if (result === null) {
    throw refusal(
      'libpcap is not installed',
      `Install libpcap, which comes with tcpdump. Without it, a filter can use only ${BASIC_SYNTAX}.`,
    )
  }
  if (typeof result === 'string') {
    const remedy = REMEDIES.find(([pattern]) => pattern.test(expression))?.[1]
    throw refusal(
      result,
      remedy ?? `Use tcpdump's syntax, for example ${EXAMPLE}. The manual page pcap-filter(7) describes it.`,
    )
  }
  if (!isBpfProgram(result))
    throw refusal('its program loops or is too long', 'Shorten the filter, and do not use protochain.')
  return result
}

export function subjectOfTrace(trace: PacketTrace): FilterSubject {
  return {
    inner: trace.inner === null ? [] : [trace.inner],
    get outer() {
      return outerPacketsOf(trace)
    },
    verdict: trace.verdict,
    reason: trace.reason,
    peers: trace.peer === null ? [] : [trace.peer.address],
  }
}

/** Resolves with libpcap's message for a bad expression, and with `null` without the library. */
async function compileWithLibpcap(expression: string): Promise<BpfProgram | string | null> {
  const { pcapCompile } = await import('../../capture/libpcap.native.ts')
  return pcapCompile(expression)
}
