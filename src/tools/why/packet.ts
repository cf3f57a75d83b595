// The packet that `why` follows. No such packet is sent.
import { parseIpAddress } from '../../../dataplane/index.ts'
import { samplePacket } from '../../../dataplane/internal.ts'
import { FAMILY_NAMES } from '../../base/ip-family.ts'
import type { DescribedPacket, PortRange } from '../../host/packet.ts'

export interface ImaginedPacket
  extends Pick<DescribedPacket, 'family' | 'protocol' | 'state' | 'isOpen' | 'sourcePort' | 'destinationPort'> {
  /** In the text form of `ip`. */
  readonly source: string
  readonly destination: string
  /** Length of the IP packet; after fragmentation, that of the largest fragment. */
  readonly sizeBytes: number
  /** IPv4: DF is clear. IPv6: the sender fragments. */
  readonly mayFragment: boolean
  /** By how much the TTL is below 64: one for each kernel that has forwarded the packet. Default: 0. */
  readonly hops?: number
  /** True for a datagram of a tunnel, which is not followed through NAT: the peer's engine checks its addresses. */
  readonly isOuter?: true
  /** For such a datagram: the ports among which its sender chooses. */
  readonly sourcePorts?: PortRange | undefined
}

export function packetData(packet: ImaginedPacket) {
  return { ...packet, family: FAMILY_NAMES[packet.family] }
}

/** Returns the number of a valid address in text form. */
export function addressValue(text: string): number | bigint {
  return parseIpAddress(text)!
}

export function imaginedBytes(packet: ImaginedPacket): Uint8Array {
  const addresses = { source: addressValue(packet.source), destination: addressValue(packet.destination) }
  return samplePacket({ ...packet, ...addresses, isReply: packet.state === 'established' })
}

export function forwarded(packet: ImaginedPacket): ImaginedPacket {
  return { ...packet, hops: (packet.hops ?? 0) + 1 }
}

export const IP_HEADER_BYTES = { ipv4: 20, ipv6: 40 } as const

export function headerBytesOf({ family, protocol }: Pick<ImaginedPacket, 'family' | 'protocol'>): number {
  return IP_HEADER_BYTES[family] + { tcp: 20, udp: 8, icmp: 8, ipip: 0 }[protocol]
}

/** Returns a reply of the same size. Linux lets echo replies be fragmented, whatever the request says. */
export function replyTo(packet: ImaginedPacket): ImaginedPacket {
  return {
    ...packet,
    state: 'established',
    source: packet.destination,
    destination: packet.source,
    sourcePort: packet.destinationPort,
    ...(packet.sourcePorts && { sourcePorts: undefined }),
    destinationPort: packet.sourcePort,
    mayFragment: packet.mayFragment || packet.protocol === 'icmp',
  }
}
