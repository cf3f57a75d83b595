// Compiles tcpdump's filter expressions (pcap-filter(7)) for packets that begin with their IP header.

import { type BpfProgram, isBpfProgram } from '../../../../dataplane/index.ts'
import { compileWithLibpcap } from '../../../../dataplane/internal.ts'
import { usageError } from '../../../base/errors.ts'
import { refusePastLimit } from '../../../base/input-limits.ts'
import { escapeControls, sanitize } from '../../../base/text.ts'
import { BASIC_SYNTAX, compileBasicExpression } from './basic-expression.ts'

const EXAMPLE = "'tcp port 80 and host 10.244.2.3'"

/** libpcap says "syntax error" for most mistakes. The first pattern that the expression matches gives the remedy. */
const REMEDIES: readonly (readonly [RegExp, string])[] = [
  [/[^\t-~]/, 'it has a character beyond ASCII, such as a curly quote or a no-break space; type it again'],
  [/\b(ip|ipv6|tcp|udp|icmp|eth|frame|vxlan)\.[a-z]/, `that is a Wireshark display filter, write it like ${EXAMPLE}`],
  [/\b(verdict|reason|peer)\b/, 'verdict, reason and peer are flags, such as --reason no-route'],
  [/\b(ether|vlan|arp|vxlan|vni|inbound|outbound)\b/, 'a filter sees a packet from its IP header on'],
  [/\bhost\s+\S+\//, "write a subnet as 'net 10.244.2.0/24'"],
  [/^\s*[\da-f]*[.:][\da-f.:/]+\s*$/i, "put 'host' before an address, and 'net' before a subnet"],
]

/**
 * Returns null for a blank expression, which selects every packet. Without libpcap, a subset of the syntax is accepted.
 * @throws FlanneletteError `usage` with the expression and a remedy; InputTooLargeError
 */
export async function compileExpression(expression: string, compile = compileWithLibpcap): Promise<BpfProgram | null> {
  if (expression.trim() === '') return null
  refusePastLimit('the filter', 'filter', expression.length)
  refusePastLimit('the filter', 'filterTerms', expression.split(/\b(?:and|or)\b|&&|\|\|/).length)
  const refusal = (cause: string, remedy: string) =>
    usageError(`cannot use the filter '${sanitize(expression, 200)}': ${escapeControls(cause)}`, remedy)
  const result = (await compile(expression)) ?? compileBasicExpression(expression)
  if (result === null) {
    throw refusal('libpcap is not installed', `install it (it comes with tcpdump), or use only ${BASIC_SYNTAX}`)
  }
  if (typeof result === 'string') {
    const remedy = REMEDIES.find(([pattern]) => pattern.test(expression))?.[1]
    throw refusal(result, remedy ?? `the syntax is tcpdump's (man pcap-filter), such as ${EXAMPLE}`)
  }
  if (!isBpfProgram(result)) throw refusal('its program loops or is too long', 'shorten it, and avoid protochain')
  return result
}
