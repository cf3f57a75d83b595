// Builds a well-formed packet from a description, for simulations. Allocates: off the hot path.
import * as icmpv4 from '../../wire/icmpv4.ts'
import * as icmpv6 from '../../wire/icmpv6.ts'
import { finish, sumPseudoHeader6, sumWords } from '../../wire/internet-checksum.ts'
import * as ipv4 from '../../wire/ipv4.ts'
import * as ipv6 from '../../wire/ipv6.ts'
import * as tcp from '../../wire/tcp.ts'
import * as udp from '../../wire/udp.ts'

interface Sample {
  /** IPv4 as an unsigned number, IPv6 as a bigint. */
  readonly source: number | bigint
  /** Of the family of the source. */
  readonly destination: number | bigint
  /** `tcp` is a SYN, `icmp` an echo request; `ipip` has zeros in place of the inner packet. */
  readonly protocol: 'tcp' | 'udp' | 'icmp' | 'ipip'
  /** True for a SYN-ACK or an echo reply. */
  readonly isReply: boolean
  readonly sourcePort?: number | undefined
  readonly destinationPort?: number | undefined
  /** Length of the IP packet: from that of its headers to 65,535. */
  readonly sizeBytes: number
  /** Each router that has forwarded the packet lowers the TTL or hop limit from 64. Negative for a higher one. Default: 0. */
  readonly hops?: number
  /** Clears DF of IPv4. */
  readonly mayFragment: boolean
}

const TTL = 64
const options = new Uint8Array(0)

/** Returns an IP packet with correct checksums and a payload of zeros. */
export function samplePacket(sample: Sample): Uint8Array {
  const { source, destination, sizeBytes } = sample
  const ttl = TTL - (sample.hops ?? 0)
  const buf = new Uint8Array(sizeBytes)
  const view = new DataView(buf.buffer)
  const at = typeof source === 'number' ? ipv4.HEADER_LEN : ipv6.HEADER_LEN
  const { protocol, checksumAt } = emitTransport(sample, buf, at)
  // The pseudo-headers of both families have the same sum for the same numbers.
  const pseudo = sumPseudoHeader6(BigInt(source), BigInt(destination), protocol, sizeBytes - at)
  // Only zeros follow the longest header.
  const sum = sumWords(buf, at, Math.min(sizeBytes, at + tcp.HEADER_LEN), protocol === ipv4.PROTOCOL_ICMP ? 0 : pseudo)
  if (checksumAt !== null) view.setUint16(at + checksumAt, finish(sum) || 0xffff)
  if (typeof source === 'bigint') {
    const fixed = { version: 6, dscp: 0, ecn: 0, flowLabel: 0, hopLimit: ttl }
    const addresses = { source, destination: BigInt(destination) }
    ipv6.emit({ ...fixed, ...addresses, payloadLength: sizeBytes - at, nextHeader: protocol }, buf, 0)
    return buf
  }
  const fixed = { version: 4, headerWords: 5, dscp: 0, ecn: 0, identification: 0, fragmentOffset: 0, ttl, options }
  const addresses = { source, destination: Number(destination) }
  const flags = sample.mayFragment ? 0 : ipv4.DONT_FRAGMENT / (ipv4.OFFSET_MASK + 1)
  ipv4.emit({ ...fixed, ...addresses, totalLength: sizeBytes, flags, protocol, checksum: 0 }, buf, 0)
  view.setUint16(ipv4.CHECKSUM_OFFSET, finish(sumWords(buf, 0, at)))
  return buf
}

function emitTransport(sample: Sample, buf: Uint8Array, at: number) {
  const { protocol, isReply, sourcePort = 0, destinationPort = 0 } = sample
  const shared = { sourcePort, destinationPort, checksum: 0 }
  if (protocol === 'ipip') return { protocol: ipv4.PROTOCOL_IPIP, checksumAt: null }
  if (protocol === 'udp') {
    udp.emit({ ...shared, length: buf.length - at }, buf, at)
    return { protocol: ipv4.PROTOCOL_UDP, checksumAt: udp.CHECKSUM_OFFSET }
  }
  if (protocol === 'tcp') {
    const fixed = { sequence: 0, headerWords: 5, reserved: 0, accurateEcn: 0, window: 65535, urgentPointer: 0, options }
    const flags = isReply ? tcp.FLAG_SYN | tcp.FLAG_ACK : tcp.FLAG_SYN
    tcp.emit({ ...shared, ...fixed, flags, acknowledgment: Number(isReply) }, buf, at)
    return { protocol: ipv4.PROTOCOL_TCP, checksumAt: tcp.CHECKSUM_OFFSET }
  }
  const isIpv4 = typeof sample.source === 'number'
  const types = isIpv4 ? icmpv4 : icmpv6
  const type = isReply ? types.TYPE_ECHO_REPLY : types.TYPE_ECHO_REQUEST
  icmpv4.emit({ type, code: 0, checksum: 0, rest: 1 }, buf, at)
  return { protocol: isIpv4 ? ipv4.PROTOCOL_ICMP : ipv6.PROTOCOL_ICMPV6, checksumAt: icmpv4.CHECKSUM_OFFSET }
}
