// The address families as data, for suites that run over both. The builders are those of packets.ts, from a pod of
// node A to a pod of node B by default.
import * as ipv4 from '../../../dataplane/wire/ipv4.ts'
import * as ipv6 from '../../../dataplane/wire/ipv6.ts'
import * as udp from '../../../dataplane/wire/udp.ts'
import * as virtioNet from '../../../dataplane/wire/virtio-net.ts'
import type { UdpOptions } from './packets.ts'
import {
  countingBytes,
  fragmentHeader,
  IPV6,
  type IpOptions,
  icmpEcho,
  ipPacket,
  PADDING_HEADER,
  type TcpOptions,
  tcpPacket,
  udpPacket,
} from './packets.ts'

/** Payload of each packet of a flow, see `segment` and `datagram`. */
export const FLOW_PAYLOAD_BYTES = 100

function builders(hosts: IpOptions, ipBytes: number, icmpProtocol: number) {
  const inFlow = (n: number) => ({
    ...hosts,
    identification: 50 + n,
    payload: countingBytes(FLOW_PAYLOAD_BYTES, n * FLOW_PAYLOAD_BYTES),
  })
  return {
    /** Length of the IP header without options or extension headers. */
    ipBytes,
    icmpProtocol,
    ipPacket: (protocol: number, payload: Uint8Array, options?: IpOptions) =>
      ipPacket(protocol, payload, { ...hosts, ...options }),
    tcpPacket: (options?: TcpOptions) => tcpPacket({ ...hosts, ...options }),
    udpPacket: (options?: UdpOptions) => udpPacket({ ...hosts, ...options }),
    icmpEcho: (options?: IpOptions) => icmpEcho({ ...hosts, ...options }),
    /** A bare ICMP header of that type. */
    icmpMessage: (type: number, options?: IpOptions) =>
      ipPacket(icmpProtocol, Uint8Array.of(type, 0, 0, 0, 0, 0, 0, 0), { ...hosts, ...options }),
    /** A UDP packet of that many bytes, headers included. */
    sized: (bytes: number, options?: UdpOptions) =>
      udpPacket({ ...hosts, payload: countingBytes(bytes - ipBytes - udp.HEADER_LEN), ...options }),
    /** Segment `n` of a TCP flow: follows segment n − 1 in every respect, except for `options`. */
    segment: (n: number, options?: TcpOptions) =>
      tcpPacket({ ...inFlow(n), sequence: 1000 + n * FLOW_PAYLOAD_BYTES, ...options }),
    /** Datagram `n` of a UDP flow. */
    datagram: (n: number, options?: UdpOptions) => udpPacket({ ...inFlow(n), ...options }),
  }
}

export const V4 = {
  ...builders({}, ipv4.HEADER_LEN, ipv4.PROTOCOL_ICMP),
  name: 'IPv4',
  gsoTcp: virtioNet.GSO_TCPV4 as number,
  /** An address in the subnet of a node: 1 is node A, 2 is node B, the other nodes have no lease. */
  pod: (node: number, host: number) => `10.244.${node}.${host}`,
  /** Makes the IP header eight bytes longer: options of IPv4, an extension header of IPv6. */
  withOptions: { options: Uint8Array.of(148, 4, 0, 0, 1, 1, 1, 0) } as IpOptions,
  /** Makes a packet a fragment. */
  fragment: (offsetBytes: number, more: 0 | 1): IpOptions => ({
    fragmentWord: (more * ipv4.MORE_FRAGMENTS) | (offsetBytes / 8),
  }),
}

export type Family = typeof V4

export const V6: Family = {
  ...builders(IPV6, ipv6.HEADER_LEN, ipv6.PROTOCOL_ICMPV6),
  name: 'IPv6',
  gsoTcp: virtioNet.GSO_TCPV6,
  pod: (node, host) => `fd00:10:244:${node}::${host}`,
  withOptions: { extensions: [PADDING_HEADER] },
  fragment: (offsetBytes, more) => ({ extensions: [fragmentHeader(offsetBytes, more)] }),
}

export const FAMILIES = [V4, V6]
