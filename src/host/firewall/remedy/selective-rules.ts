// Rules that spare the ordinary traffic of a node: they single out one pod or port, or packets that are unusual.
import { formatAddress, parseIpAddress } from '../../../../dataplane/index.ts'
import type { DescribedPacket, NeededPacket } from '../../packet.ts'
import type { RuleMatch } from '../verdict/rule-terms.ts'
import type { RuleName } from '../verdict/ruleset.ts'

/** Returns whether the match holds only for floods, fragments, options, certain contents, a low TTL or a rare size. */
function isUnusual({ field, op, values }: RuleMatch): boolean {
  const [first = Number.NaN, last = first] = values.map(Number)
  switch (field) {
    case 'rate':
      return op === '>'
    case 'fragment':
      return op === '!=' && first === 0
    case 'headerLength':
      return (op === '>' || op === '!=') && first === 5
    case 'ipOption':
      return op === '==' && values[0] === 'true'
    case 'content':
      return op === '=='
    case 'ttl':
      return ['==', '<', '<='].includes(op) && last < 20
    case 'length':
      return (['==', '<', '<='].includes(op) && last < 30) || (['==', '>', '>='].includes(op) && first >= 10_000)
    default:
      return field === 'mss'
  }
}

/**
 * Returns whether a rule that may drop a packet does so only if the packet is unusual.
 * @param undecided the rule on which the verdict depends
 */
export function dropsOnlyUnusual(rule: RuleName, undecided: RuleName): boolean {
  if (rule.matches?.some(isUnusual)) return true
  // A chain against floods returns while the rate is low, and drops the rest.
  const { chain, actions = [], matches = [] } = undecided
  return (
    chain === rule.chain &&
    actions.includes('return') &&
    matches.some(({ field, op }) => field === 'rate' && op === '<=')
  )
}

/** Returns packets of the same kind between neighbouring pods, on other ports. A query keeps its port and its end on this host. */
export function similarPackets({ kind, packet }: NeededPacket): DescribedPacket[] {
  const { direction, state, source, destination, sourcePort, destinationPort } = packet
  const ownEnd = direction === 'output' ? { source } : { destination }
  const serverPort = state === 'new' ? { destinationPort } : { sourcePort }
  const kept = kind === 'dns' || kind === 'names' ? { ...ownEnd, ...serverPort } : {}
  // The sample of an internet address is in a reserved range, which a host may drop as spoofed.
  const sourceShift = kind === 'outside' && state === 'established' ? (packet.family === 'ipv4' ? 24 : 112) : 0
  return [0b0111, 0b1100].map((bits) => ({
    ...packet,
    source: neighbourOf(packet.source, BigInt(bits) << BigInt(sourceShift)),
    destination: neighbourOf(packet.destination, BigInt(bits)),
    sourcePort: packet.sourcePort && packet.sourcePort ^ (bits << 4),
    destinationPort: packet.destinationPort && packet.destinationPort ^ (bits << 4),
    ...kept,
  }))
}

function neighbourOf(text: string | undefined, bits: bigint): string | undefined {
  const address = parseIpAddress(text ?? '')
  if (address === null) return text
  return formatAddress(typeof address === 'number' ? (address ^ Number(bits)) >>> 0 : address ^ bits)
}
