// How filters and operators recognise the packets of a tunnel on the underlay: by a UDP port, or as IP in IP, which has no
// ports.
import { ipv4 } from '../../dataplane/index.ts'
import type { DescribedPacket } from './packet.ts'

export interface TunnelTransport {
  /** `UDP port 8472`, `IP protocol 4`. */
  readonly name: string
  /** `UDP 8472`, `IP protocol 4`. */
  readonly shortName: string
  /** The words of an expression of tcpdump. */
  readonly capture: readonly string[]
  /** A match of nft. */
  readonly nft: string
  /** Arguments of iptables. */
  readonly iptables: readonly string[]
  readonly packet: Pick<DescribedPacket, 'protocol'> & { readonly destinationPort?: number }
}

/** Commands name the protocol by number: /etc/protocols calls it `ipencap` or `ipv4`, and gives `ipip` to another one. */
const IPIP: TunnelTransport = {
  name: `IP protocol ${ipv4.PROTOCOL_IPIP}`,
  shortName: `IP protocol ${ipv4.PROTOCOL_IPIP}`,
  capture: ['ip', 'proto', String(ipv4.PROTOCOL_IPIP)],
  nft: `ip protocol ${ipv4.PROTOCOL_IPIP}`,
  iptables: ['-p', String(ipv4.PROTOCOL_IPIP)],
  packet: { protocol: 'ipip' },
}

/**
 * @param outer the row of a backend, or a packet of its tunnel
 * @param port is ignored for a protocol without ports
 */
export function tunnelTransport(
  outer: { readonly protocol: DescribedPacket['protocol'] | null },
  port = 0,
): TunnelTransport {
  if (outer.protocol === 'ipip') return IPIP
  return {
    name: `UDP port ${port}`,
    shortName: `UDP ${port}`,
    capture: ['udp', 'port', String(port)],
    nft: `udp dport ${port}`,
    iptables: ['-p', 'udp', '--dport', String(port)],
    packet: { protocol: 'udp', destinationPort: port },
  }
}

/** Returns whether a packet looks like one of the tunnel. */
export function usesTransport(
  packet: Pick<DescribedPacket, 'protocol' | 'destinationPort'>,
  transport: TunnelTransport,
): boolean {
  const { protocol, destinationPort } = transport.packet
  return packet.protocol === protocol && packet.destinationPort === destinationPort
}
