// Rules that spare the ordinary traffic of a node: they single out one pod or port, or packets that are unusual.
import { formatAddress, parseIpAddress } from '../../../../dataplane/index.ts'
import type { DescribedPacket } from '../../packet.ts'
import type { RuleName } from '../verdict/ruleset.ts'

/** Matches that hold for floods, fragments, options, certain contents, a TTL below 20 and sizes that no packet has. */
const UNUSUAL = [
  /limit rate over |--hashlimit-above |--connlimit-above |ct count over |--hitcount /,
  /ip frag-off & \S+ != 0|ip hdrlength (>|!=) 5\b|(exthdr|ip option) \S+ exists|-m ipv4options /,
  /(?<!! )(?<!\S)-f /,
  /tcp option maxseg size |-m tcpmss |-m string --(hex-)?string /,
  /(?<!! )--(ttl|hl)-(lt|eq) 1?\d |(ip ttl|ip6 hoplimit) (<=? )?1?\d /,
  /(?<!! )--length (0:[12]?\d|[1-9]\d{4}(:\d+)?) |length (<=? [12]?\d|>=? [1-9]\d{4}) /,
]

/** A chain against floods returns while the rate is low, and drops the rest. */
const WITHIN_RATE = /(-m limit |--hashlimit-upto |limit rate \d).*(-j RETURN|\breturn\b)/

/**
 * Returns whether a rule that may drop a packet does so only if the packet is unusual.
 * @param undecided the rule on which the verdict depends
 */
export function dropsOnlyUnusual(rule: RuleName, undecided: RuleName): boolean {
  return (
    UNUSUAL.some((form) => form.test(rule.text)) || (undecided.chain === rule.chain && WITHIN_RATE.test(undecided.text))
  )
}

/** Returns packets of the same kind between neighbouring pods, on other ports. */
export function similarPackets(packet: DescribedPacket): DescribedPacket[] {
  return [0b0111, 0b1100].map((bits) => ({
    ...packet,
    source: neighbourOf(packet.source, bits),
    destination: neighbourOf(packet.destination, bits),
    sourcePort: packet.sourcePort && packet.sourcePort ^ (bits << 4),
    destinationPort: packet.destinationPort && packet.destinationPort ^ (bits << 4),
  }))
}

function neighbourOf(text: string | undefined, bits: number): string | undefined {
  const address = parseIpAddress(text ?? '')
  if (address === null) return text
  return formatAddress(typeof address === 'number' ? (address ^ bits) >>> 0 : address ^ BigInt(bits))
}
