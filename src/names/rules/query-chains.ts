// The chains that lead queries to the name service. docs/design/names.md explains each part.
import { familyOf, type IpFamily } from '../../base/ip-family.ts'
import { CONTAINER_BRIDGES } from '../../host/firewall/access/access-rules.ts'
import { DNS_PORT, LOOPBACK_ADDRESSES, SERVICE_PORT } from '../dns-transport.ts'
import { type NameServerPlace, serverAddresses } from '../name-plan.ts'
import type { HostFacts } from './host-settings.ts'
import { suffixChains } from './suffix-search.ts'
import { type Chains, hook, ipOf } from './table-parts.ts'

/** NAT decides once for each flow, but a client may send several names from one socket. A conntrack zone splits that flow. */
const QUERY_ZONE = 53
const IS_DIVERTED = `ct original zone ${QUERY_ZONE} ct direction original`
const ICMP_HEADER_BYTES = 8
const LINK_LOCAL = 'fe80::/10'

/** The last rule of the table's filter chain on each of these hooks. It stops the queries that were not diverted. */
export const QUERY_REFUSALS = {
  forward: `th dport ${DNS_PORT} goto refuse-query`,
  // The name follows the handshake, so TCP cannot be diverted. A resolver on this host may still find it over UDP.
  output: `tcp dport ${DNS_PORT} oif != lo goto refuse-query`,
} as const

/** The last rule of the table's chain before conntrack in `output`. */
export const UNREACHABLE_PORTS = 'meta l4proto { icmp, ipv6-icmp } goto unreachable-port'

const toServer = (address: string): string => `${ipOf(address)} daddr ${address}`

/** Returns one rule for each kind of packet that comes from a container of this host. */
export function fromContainers({ subnets }: NameServerPlace, { bridges }: HostFacts, verdict: string): string[] {
  return [
    ...subnets.map((subnet) => `${ipOf(subnet)} saddr ${subnet} ${verdict}`),
    ...[...CONTAINER_BRIDGES, ...bridges].map((bridge) => `iifname "${bridge}" ${verdict}`),
  ]
}

/** Returns the rules with which the chains of destination NAT begin: for containers, and for the host's own programs. */
export function diversions(place: NameServerPlace): Record<'containers' | 'host', string[]> {
  const servers = serverAddresses(place)
  const divertTo = (addresses: readonly string[]): string[] => [
    ...addresses.map(
      (address) => `udp dport ${DNS_PORT} ct original zone ${QUERY_ZONE} dnat ${ipOf(address)} to ${address}`,
    ),
    // The first translation counts, so a container that publishes port 53 does not get these queries.
    ...servers.map((address) => `${toServer(address)} th dport ${DNS_PORT} dnat ${ipOf(address)} to ${address}`),
  ]
  // A socket with a link-local peer is bound to its device, and cannot reach ::1.
  const toOwnAddress = `udp dport ${DNS_PORT} ct original zone ${QUERY_ZONE} ip6 saddr ${LINK_LOCAL} dnat ip6 to ip6 saddr`
  return { containers: divertTo(servers), host: [toOwnAddress, ...divertTo(LOOPBACK_ADDRESSES)] }
}

/** The table sends the datagrams for port 53 to `query-of-container` and `divert`, and the responses to `from-service`. */
export function queryChains(place: NameServerPlace, host: HostFacts): Chains {
  const servers = serverAddresses(place)
  return {
    ...suffixChains(),
    divert: ['jump find-suffix', `ct original zone set ${QUERY_ZONE}`],
    'query-of-container': ['iif lo return', ...fromContainers(place, host, 'goto divert')],
    // Without the service, port 53 belongs to the host's own DNS server again.
    'without-service': [`${IS_DIVERTED} reject`],
    'to-service': [
      'meta nfproto != @alive goto without-service',
      ...servers.flatMap((address) => [
        `${toServer(address)} ${udpPortChange(address, host)}`,
        `${toServer(address)} tcp dport set ${SERVICE_PORT}`,
      ]),
      `iif lo ${IS_DIVERTED} udp dport set ${SERVICE_PORT}`,
    ],
    'from-service': [...servers, ...LOOPBACK_ADDRESSES, LINK_LOCAL].flatMap((address) =>
      ['udp', 'tcp'].map((protocol) => `${ipOf(address)} saddr ${address} ${protocol} sport set ${DNS_PORT}`),
    ),
    'unreachable-port': [quotedPortChange('ipv4', 0x0303, 20), quotedPortChange('ipv6', 0x0104, 40)],
    // The host's firewall has seen port 53 by now.
    'after-input': [hook('filter', 'input', 200), `th dport ${DNS_PORT} goto to-service`],
    // The kernel may still send the packet out if its socket is bound to a device. Only the first packet of a flow comes here.
    'after-diversion': [hook('nat', 'postrouting', 80), `udp dport ${DNS_PORT} oif != lo ${IS_DIVERTED} drop`],
  }
}

/**
 * After a kill of the service, the kernel's "port unreachable" quotes the service's port, and a client would ignore it. An unused
 * field of the message takes the difference, so the checksum stays valid.
 */
function quotedPortChange(family: IpFamily, typeAndCode: number, ipHeaderBytes: number): string {
  const port = `@th,${8 * (ICMP_HEADER_BYTES + ipHeaderBytes + 2)},16`
  const test = `meta nfproto ${family} @th,0,16 ${typeAndCode} ${port} ${SERVICE_PORT}`
  return `${test} ${port} set ${DNS_PORT} @th,48,16 set ${SERVICE_PORT - DNS_PORT}`
}

/**
 * `udp dport set` of nft 1.1 spoils the sum that the kernel keeps once conntrack has verified a checksum in software, and UDP then
 * discards the datagram. IPv4 can do without the checksum. A raw write leaves that sum alone, and UDP trusts it.
 */
function udpPortChange(server: string, { verifiesChecksums }: HostFacts): string {
  const change = `udp dport set ${SERVICE_PORT}`
  if (familyOf(server) === 'ipv4') return `udp checksum set 0 ${change}`
  return verifiesChecksums ? `meta l4proto udp @th,16,16 set ${SERVICE_PORT}` : change
}
