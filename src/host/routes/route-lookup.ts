// The route of a described packet as the kernel decides it (`ip route get`): with policy rules, all tables, source, mark,
// ports, the device of arrival, the reverse-path filter, and every next hop of a multipath route.
import { isDeepStrictEqual } from 'node:util'
import { parseIpv6 } from '../../../dataplane/index.ts'
import { attempt, commandFailure, type InNamespace } from '../command.ts'
import { explainFailures, parseIpJson, type RouteInfo, showJson, toolCommand } from '../ip.ts'
import { parseDestination } from './network-overlap.ts'
import { covers, describePolicyRule, isOrdinary, type PolicyRule, type RouteQuery, rulesFor } from './policy-rules.ts'
import { describeRoute } from './route-entry.ts'

/** The next hop of a packet. */
export interface Hop {
  /** Name of the outgoing interface; `lo` for a packet to this host. */
  readonly device: string
  /** Address of the gateway; `null` where the destination is on the link itself. */
  readonly gateway: string | null
}

export interface RouteDecision {
  /** Several for a multipath route, of which each flow takes one; empty if the kernel discards the packet. */
  readonly hops: readonly Hop[]
  /** The route that has decided, as `ip route` prints it; `null` without one. */
  readonly route: string | null
  /** That route, as `ip -json` has it. */
  readonly entry?: RouteInfo | undefined
  /** The policy rule that has decided or has selected the table; `null` for the ordinary tables. */
  readonly rule: PolicyRule | null
}

export interface PacketRoute extends RouteDecision {
  /** Its mark is absent if a policy rule reads a mark that is not known; the route is then that of mark 0. */
  readonly query: RouteQuery
  /** The route of replies to an arriving packet; `null` for a packet of this host. */
  readonly reverse: RouteDecision | null
}

/**
 * Returns a decision for each query. Needs no privilege and sends no packet.
 * @param rules the host's policy rules
 * @throws FlanneletteError `host-command`
 */
export async function lookUpRoutes(
  queries: readonly RouteQuery[],
  rules: readonly PolicyRule[],
  where: InNamespace = {},
): Promise<RouteDecision[]> {
  const commands = queries.flatMap((query) => {
    const words = queryWords(query).join(' ')
    return [`route get ${words}`, `route get fibmatch ${words}`]
  })
  const responses = await askKernel(commands, where)
  const refused = queries.filter((_, index) => responses[2 * index] === undefined)
  const discarding = await discardingRoutes(
    new Set(refused.map(({ packet }) => (packet.family === 'ipv4' ? '-4' : '-6'))),
    where,
  )
  const routable = await refusedForTheirOrigin(refused, rules, where)
  return queries.map((query, index) => {
    if (routable.has(query)) return decision([], undefined, undefined)
    const [used, entry = used] = responses.slice(2 * index, 2 * index + 2)
    const selecting = rulesFor(query, rules)
    if (used === undefined || entry === undefined) return refusal(query, selecting, discarding)
    const alive = entry.nexthops?.filter(({ flags }) => !flags?.includes('dead')) ?? [used]
    const hops = alive.map(({ dev = '', gateway = null }) => ({ device: dev, gateway }))
    return decision(
      hops,
      entry,
      selecting.find(({ table }) => table === (entry.table ?? 'main')),
    )
  })
}

/** Returns each route with its source address and MTU; `undefined` if the kernel refuses the packet, or cannot be asked. */
export function lookUpRouteDetails(
  queries: readonly RouteQuery[],
  where: InNamespace,
): Promise<(RouteInfo | undefined)[]> {
  const commands = queries.map((query) => `route get ${queryWords(query).join(' ')}`)
  return askKernel(commands, where).catch(() => queries.map(() => undefined))
}

/** Returns the arguments of `ip route get`. */
export function queryWords({ packet, mark, boundDevice }: RouteQuery): string[] {
  const { destination, source, direction, inputDevice, protocol, family } = packet
  const parts = {
    from: source,
    iif: direction === 'output' ? undefined : inputDevice,
    oif: boundDevice,
    mark,
    // Names of protocols would need /etc/protocols. The kernel accepts only these three.
    ipproto: { tcp: 6, udp: 17, icmp: family === 'ipv4' ? 1 : 58, ipip: undefined }[protocol],
    sport: packet.sourcePort,
    dport: packet.destinationPort,
  }
  const words = [destination ?? '']
  for (const [name, value] of Object.entries(parts)) if (value) words.push(name, String(value))
  return words
}

/** Returns the route for each command; `undefined` where the kernel answers with an error. */
async function askKernel(commands: readonly string[], where: InNamespace): Promise<(RouteInfo | undefined)[]> {
  if (commands.length === 0) return []
  const argv = toolCommand('ip', ['-json', '-details', '-force', '-batch', '-'], where)
  const result = await attempt(argv, { input: `${commands.join('\n')}\n` })
  const failed = new Set(explainFailures(result.stderr).map(({ index }) => index))
  const lines = result.stdout.split('\n').filter((line) => line.startsWith('[{'))
  if (lines.length + failed.size !== commands.length) throw commandFailure(argv, result)
  let next = 0
  return commands.map((_, index) => (failed.has(index) ? undefined : parseIpJson<RouteInfo>(lines[next++]!)[0]))
}

/**
 * Returns the queries whose destination has a route, so that the kernel has refused their source, or does not forward. A
 * discarding route that covers such a destination has lost against a more specific one, and is not to blame.
 */
async function refusedForTheirOrigin(
  refused: readonly RouteQuery[],
  rules: readonly PolicyRule[],
  where: InNamespace,
): Promise<Set<RouteQuery>> {
  const withoutOrigin = (query: RouteQuery): RouteQuery => ({
    ...query,
    packet: { ...query.packet, source: undefined, direction: 'output' },
  })
  const comparable = refused.filter((query) =>
    isDeepStrictEqual(rulesFor(query, rules), rulesFor(withoutOrigin(query), rules)),
  )
  const routes = await lookUpRouteDetails(comparable.map(withoutOrigin), where)
  return new Set(comparable.filter((_, index) => routes[index] !== undefined))
}

/** The most specific ones first. A default route has its family in its text. */
async function discardingRoutes(families: ReadonlySet<'-4' | '-6'>, where: InNamespace): Promise<RouteInfo[]> {
  const lists = [...families].flatMap((option) =>
    ['blackhole', 'unreachable', 'prohibit'].map(async (type) => {
      const routes = await showJson<RouteInfo>('ip', [option, 'route', 'show', 'table', 'all', 'type', type], where)
      const everything = option === '-4' ? '0.0.0.0/0' : '::/0'
      return routes.map((route) => ({ ...route, type, dst: route.dst === 'default' ? everything : route.dst }))
    }),
  )
  const lengthOf = ({ dst }: RouteInfo) => parseDestination(dst)?.length ?? 0
  return (await Promise.all(lists)).flat().sort((a, b) => lengthOf(b) - lengthOf(a))
}

/** The kernel's error names neither route nor rule: returns the first that discards packets to this destination. */
function refusal(
  { packet }: RouteQuery,
  rules: readonly PolicyRule[],
  discarding: readonly RouteInfo[],
): RouteDecision {
  for (const rule of rules) {
    const route = discarding.find(({ table = 'main', dst }) => table === rule.table && covers(dst, packet.destination))
    if (route !== undefined || rule.action !== undefined) return decision([], route, rule)
  }
  return decision([], undefined, undefined)
}

function decision(hops: readonly Hop[], route: RouteInfo | undefined, rule: PolicyRule | undefined): RouteDecision {
  return {
    hops,
    route: route === undefined ? null : `${describeRoute(route)} table ${route.table ?? 'main'}`,
    entry: route,
    rule: rule === undefined || isOrdinary(rule) ? null : rule,
  }
}

/** Returns whether a packet that takes the route always reaches this hop; without a gateway, any gateway will do. */
export function leadsTo({ hops }: RouteDecision, expected: Hop): boolean {
  const valueIn = (address: string | null) => parseIpv6(address ?? '') ?? address
  const isExpected = ({ device, gateway }: Hop) =>
    device === expected.device && (expected.gateway === null || valueIn(gateway) === valueIn(expected.gateway))
  return hops.length > 0 && hops.every(isExpected)
}

/** Returns `eth0` or `192.0.2.9 on eth0`. */
export function describeHop({ device, gateway }: Hop): string {
  return gateway === null ? device : `${gateway} on ${device}`
}

/** Returns what happens to a packet, as a predicate: `goes to wg0 by rule "…" and route "…"`. */
export function describeDecision({ hops, route, rule }: RouteDecision): string {
  const causes = [rule && `rule "${describePolicyRule(rule)}"`, route && `route "${route}"`]
    .filter(Boolean)
    .join(' and ')
  if (hops.length === 0) return causes === '' ? 'has no route' : `is discarded by ${causes}`
  return `goes to ${hops.map(describeHop).join(' or ')}${causes && ` by ${causes}`}`
}
