// The table of the name service for nft. docs/design/names.md explains each part.
import { createHash } from 'node:crypto'
import { formatPrefix } from '../../../dataplane/index.ts'
import { familyOf, IP_FAMILIES } from '../../base/ip-family.ts'
import { STABLE_RANGES } from '../../base/stable-ranges.ts'
import { CONTAINER_BRIDGES } from '../../host/firewall/access/access-rules.ts'
import { NETFILTER_NAMES } from '../../host/firewall/rules.ts'
import { DNS_HEADER_BYTES, DNS_PORT, LOOPBACK_ADDRESSES, SERVICE_PORT } from '../dns-transport.ts'
import { type NameServerPlace, serverAddresses } from '../name-plan.ts'
import { SHARED_DOMAIN } from '../stable-range.ts'

interface Translation {
  /** A stable address. */
  readonly address: string
  /** The addresses of the containers; none refuses connections. */
  readonly targets: readonly string[]
}

export interface WantedRules {
  readonly translations: readonly Translation[]
  /** New connections from `source` to these addresses are dropped, so their clients try again. */
  readonly holds: readonly { readonly source: string; readonly addresses: readonly string[] }[]
}

export interface HostFacts {
  /** Those of containers that {@link CONTAINER_BRIDGES} does not cover. */
  readonly bridges: readonly string[]
  /** True if conntrack verifies the checksum of each packet, as it does by default. */
  readonly verifiesChecksums: boolean
}

/** NAT decides once for each flow, but a client may send several names from one socket. A conntrack zone splits that flow. */
const QUERY_ZONE = 53
const FIRST_TARGET_ZONE = 1024
/** Without a heartbeat of the service for this time, the kernel stops following what the service last knew. */
const ALIVE_SECONDS = 10
const IS_ALIVE = 'meta nfproto @alive'
const IS_CONNECTED = 'tcp flags & (syn | ack) != syn'

const UDP_HEADER_BYTES = 8
/** `SERVICE.PROJECT.` */
const MAX_BYTES_BEFORE_SUFFIX = 2 * 64
const OFFSETS_PER_EXIT = 8
/** Linux gives even ports to clients, so the lowest bit is of no use. */
const PORT_BITS = 0x1fe

const ipOf = (address: string): string => NETFILTER_NAMES[familyOf(address.split('/')[0]!)]

/** Returns the lines between the braces of the table. */
export function namesTable(place: NameServerPlace, wanted: WantedRules, host: HostFacts): string {
  const { address: server, subnets } = place
  const subnet = subnets[0]!
  const ip = ipOf(server)
  const range = formatPrefix(STABLE_RANGES[familyOf(server)])
  const toRange = `${ip} daddr ${range}`
  const wasToRange = `ct original ${toRange}`
  const servers = serverAddresses(place)
  const toServer = (address: string) => `${ipOf(address)} daddr ${address}`
  const onBothProtocols = (rule: (protocol: string) => string) => ['udp', 'tcp'].map(rule)
  const translations = wanted.translations.filter(({ targets }) => targets.length > 0)
  const pairs = translations.flatMap(({ address, targets }) => targets.map((target) => `${address} . ${target}`))
  const divertTo = (addresses: readonly string[]) => [
    ...addresses.map(
      (address) => `udp dport ${DNS_PORT} ct original zone ${QUERY_ZONE} dnat ${ipOf(address)} to ${address}`,
    ),
    // The first translation counts, so a container that publishes port 53 does not get these queries.
    ...servers.map((address) => `${toServer(address)} th dport ${DNS_PORT} dnat ${ipOf(address)} to ${address}`),
    `${toRange} goto translate`,
  ]

  const chains: Record<string, string[]> = {
    'find-suffix': suffixRules(),
    divert: [`ct original zone set ${QUERY_ZONE}`],
    // A new zone gives a flow of datagrams a new translation, once the containers of its name have changed.
    'to-stable': [
      `${IS_CONNECTED} return`,
      'meta nfproto != @alive drop',
      ...(translations.length === 0
        ? []
        : [`meta l4proto != tcp ct original zone set ${ip} daddr map { ${translations.map(zoneEntry).join(', ')} }`]),
    ],
    'of-client': [`${toRange} goto to-stable`, 'goto find-suffix'],
    'of-container': [
      'iif lo return',
      ...subnets.map((each) => `${ipOf(each)} saddr ${each} goto of-client`),
      ...[...CONTAINER_BRIDGES, ...host.bridges].map((bridge) => `iifname "${bridge}" goto of-client`),
      `${toRange} drop`,
    ],
    translate: translations.flatMap((translation) => translationRules(ip, translation)),
    refuse: ['meta l4proto tcp reject with tcp reset', 'reject'],
    // A repeated SYN keeps the translation of the first one, whose container may be gone by then.
    'check-target': [
      `${toRange} goto refuse`,
      `tcp flags & (syn | ack) == syn ct original ${ip} daddr . ${ip} daddr != @targets goto refuse`,
    ],
    hold: ['ct direction reply return', `${IS_CONNECTED} return`, 'drop'],
    'to-service': [
      ...servers.flatMap((address) => [
        `${toServer(address)} ${udpPortChange(address, host)}`,
        `${toServer(address)} tcp dport set ${SERVICE_PORT}`,
      ]),
      `ct original zone ${QUERY_ZONE} ct direction original udp dport set ${SERVICE_PORT}`,
    ],
    'from-service': [...servers, ...LOOPBACK_ADDRESSES].flatMap((address) =>
      onBothProtocols((protocol) => `${ipOf(address)} saddr ${address} ${protocol} sport set ${DNS_PORT}`),
    ),
    'before-routing': [
      hook('filter', 'prerouting', -290),
      `udp dport ${DNS_PORT} goto of-container`,
      `${toRange} goto of-container`,
    ],
    'before-output': [
      hook('filter', 'output', -310),
      `th sport ${SERVICE_PORT} goto from-service`,
      `udp dport ${DNS_PORT} udp length ${UDP_HEADER_BYTES} ${toServer(server)} meta skuid 0 update @alive { meta nfproto timeout ${ALIVE_SECONDS}s }`,
      `udp dport ${DNS_PORT} goto of-client`,
      `${toRange} goto of-client`,
    ],
    'nat-containers': [hook('nat', 'prerouting', -110), ...divertTo(servers)],
    'nat-host': [hook('nat', 'output', -110), ...divertTo(LOOPBACK_ADDRESSES)],
    // A reply must return through this host, and a peer admits only addresses of the pod network.
    'nat-source': [
      hook('nat', 'postrouting', 90),
      `${ip} saddr ${subnet} ${ip} daddr != ${subnet} return`,
      `${wasToRange} snat ${ip} to ${server}`,
    ],
    forward: [
      hook('filter', 'forward', -10),
      `${wasToRange} goto check-target`,
      ...wanted.holds.map(
        ({ source, addresses }) => `${ip} saddr ${source} ${ip} daddr { ${addresses.join(', ')} } goto hold`,
      ),
    ],
    output: [hook('filter', 'output', -10), `${wasToRange} goto check-target`],
    // The host's firewall has seen port 53 by now.
    'after-input': [hook('filter', 'input', 200), `th dport ${DNS_PORT} ${IS_ALIVE} goto to-service`],
  }
  const addressType = `${familyOf(server)}_addr`
  // The heartbeat has only the family of the stable addresses.
  const alive = IP_FAMILIES.map((family) =>
    family === familyOf(server) ? `${family} timeout ${ALIVE_SECONDS}s` : family,
  )
  const lines = [
    `set alive { type nf_proto; flags dynamic, timeout; elements = { ${alive.join(', ')} }; }`,
    `set targets { type ${addressType} . ${addressType};${pairs.length === 0 ? '' : ` elements = { ${pairs.join(', ')} };`} }`,
    ...Object.entries(chains).flatMap(([name, rules]) => [`chain ${name} {`, ...rules.map((rule) => `\t${rule}`), '}']),
  ]
  return lines.map((line) => `\t${line}`).join('\n')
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

function hook(type: string, name: string, priority: number): string {
  return `type ${type} hook ${name} priority ${priority}; policy accept;`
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

function zoneEntry({ address, targets }: Translation): string {
  const hash = createHash('sha256').update(targets.join()).digest().readUInt16BE()
  return `${address} : ${FIRST_TARGET_ZONE + (hash % (2 ** 16 - FIRST_TARGET_ZONE))}`
}

/** The client's port chooses the replica, which needs no further module of the kernel. */
function translationRules(ip: string, { address, targets }: Translation): string[] {
  return targets.map((target, index) => {
    const bound = Math.round(((index + 1) * (PORT_BITS + 1)) / targets.length)
    const share = index === targets.length - 1 ? '' : ` th sport & ${PORT_BITS} < ${bound}`
    return `${ip} daddr ${address}${share} dnat ${ip} to ${target}`
  })
}
