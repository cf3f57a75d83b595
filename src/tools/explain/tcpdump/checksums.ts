// Tells apart the checksums that tcpdump -v calls bad: those left to the network card, and those that are wrong.
import { ipv4, parseIpAddress } from '../../../../dataplane/index.ts'
import { MAX_WIRE_PACKET_BYTES } from '../../capture/values/layout.ts'
import type { PacketText } from './packet-text.ts'

export interface BadChecksum {
  /** `outer UDP`, `TCP`. */
  readonly header: string
  /** `unknown`: the text lacks the addresses or the length that a partial checksum is computed from. */
  readonly cause: 'offload' | 'wrong' | 'unknown'
}

interface Mismatch {
  readonly layer: string
  readonly found: number
  readonly expected: number
}

/** One's complement addition is addition modulo this number (RFC 1071 §2). */
const MODULUS = 0xffff

const MISMATCHES = {
  UDP: /^\[bad udp cksum (0x[\da-f]{4}) -> (0x[\da-f]{4})!\]/,
  TCP: /^Flags \S+ cksum (0x[\da-f]{4}) \(incorrect -> (0x[\da-f]{4})\)/,
  ICMPv6: /^\[bad icmp6 cksum (0x[\da-f]{4}) -> (0x[\da-f]{4})!\]/,
}

/** @param packets the packets of one frame, the outermost first */
export function badChecksums(packets: readonly PacketText[]): BadChecksum[] {
  return packets.flatMap((packet, index) => {
    const side = index === 0 ? 'outer ' : 'inner '
    const title = (layer: string) => (packets.length > 1 ? side + layer : layer)
    const bad: BadChecksum[] = []
    const ip = /bad cksum (\w+) \(->\w+\)!\) $/.exec(packet.before)
    if (ip !== null) bad.push({ header: title('IPv4'), cause: ip[1] === '0' ? 'offload' : 'wrong' })
    if (/^ICMP [^(]*\(wrong icmp cksum/.test(packet.after)) bad.push({ header: title('ICMP'), cause: 'wrong' })
    const mismatch = mismatchOf(packet)
    if (mismatch !== null) {
      bad.push({ header: title(mismatch.layer), cause: causeOf(mismatch, packet, packets[index + 1]) })
    }
    return bad
  })
}

/** Returns the protocol and the length of the IP payload, which tcpdump prints with -v. */
export function verboseHeader({ before }: PacketText): { readonly protocol: number; readonly bytes: number } | null {
  const four = /\((\d{1,3})\), length (\d{1,9})\) $/.exec(before)
  if (four !== null) return { protocol: Number(four[1]), bytes: Number(four[2]) - ipv4.HEADER_LEN }
  const six = /\((\d{1,3})\),? payload length:? (\d{1,9})\) $/.exec(before)
  return six === null ? null : { protocol: Number(six[1]), bytes: Number(six[2]) }
}

function mismatchOf({ after }: PacketText): Mismatch | null {
  for (const [layer, pattern] of Object.entries(MISMATCHES)) {
    const match = pattern.exec(after)
    if (match !== null) return { layer, found: Number(match[1]), expected: Number(match[2]) }
  }
  return null
}

function causeOf({ found, expected }: Mismatch, packet: PacketText, inner?: PacketText): BadChecksum['cause'] {
  // Linux computes an outer checksum as if the inner one were complete already, so both are off by the same amount.
  const inside = inner === undefined ? null : mismatchOf(inner)
  if (inside !== null && (found - expected - (inside.found - inside.expected)) % MODULUS === 0) return 'offload'
  const header = verboseHeader(packet)
  if (header !== null && header.bytes > MAX_WIRE_PACKET_BYTES) return 'offload'
  const source = parseIpAddress(packet.source.host)
  const destination = parseIpAddress(packet.destination.host)
  if (header === null || source === null || destination === null) {
    // NAT in Linux before 5.7 writes 0xffff into a tunnel packet that had no checksum.
    return packet.isTunnel && found === MODULUS ? 'wrong' : 'unknown'
  }
  const pseudoHeader = BigInt(source) + BigInt(destination) + BigInt(header.protocol + header.bytes)
  if (Number(pseudoHeader % BigInt(MODULUS)) === found % MODULUS) return 'offload'
  // The text may be cut off before an inner checksum that would explain this one.
  const innermost = packet.isTunnel ? inner : packet
  return innermost === undefined || innermost.isUnknown ? 'unknown' : 'wrong'
}
