// The rules of the routing policy database (ip-rule(8)). The kernel says which table it has used for a packet, but not
// which rule has led there: the rules are read only to name that one.
import { containsPrefix } from '../../../dataplane/index.ts'
import type { IpFamily } from '../../base/ip-family.ts'
import { memoizeByText } from '../../base/memoize.ts'
import type { InNamespace } from '../command.ts'
import { ipFamilies, showJson } from '../ip.ts'
import type { DescribedPacket } from '../packet.ts'
import { isNetworkOfSystemd } from '../process.ts'
import { parseDestination } from './network-overlap.ts'
import { isGuardTable } from './route-entry.ts'

type Range = 'sport' | 'dport' | 'uid'

/** The used fields of `ip -json rule show`, and the family. */
export interface PolicyRule extends Partial<Readonly<Record<`${Range}${'' | '_start' | '_end'}`, number>>> {
  readonly family: IpFamily
  /** Present if a unit of systemd can add a rule beside this one at boot. */
  readonly hasUnits?: true
  readonly priority: number
  /** Present if the selectors are negated. */
  readonly not?: null
  readonly src: string
  readonly srclen?: number
  readonly dst?: string
  readonly dstlen?: number
  readonly tos?: string
  readonly fwmark?: string
  readonly fwmask?: string
  readonly iif?: string
  readonly oif?: string
  readonly ipproto?: string
  readonly table?: string
  /** Routes of the table with a prefix of at most this length are ignored. */
  readonly suppress_prefixlen?: number
  readonly suppress_ifgroup?: string
  readonly goto?: number
  /** `blackhole`, `unreachable` or `prohibit`. */
  readonly action?: string
}

/** Everything by which the kernel selects a route. */
export interface RouteQuery {
  readonly packet: DescribedPacket & { readonly destination: string }
  /** Default: 0. */
  readonly mark?: number | undefined
  /** The device to which the sender on this host is bound. Default: none. */
  readonly boundDevice?: string | undefined
}

/** Returns the rules of both families, each in the kernel's order. @throws FlanneletteError `host-command` */
export async function readPolicyRules(where: InNamespace = {}): Promise<PolicyRule[]> {
  const units = isNetworkOfSystemd(where.namespace) && ({ hasUnits: true } as const)
  const lists = ipFamilies().map(async (option) => {
    const rules = await showJson<PolicyRule>('ip', [option, 'rule', 'show'], where).catch((error: Error) => {
      if (/not supported/.test(String(error))) return [] // a kernel with a single table
      throw error
    })
    return rules.map((rule): PolicyRule => ({ ...rule, ...units, family: option === '-4' ? 'ipv4' : 'ipv6' }))
  })
  return (await Promise.all(lists)).flat()
}

/** Returns whether the rule only selects one of the tables of a host without policy routing, or our guard routes. */
export function isOrdinary({ table = '' }: PolicyRule): boolean {
  return ['local', 'main', 'default'].includes(table) || isGuardTable(table)
}

/** Returns the rules whose selectors match, in order, without those that a `goto` skips. */
export function rulesFor(query: RouteQuery, rules: readonly PolicyRule[]): PolicyRule[] {
  const found: PolicyRule[] = []
  let resumeAt = 0
  for (const rule of rules) {
    if (rule.family !== query.packet.family || rule.priority < resumeAt) continue
    if (selects(rule, query) === (rule.not !== undefined)) continue
    if (rule.goto === undefined) found.push(rule)
    else resumeAt = rule.goto
  }
  return found
}

/** Returns the rule that discards a packet to another network before any table that may have a route for it. */
export function discardingRule(query: RouteQuery, rules: readonly PolicyRule[]): PolicyRule | undefined {
  const first = rulesFor(query, rules).find(({ table = '' }) => table !== 'local' && !isGuardTable(table))
  return ['blackhole', 'unreachable', 'prohibit'].includes(first?.action ?? '') ? first : undefined
}

function selects(rule: PolicyRule, { packet, mark = 0, boundDevice }: RouteQuery): boolean {
  const isOwn = packet.direction === 'output'
  const inRange = (name: Range, value = 0) => {
    const [low = value, high = low] = rangeOf(rule, name)
    return low <= value && value <= high
  }
  return (
    covers(prefixText(rule.src, rule.srclen), packet.source) &&
    covers(prefixText(rule.dst ?? 'all', rule.dstlen), packet.destination) &&
    rule.tos === undefined &&
    ((mark ^ Number(rule.fwmark ?? mark)) & Number(rule.fwmask ?? -1)) === 0 &&
    (rule.iif === undefined || rule.iif === (isOwn ? 'lo' : packet.inputDevice)) &&
    (rule.oif === undefined || rule.oif === boundDevice) &&
    (rule.ipproto?.endsWith(packet.protocol) ?? true) &&
    inRange('sport', packet.sourcePort) &&
    inRange('dport', packet.destinationPort) &&
    inRange('uid', isOwn ? process.getuid?.() : 0)
  )
}

/** The tools compare each address with those of all pods and peers. */
const parseKnownDestination = memoizeByText(parseDestination, 4096)

/** Returns whether a prefix, as `ip` prints it, contains the address. */
export function covers(prefix: string, address = ''): boolean {
  if (prefix === 'all' || prefix === 'default') return true
  const outer = parseKnownDestination(prefix)
  const inner = parseKnownDestination(address)
  return outer != null && inner != null && containsPrefix(outer, inner)
}

function prefixText(address: string, length: number | undefined): string {
  return length === undefined ? address : `${address}/${length}`
}

function rangeOf(rule: PolicyRule, name: Range): number[] {
  return [rule[name], rule[`${name}_start`], rule[`${name}_end`]].filter((value) => value !== undefined)
}

/** Returns the rule as `ip rule` prints it. */
export function describePolicyRule(rule: PolicyRule): string {
  const { priority, not, src, srclen, dst, dstlen, tos, fwmark, fwmask, iif, oif, ipproto, table, action } = rule
  const parts = {
    from: prefixText(src, srclen),
    to: dst && prefixText(dst, dstlen),
    tos,
    fwmark: fwmask === undefined ? fwmark : `${fwmark}/${fwmask}`,
    iif,
    oif,
    uidrange: rangeOf(rule, 'uid').join('-'),
    ipproto,
    sport: rangeOf(rule, 'sport').join('-'),
    dport: rangeOf(rule, 'dport').join('-'),
    lookup: table,
  }
  const words = Object.entries(parts).filter(([, value]) => value)
  return [`${priority}:`, not === null && 'not', ...words.flat(), action].filter(Boolean).join(' ')
}
