// The guard routes in the kernel. They have a table that only packets from the tunnel's address consult, so the host still
// answers from its other addresses, as over Wi-Fi when the cable is pulled. Two rules stand just before that of the main table:
//
//   from 10.8.0.2 lookup main suppress_prefixlength 23    a route that is as specific as the guard wins
//   from 10.8.0.2 lookup 4000001                          unreachable 10.8.0.0/24
//
// A kernel without policy routing has only the main table, where a guard stops the packets of all sources. That is right for a
// VPN, but on a LAN it would lock the owner out, so such a kernel guards only a VPN.
//
// Guards stay when the daemon stops, and after a downgrade.
import { formatPrefix, type Prefix } from '../../../dataplane/index.ts'
import { familyOf, IP_FAMILIES, type IpFamily } from '../../base/ip-family.ts'
import type { InNamespace } from '../command.ts'
import type { RouteInfo } from '../ip.ts'
import type { PolicyRule } from '../routes/policy-rules.ts'
import { GUARD_TABLE_BASE, isGuardTable, ROUTE_PROTOCOL } from '../routes/route-entry.ts'
import { selectRoutes } from '../routes/route-selection.ts'
import { prefixesOf } from './guard-routes.ts'

/** Rules of one priority keep the order of their addition. A rule that is added without a priority precedes them. */
const RULE_PRIORITY = 32765

/** The source with which the kernel routes the first packet of an IPv4 socket that is not bound. A reply never has it. */
export const UNBOUND_SOURCE = '0.0.0.0'

export interface PresentGuards {
  /** Those of one daemon. */
  readonly routes: readonly RouteInfo[]
  /** All of the host. */
  readonly rules: readonly PolicyRule[]
}

export interface WantedGuards {
  readonly prefixes: readonly Prefix[]
  /** The addresses whose packets the guards stop. */
  readonly sources: readonly string[]
  /** True if the prefixes lie in a VPN, which new connections, as to the store, must not leave either. */
  readonly isVpn: boolean
}

export const NO_GUARDS: WantedGuards = { prefixes: [], sources: [], isVpn: false }

/** Each daemon of a host has its own table. The number is also the metric of its guards. */
export function guardTable(instance: number): number {
  return GUARD_TABLE_BASE + instance
}

/** Includes the guards in the main table. @throws FlanneletteError `host-command` */
export async function readGuardRoutes(where: InNamespace = {}): Promise<RouteInfo[]> {
  const routes = await selectRoutes({ type: 'unreachable', proto: ROUTE_PROTOCOL }, where)
  return routes.filter(
    ({ table = 'main', metric }) => isGuardTable(`${metric}`) && ['main', `${metric}`].includes(table),
  )
}

/** Returns the table of the guards that a rule serves; `null` for a rule of another program. */
export function guardTableOf({ priority, table, suppress_ifgroup }: PolicyRule): number | null {
  const number = suppress_ifgroup ?? table
  return priority === RULE_PRIORITY && isGuardTable(number) ? Number(number) : null
}

/** A kernel without policy routing in the family of the prefix lists no rule of that family. */
function hasPolicyRouting(rules: readonly PolicyRule[], { address }: Prefix): boolean {
  return rules.some(({ family }) => family === familyOf(address))
}

/** Returns whether the guards were written for a VPN. They are the only record of an interface that is gone. */
export function guardsVpn(table: number, { routes, rules }: PresentGuards): boolean {
  if (prefixesOf(routes).some((prefix) => !hasPolicyRouting(rules, prefix))) return true
  return rules.some((rule) => guardTableOf(rule) === table && rule.src === UNBOUND_SOURCE)
}

/** Returns the arguments of `ip` for each change, in order. */
export function guardCommands(table: number, present: PresentGuards, wanted: WantedGuards): string[] {
  const describe = (prefix: Prefix, place: string | number) =>
    `unreachable ${formatPrefix(prefix)} table ${place} proto ${ROUTE_PROTOCOL} metric ${table}`
  const inOwnTable = wanted.prefixes.filter((prefix) => hasPolicyRouting(present.rules, prefix))
  const inMainTable = wanted.prefixes.filter((prefix) => wanted.isVpn && !hasPolicyRouting(present.rules, prefix))
  const sources = wanted.isVpn ? [...wanted.sources, UNBOUND_SOURCE] : wanted.sources
  const before = new Set(
    present.routes.flatMap((route) => prefixesOf([route]).map((prefix) => describe(prefix, route.table ?? 'main'))),
  )
  const after = new Set([
    ...inOwnTable.map((prefix) => describe(prefix, table)),
    ...inMainTable.map((prefix) => describe(prefix, 'main')),
  ])
  return [
    ...[...after].filter((route) => !before.has(route)).map((route) => `route add ${route}`),
    ...IP_FAMILIES.flatMap((family) =>
      ruleCommands(table, family, present.rules, { ...wanted, sources, prefixes: inOwnTable }),
    ),
    ...[...before].filter((route) => !after.has(route)).map((route) => `route delete ${route}`),
  ]
}

function ruleCommands(table: number, family: IpFamily, rules: readonly PolicyRule[], wanted: WantedGuards): string[] {
  const own = rules.filter((rule) => rule.family === family && guardTableOf(rule) === table)
  const lengths = wanted.prefixes.filter(({ address }) => familyOf(address) === family).map(({ length }) => length)
  const sources = lengths.length === 0 ? [] : wanted.sources.filter((source) => familyOf(source) === family)
  const rule = family === 'ipv4' ? 'rule' : '-6 rule'
  const commands: string[] = []
  for (const source of new Set([...sources, ...own.map(({ src }) => src)])) {
    const before = own
      .filter(({ src }) => src === source)
      .map(({ suppress_prefixlen }) => describeRule(table, source, suppress_prefixlen))
    const after = sources.includes(source)
      ? [describeRule(table, source, Math.min(...lengths) - 1), describeRule(table, source)]
      : []
    if (before.join() === after.join()) continue
    // The second rule alone would stop the tunnel, so it is deleted first and added last.
    commands.push(...before.toReversed().map((words) => `${rule} delete ${words}`))
    commands.push(...after.map((words) => `${rule} add ${words}`))
  }
  return commands
}

function describeRule(table: number, source: string, suppressedLength?: number): string {
  const selector = `priority ${RULE_PRIORITY} from ${source}/${familyOf(source) === 'ipv4' ? 32 : 128}`
  if (suppressedLength === undefined) return `${selector} lookup ${table}`
  // No interface is in that group. It marks the rule as this daemon's, because two daemons may have one address.
  return `${selector} lookup main suppress_prefixlength ${suppressedLength} suppress_ifgroup ${table}`
}
