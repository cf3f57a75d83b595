// The routes by which the kernel may send packets to a destination, when source, mark and ports are not known: the policy
// rules are followed in their order, and each table is searched as the kernel does it (ip-rule(8)). Pure.
import { containsPrefix, formatPrefix, type Prefix, prefixAround } from '../../../../dataplane/index.ts'
import { familyOf } from '../../../base/ip-family.ts'
import type { HostRouting, TableRoute } from '../../../host/routes/host-routing.ts'
import { parseDestination } from '../../../host/routes/network-overlap.ts'
import type { PolicyRule } from '../../../host/routes/policy-rules.ts'
import { metricOf } from '../../../host/routes/route-entry.ts'

export interface PossibleRoute {
  readonly route: TableRoute
  readonly prefix: Prefix
  /** True if the route takes every packet that no earlier one takes. */
  readonly isDefault: boolean
}

/** Keys of a rule that select no packets by anything but their destination. */
const NOT_SELECTING = new Set('family priority src dst dstlen table protocol suppress_prefixlen flow_to'.split(' '))

export class RouteChoice {
  readonly #rules: readonly PolicyRule[]
  /** By table and prefix, the lowest metric first. */
  readonly #routes = new Map<string, TableRoute[]>()
  /** The prefix lengths in use, the longest first. */
  readonly #lengths: readonly number[]

  constructor({ routes, rules }: HostRouting) {
    this.#rules = rules
    const lengths = new Set<number>()
    for (const route of [...routes].sort((a, b) => metricOf(a) - metricOf(b))) {
      const prefix = parseDestination(route.dst)
      if (prefix === null) continue
      const key = `${route.table ?? 'main'} ${formatPrefix(prefix)}`
      this.#routes.set(key, [...(this.#routes.get(key) ?? []), route])
      lengths.add(prefix.length)
    }
    this.#lengths = [...lengths].sort((a, b) => b - a)
  }

  /** Returns the routes that contain all of `destination` and that some packets take, in the order of the rules. */
  possibleRoutes(destination: Prefix): PossibleRoute[] {
    const family = familyOf(destination.address)
    const rules = this.#rules.filter((rule) => rule.family === family)
    const found: PossibleRoute[] = []
    let skippedBefore = 0
    // A kernel without policy routing has the main table only.
    for (const rule of rules.length > 0 ? rules : [{ family, priority: 0, src: 'all', table: 'main' } as const]) {
      const only = destinationOfRule(rule)
      if (only !== null && rule.not === undefined && !containsPrefix(only, destination)) continue
      const takesAll = rule.priority >= skippedBefore && selectsByDestination(rule)
      skippedBefore = Math.max(skippedBefore, rule.goto ?? 0)
      for (const { isDefault, ...match } of this.#search(rule, destination)) {
        found.push({ ...match, isDefault: isDefault && takesAll })
        if (isDefault && takesAll) return found
      }
    }
    return found
  }

  /** Returns the matches in the rule's table; all but the last one select by source or TOS. */
  #search({ table, suppress_prefixlen: suppressed = -1 }: PolicyRule, destination: Prefix): PossibleRoute[] {
    const found: PossibleRoute[] = []
    for (const length of this.#lengths.filter((one) => one <= destination.length && one > suppressed)) {
      const prefix = prefixAround(destination.address, length)
      for (const route of this.#routes.get(`${table} ${formatPrefix(prefix)}`) ?? []) {
        if (route.type === 'throw') return found
        const isDefault = route.from === undefined && route.tos === undefined
        found.push({ route, prefix, isDefault })
        if (isDefault) return found
      }
    }
    return found
  }
}

/** Returns the prefix of a rule's `to`; `null` without one. */
export function destinationOfRule({ dst, dstlen }: PolicyRule): Prefix | null {
  return dst === undefined ? null : parseDestination(dstlen === undefined ? dst : `${dst}/${dstlen}`)
}

function selectsByDestination(rule: PolicyRule): boolean {
  return rule.src === 'all' && Object.keys(rule).every((key) => NOT_SELECTING.has(key))
}
