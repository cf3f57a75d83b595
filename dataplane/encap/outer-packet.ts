// Rebuilds the outer IP and UDP headers, which the engine never sees, for filters and capture files. Allocates: off the
// hot path.
import type { UnderlayAddress } from '../forwarding/remote-vtep.ts'
import { finish, sumPseudoHeader6, sumWords } from '../wire/internet-checksum.ts'
import * as ipv4 from '../wire/ipv4.ts'
import * as ipv6 from '../wire/ipv6.ts'
import * as udp from '../wire/udp.ts'

interface Endpoint {
  readonly address: UnderlayAddress
  readonly port: number
}

/** The first bytes of something that has `length` bytes. */
interface Snapshot {
  readonly bytes: Uint8Array
  readonly length: number
}

/** The fields that the socket does not report, with Linux's default TTL. */
const IPV4_PLACEHOLDERS = { identification: 0, flags: 0, fragmentOffset: 0, ttl: 64, options: new Uint8Array(0) }
const IPV6_PLACEHOLDERS = { flowLabel: 0, hopLimit: 64 }

/**
 * Returns the IP packet that carries a UDP payload between two endpoints of one family. The UDP checksum is absent over
 * IPv4; over IPv6, which requires it, it is right if the payload is whole.
 */
export function outerPacket(from: Endpoint, to: Endpoint, tos: number, payload: Snapshot): Snapshot {
  const udpAt = typeof from.address === 'number' ? ipv4.HEADER_LEN : ipv6.HEADER_LEN
  const udpLength = udp.HEADER_LEN + payload.length
  const bytes = new Uint8Array(udpAt + udp.HEADER_LEN + payload.bytes.length)
  const view = new DataView(bytes.buffer)
  udp.emit({ sourcePort: from.port, destinationPort: to.port, length: udpLength, checksum: 0 }, bytes, udpAt)
  bytes.set(payload.bytes, udpAt + udp.HEADER_LEN)
  const source = from.address
  const dscp = tos >> 2
  const ecn = tos & 3
  const protocol = ipv4.PROTOCOL_UDP
  const totalLength = udpAt + udpLength
  if (typeof source === 'number') {
    const destination = Number(to.address)
    ipv4.emit(
      {
        version: 4,
        headerWords: 5,
        dscp,
        ecn,
        totalLength,
        protocol,
        checksum: 0,
        source,
        destination,
        ...IPV4_PLACEHOLDERS,
      },
      bytes,
      0,
    )
    view.setUint16(ipv4.CHECKSUM_OFFSET, finish(sumWords(bytes, 0, udpAt)))
  } else {
    const destination = BigInt(to.address)
    ipv6.emit(
      {
        version: 6,
        dscp,
        ecn,
        payloadLength: udpLength,
        nextHeader: protocol,
        source,
        destination,
        ...IPV6_PLACEHOLDERS,
      },
      bytes,
      0,
    )
    const pseudoHeader = sumPseudoHeader6(source, destination, protocol, udpLength)
    udp.setChecksum(view, udpAt, finish(sumWords(bytes, udpAt, bytes.length, pseudoHeader)) || 0xffff)
  }
  return { bytes, length: totalLength }
}

/** Returns the IP in IP packet that carries an IPv4 packet between two addresses. TTL and DF are those of the inner packet. */
export function outerIpipPacket(source: number, destination: number, tos: number, inner: Snapshot): Snapshot {
  const totalLength = ipv4.HEADER_LEN + inner.length
  const bytes = new Uint8Array(ipv4.HEADER_LEN + inner.bytes.length)
  const view = new DataView(bytes.buffer)
  const fields = { dscp: tos >> 2, ecn: tos & 3, totalLength, protocol: ipv4.PROTOCOL_IPIP, source, destination }
  ipv4.emit({ version: 4, headerWords: 5, checksum: 0, ...fields, ...IPV4_PLACEHOLDERS }, bytes, 0)
  bytes.set(inner.bytes, ipv4.HEADER_LEN)
  if (inner.bytes.length >= ipv4.HEADER_LEN) {
    ipv4.setTtl(view, 0, ipv4.getTtl(view, ipv4.HEADER_LEN))
    ipv4.setFragmentWord(view, 0, ipv4.getFragmentWord(view, ipv4.HEADER_LEN) & ipv4.DONT_FRAGMENT)
  }
  ipv4.setChecksum(view, 0, finish(sumWords(bytes, 0, ipv4.HEADER_LEN)))
  return { bytes, length: totalLength }
}
