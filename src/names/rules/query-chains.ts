// The chains that lead queries to the name service. docs/design/names.md explains each part.
import { familyOf } from '../../base/ip-family.ts'
import { CONTAINER_BRIDGES } from '../../host/firewall/access/access-rules.ts'
import { DNS_HEADER_BYTES, DNS_PORT, LOOPBACK_ADDRESSES, SERVICE_PORT } from '../dns-transport.ts'
import { type NameServerPlace, serverAddresses } from '../name-plan.ts'
import { SHARED_DOMAIN } from '../stable-range.ts'
import type { HostFacts } from './host-settings.ts'
import { type Chains, hook, ipOf } from './table-parts.ts'

/** NAT decides once for each flow, but a client may send several names from one socket. A conntrack zone splits that flow. */
const QUERY_ZONE = 53
export const UDP_HEADER_BYTES = 8
/** `SERVICE.PROJECT.` */
const MAX_BYTES_BEFORE_SUFFIX = 2 * 64
const OFFSETS_PER_EXIT = 8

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
  return { containers: divertTo(servers), host: divertTo(LOOPBACK_ADDRESSES) }
}

/** The table sends the datagrams for port 53 to `query-of-container` and `find-suffix`, and the responses to `from-service`. */
export function queryChains(place: NameServerPlace, host: HostFacts): Chains {
  const servers = serverAddresses(place)
  return {
    'find-suffix': suffixRules(),
    divert: [`ct original zone set ${QUERY_ZONE}`],
    'query-of-container': ['iif lo return', ...fromContainers(place, host, 'goto find-suffix')],
    'to-service': [
      ...servers.flatMap((address) => [
        `${toServer(address)} ${udpPortChange(address, host)}`,
        `${toServer(address)} tcp dport set ${SERVICE_PORT}`,
      ]),
      `ct original zone ${QUERY_ZONE} ct direction original udp dport set ${SERVICE_PORT}`,
    ],
    'from-service': [...servers, ...LOOPBACK_ADDRESSES].flatMap((address) =>
      ['udp', 'tcp'].map((protocol) => `${ipOf(address)} saddr ${address} ${protocol} sport set ${DNS_PORT}`),
    ),
    // The host's firewall has seen port 53 by now.
    'after-input': [hook('filter', 'input', 200), `th dport ${DNS_PORT} meta nfproto @alive goto to-service`],
  }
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

/** nftables cannot search a packet, so one rule tests each offset. Most end at their first byte, and the chain with the packet. */
function suffixRules(): string[] {
  const labels = [...SHARED_DOMAIN.split('.'), ''].map((label) => String.fromCharCode(label.length) + label)
  const [first, ...rest] = Buffer.from(labels.join('').toUpperCase())
  const hex = (bytes: readonly number[]) => `0x${Buffer.from(bytes).toString('hex')}`
  const eitherCase = rest.map((byte) => (/[A-Z]/.test(String.fromCharCode(byte)) ? 0xdf : 0xff))
  return Array.from({ length: MAX_BYTES_BEFORE_SUFFIX + 1 }, (_, index) => {
    const offset = UDP_HEADER_BYTES + DNS_HEADER_BYTES + index
    const test = `@th,${8 * offset},8 ${first} @th,${8 * (offset + 1)},${8 * rest.length} & ${hex(eitherCase)} == ${hex(rest)}`
    const exit = index % OFFSETS_PER_EXIT === 0 ? [`udp length <= ${offset + rest.length} return`] : []
    return [...exit, `${test} goto divert`]
  }).flat()
}
