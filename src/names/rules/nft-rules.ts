// The table of the name service for nft. docs/design/names.md explains each part.
import { createHash } from 'node:crypto'
import { formatPrefix } from '../../../dataplane/index.ts'
import { familyOf, IP_FAMILIES } from '../../base/ip-family.ts'
import { STABLE_RANGES } from '../../base/stable-ranges.ts'
import { DNS_PORT, SERVICE_PORT } from '../dns-transport.ts'
import type { NameServerPlace } from '../name-plan.ts'
import type { HostFacts } from './host-settings.ts'
import { diversions, fromContainers, QUERY_REFUSALS, queryChains, UNREACHABLE_PORTS } from './query-chains.ts'
import { sourceChains, sourceSet } from './source-chains.ts'
import { UDP_HEADER_BYTES } from './suffix-search.ts'
import { type Chains, hook, ipOf, tableBody } from './table-parts.ts'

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

const FIRST_TARGET_ZONE = 1024
/** Without a heartbeat of the service for this time, the kernel stops following what the service last knew. */
const ALIVE_SECONDS = 10
const IS_CONNECTED = 'tcp flags & (syn | ack) != syn'

/** Linux gives even ports to clients, so the lowest bit is of no use. */
const PORT_BITS = 0x1fe

/** Returns the lines between the braces of the table. */
export function namesTable(place: NameServerPlace, wanted: WantedRules, host: HostFacts): string {
  const { address: server } = place
  const ip = ipOf(server)
  const range = formatPrefix(STABLE_RANGES[familyOf(server)])
  const toRange = `${ip} daddr ${range}`
  const wasToRange = `ct original ${toRange}`
  const translations = wanted.translations.filter(({ targets }) => targets.length > 0)
  const pairs = translations.flatMap(({ address, targets }) => targets.map((target) => `${address} . ${target}`))
  const diverted = diversions(place)

  const chains: Chains = {
    ...queryChains(place, host),
    ...sourceChains(place, host),
    // A new zone gives a flow of datagrams a new translation, once the containers of its name have changed.
    'to-stable': [
      `${IS_CONNECTED} return`,
      'meta nfproto != @alive drop',
      ...(translations.length === 0
        ? []
        : [`meta l4proto != tcp ct original zone set ${ip} daddr map { ${translations.map(zoneEntry).join(', ')} }`]),
    ],
    'of-container': ['iif lo return', ...fromContainers(place, host, 'goto to-stable'), 'drop'],
    translate: translations.flatMap((translation) => translationRules(ip, translation)),
    refuse: ['meta l4proto tcp reject with tcp reset', 'reject'],
    // A repeated SYN keeps the translation of the first one, whose container may be gone by then.
    'check-target': [
      `${toRange} goto refuse`,
      `tcp flags & (syn | ack) == syn ct original ${ip} daddr . ${ip} daddr != @targets goto refuse`,
    ],
    hold: ['ct direction reply return', `${IS_CONNECTED} return`, 'drop'],
    'before-routing': [
      hook('filter', 'prerouting', -290),
      `${toRange} goto of-container`,
      `udp dport ${DNS_PORT} goto query-of-container`,
    ],
    'before-output': [
      hook('filter', 'output', -310),
      `th sport ${SERVICE_PORT} goto from-service`,
      `udp dport ${DNS_PORT} udp length ${UDP_HEADER_BYTES} ${ip} daddr ${server} meta skuid 0 update @alive { meta nfproto timeout ${ALIVE_SECONDS}s }`,
      `${toRange} goto to-stable`,
      `udp dport ${DNS_PORT} goto divert`,
      UNREACHABLE_PORTS,
    ],
    'nat-containers': [hook('nat', 'prerouting', -110), ...diverted.containers, `${toRange} goto translate`],
    'nat-host': [hook('nat', 'output', -110), ...diverted.host, `${toRange} goto translate`],
    forward: [
      hook('filter', 'forward', -10),
      `${wasToRange} goto check-target`,
      ...wanted.holds.map(
        ({ source, addresses }) => `${ip} saddr ${source} ${ip} daddr { ${addresses.join(', ')} } goto hold`,
      ),
      QUERY_REFUSALS.forward,
    ],
    output: [hook('filter', 'output', -10), `${wasToRange} goto check-target`, QUERY_REFUSALS.output],
  }
  const addressType = `${familyOf(server)}_addr`
  // The heartbeat has only the family of the stable addresses.
  const alive = IP_FAMILIES.map((family) =>
    family === familyOf(server) ? `${family} timeout ${ALIVE_SECONDS}s` : family,
  )
  const sets = [
    sourceSet(place),
    `set alive { type nf_proto; flags dynamic, timeout; elements = { ${alive.join(', ')} }; }`,
    `set targets { type ${addressType} . ${addressType};${pairs.length === 0 ? '' : ` elements = { ${pairs.join(', ')} };`} }`,
  ]
  return tableBody(sets, chains)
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
