// The table of the name service for nft. Its rules are the same for any number of names, which are elements of its maps.
// docs/design/names.md explains each part.
import { createHash } from 'node:crypto'
import { formatAddress, formatPrefix, parseIpPrefix } from '../../../dataplane/index.ts'
import { familyOf, IP_FAMILIES } from '../../base/ip-family.ts'
import { STABLE_RANGES } from '../../base/stable-ranges.ts'
import { DNS_PORT, SERVICE_PORT } from '../dns-transport.ts'
import type { NameServerPlace } from '../name-plan.ts'
import { CURRENT_MS, type Hold } from '../shared/translations.ts'
import type { HostFacts } from './host-settings.ts'
import { diversions, fromContainers, QUERY_REFUSALS, queryChains, UNREACHABLE_PORTS } from './query-chains.ts'
import { sourceChains, sourceSet } from './source-chains.ts'
import { UDP_HEADER_BYTES } from './suffix-search.ts'
import { type Chains, hook, IS_CONNECTED, ipOf, tableBody } from './table-parts.ts'

/** The name of a set or a map, a key, and for a map its value. */
export type Element = readonly [set: string, key: string, value?: string]

const FIRST_TARGET_ZONE = 1024
/** Without a heartbeat for this time, the kernel gives port 53 of the name server back. */
const ALIVE_SECONDS = 15
/** The payload of a heartbeat by which the service says that its rules are current. */
export const RENEWAL = '+'

/** Returns the elements that lead a stable address to these containers. */
export function translationElements(address: string, targets: readonly string[]): Element[] {
  if (targets.length === 0) return []
  const hash = createHash('sha256').update(targets.join()).digest().readUInt16BE()
  return [
    ['zones', address, `${FIRST_TARGET_ZONE + (hash % (2 ** 16 - FIRST_TARGET_ZONE))}`],
    ...targets.flatMap((target, index): Element[] => [
      [`replica-${index}`, address, target],
      ['targets', `${address} . ${target}`],
    ]),
  ]
}

export function holdElements(holds: readonly Hold[]): Element[] {
  return holds.map((hold) => ['holds', hold.join(' . ')])
}

/** Returns the keys of each set, with their values unless `keysOnly`, in the braces of nft. */
export function elementLists(elements: readonly Element[], keysOnly = false): Map<string, string> {
  const texts = new Map<string, string[]>()
  for (const [set, key, value] of elements) {
    if (!texts.has(set)) texts.set(set, [])
    texts.get(set)!.push(value === undefined || keysOnly ? key : `${key} : ${value}`)
  }
  return new Map([...texts].map(([set, each]) => [set, `{ ${each.join(', ')} }`]))
}

/** Returns the lines between the braces of the table. @param replicas the most that a name may have */
export function namesTable(
  place: NameServerPlace,
  host: HostFacts,
  replicas: number,
  elements: readonly Element[] = [],
): string {
  const family = familyOf(place.address)
  const address = `${family}_addr`
  const lists = elementLists(elements)
  const declare = (kind: 'set' | 'map', name: string, type: string): string =>
    `${kind} ${name} { ${type};${lists.has(name) ? ` elements = ${lists.get(name)};` : ''} }`
  // The heartbeat has only the family of the stable addresses.
  const heartbeatSet = (name: string, seconds: number): string => {
    const families = IP_FAMILIES.map((each) => (each === family ? `${each} timeout ${seconds}s` : each))
    return `set ${name} { type nf_proto; flags dynamic, timeout; elements = { ${families.join(', ')} }; }`
  }
  const sets = [
    sourceSet(place),
    heartbeatSet('alive', ALIVE_SECONDS),
    heartbeatSet('current', CURRENT_MS / 1000),
    declare('set', 'targets', `type ${address} . ${address}`),
    declare('set', 'holds', `type ${address} . ${address}`),
    declare('map', 'zones', `typeof ${ipOf(place.address)} daddr : ct zone`),
    ...Array.from({ length: replicas }, (_, index) =>
      declare('map', `replica-${index}`, `type ${address} : ${address}`),
    ),
  ]
  return tableBody(sets, {
    ...queryChains(place, host),
    ...sourceChains(place, host),
    ...ownChains(place, host, replicas),
  })
}

function ownChains(place: NameServerPlace, host: HostFacts, replicas: number): Chains {
  const ip = ipOf(place.address)
  const toRange = `${ip} daddr ${formatPrefix(STABLE_RANGES[familyOf(place.address)])}`
  const wasToRange = `ct original ${toRange}`
  const mask = maskOf(place.subnets[0]!)
  const diverted = diversions(place)
  const heartbeat = (payload: string, set: string, seconds: number): string =>
    `udp length ${UDP_HEADER_BYTES + payload.length} update @${set} { meta nfproto timeout ${seconds}s }`
  return {
    'to-stable': [
      `${IS_CONNECTED} return`,
      'meta nfproto != @current drop',
      // A new zone gives a flow of datagrams a new translation, once the containers of its name have changed.
      `meta l4proto != tcp ct original zone set ${ip} daddr map @zones`,
    ],
    'of-container': ['iif lo return', ...fromContainers(place, host, 'goto to-stable'), 'drop'],
    // A rule whose map lacks the name does nothing, so each of a name's replicas has the same chance.
    translate: Array.from({ length: replicas }, (_, index) => {
      const chance = index === 0 ? '' : `meta random < ${Math.round(2 ** 32 / (index + 1))} `
      return `${chance}dnat ${ip} to ${ip} daddr map @replica-${index}`
    }).reverse(),
    refuse: ['meta l4proto tcp reject with tcp reset', 'reject'],
    // A repeated SYN keeps the translation of the first one, whose container may be gone by then.
    'check-target': [
      `${toRange} goto refuse`,
      `tcp flags & (syn | ack) == syn ct original ${ip} daddr . ${ip} daddr != @targets goto refuse`,
    ],
    hold: [
      'ct direction reply return',
      `${ip} saddr & ${mask} . ${ip} daddr @holds drop`,
      `${ip} saddr & ${mask} . ${ip} daddr & ${mask} @holds drop`,
    ],
    heartbeat: [heartbeat('', 'alive', ALIVE_SECONDS), `${heartbeat(RENEWAL, 'current', CURRENT_MS / 1000)} drop`],
    'before-routing': [
      hook('filter', 'prerouting', -290),
      `${toRange} goto of-container`,
      `udp dport ${DNS_PORT} goto query-of-container`,
    ],
    'before-output': [
      hook('filter', 'output', -310),
      `th sport ${SERVICE_PORT} goto from-service`,
      `udp dport ${DNS_PORT} ${ip} daddr ${place.address} meta skuid 0 jump heartbeat`,
      `${toRange} goto to-stable`,
      `udp dport ${DNS_PORT} goto divert`,
      UNREACHABLE_PORTS,
    ],
    'nat-containers': [hook('nat', 'prerouting', -110), ...diverted.containers, `${toRange} goto translate`],
    'nat-host': [hook('nat', 'output', -110), ...diverted.host, `${toRange} goto translate`],
    forward: [
      hook('filter', 'forward', -10),
      `${wasToRange} goto check-target`,
      QUERY_REFUSALS.forward,
      `${IS_CONNECTED} return`,
      `${ip} daddr ${place.subnets[0]} goto hold`,
    ],
    output: [hook('filter', 'output', -10), `${wasToRange} goto check-target`, QUERY_REFUSALS.output],
  }
}

function maskOf(subnet: string): string {
  const { address, length } = parseIpPrefix(subnet)!
  return formatAddress(
    typeof address === 'number' ? 2 ** 32 - 2 ** (32 - length) : 2n ** 128n - 2n ** BigInt(128 - length),
  )
}
