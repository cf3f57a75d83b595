// Faults on the underlay as data, and the nftables rules that cause them. Loss and cuts are rules of the switch's
// forward hook, duplication of its ingress hook; with a direct link they are in the ingress hooks of the hosts. Pure.
import { usageError } from '../base/errors.ts'
import { replaceTable } from '../host/firewall/nftables.ts'
import { type HostPlan, UNDERLAY_INTERFACE } from './plan.ts'

export type Fault =
  /** Each IP packet is lost with this probability. */
  | { readonly kind: 'loss'; readonly percent: number }
  /** Each IP packet arrives twice with this probability. */
  | { readonly kind: 'duplicate'; readonly percent: number }
  /** All packets to and from one host, or between two hosts, are dropped; the links keep their carrier. */
  | { readonly kind: 'cut'; readonly hosts: readonly string[] }
  /** The host's daemon was killed. */
  | { readonly kind: 'crash'; readonly host: string }

const KINDS: readonly string[] = ['loss', 'duplicate', 'cut', 'crash'] satisfies Fault['kind'][]

/** nft draws a whole number below a bound: percentages are multiples of 0.001 %. */
const PARTS_PER_PERCENT = 1000

/** The network to which faults are applied. */
export interface FaultTarget {
  /** `null` with a direct link. */
  readonly switchNamespace: string | null
  readonly hosts: readonly Pick<HostPlan, 'name' | 'namespace' | 'underlayAddress' | 'underlayIpv6'>[]
}

/** Namespace → ruleset that applies exactly these faults and removes earlier ones. */
export function faultRulesets(target: FaultTarget, faults: readonly Fault[]): Map<string, string> {
  if (target.switchNamespace !== null) return new Map([[target.switchNamespace, switchRuleset(target, faults)]])
  return new Map(target.hosts.map(({ namespace }) => [namespace, directRuleset(target, faults)]))
}

function switchRuleset({ hosts }: FaultTarget, faults: readonly Fault[]): string {
  const drops: string[] = []
  const copies: string[] = []
  for (const fault of faults) {
    if (fault.kind === 'cut') drops.push(...cutRules(fault.hosts))
    if (fault.kind === 'loss') drops.push(...lossRules(hosts, fault.percent))
    if (fault.kind === 'duplicate') {
      // A copy is sent to the port of the host that the packet is addressed to.
      for (const { name, ...host } of hosts) {
        for (const match of addressMatches(host)) {
          copies.push(`${match} ${chance(fault.percent)} counter dup to "${name}"`)
        }
      }
    }
  }
  const ports = hosts.map(({ name }) => `"${name}"`).join(', ')
  const forward = chain('forwarding', 'type filter hook forward priority 0', drops)
  const ingress = chain('entering', `type filter hook ingress devices = { ${ports} } priority 0`, copies)
  return replaceTable('bridge', 'faults', forward) + replaceTable('netdev', 'faults', ingress)
}

function lossRules(hosts: FaultTarget['hosts'], percent: number): string[] {
  const protocols = hosts.some(({ underlayIpv6 }) => underlayIpv6 !== null) ? ['ip', 'ip6'] : ['ip']
  return protocols.map((protocol) => `meta protocol ${protocol} ${chance(percent)} counter drop`)
}

function addressMatches({ underlayAddress, underlayIpv6 }: Pick<HostPlan, 'underlayAddress' | 'underlayIpv6'>) {
  const ipv4 = underlayAddress === underlayIpv6 ? [] : [`ip daddr ${underlayAddress}`]
  return underlayIpv6 === null ? ipv4 : [...ipv4, `ip6 daddr ${underlayIpv6}`]
}

function cutRules([first, second]: readonly string[]): string[] {
  if (second === undefined) return [`iifname "${first}" drop`, `oifname "${first}" drop`]
  return [`iifname "${first}" oifname "${second}" drop`, `iifname "${second}" oifname "${first}" drop`]
}

/** A direct link is the only path: cutting either host cuts it. @throws FlanneletteError `usage` */
function directRuleset({ hosts }: FaultTarget, faults: readonly Fault[]): string {
  const drops: string[] = []
  for (const fault of faults) {
    if (fault.kind === 'cut') drops.push('drop')
    if (fault.kind === 'loss') drops.push(...lossRules(hosts, fault.percent))
    if (fault.kind === 'duplicate') {
      throw usageError('a direct link cannot duplicate packets', 'bring the lab up without --direct')
    }
  }
  const hook = `type filter hook ingress device "${UNDERLAY_INTERFACE}" priority 0`
  return replaceTable('netdev', 'faults', chain('entering', hook, drops))
}

function chain(name: string, hook: string, rules: readonly string[]): string {
  if (rules.length === 0) return ''
  return [` chain ${name} {`, `  ${hook};`, ...rules.map((rule) => `  ${rule}`), ' }'].join('\n')
}

/** Compared by `<=`: nft refuses a bound that the generator cannot reach, which `<` would need for 100 %. */
function chance(percent: number): string {
  const parts = Math.max(1, Math.round(percent * PARTS_PER_PERCENT))
  return `numgen random mod ${100 * PARTS_PER_PERCENT} <= ${parts - 1}`
}

/** `0.5` or `0.5%` of a command line. @throws FlanneletteError `usage` */
export function parsePercent(text: string): number {
  const percent = Number(/^(\d+(?:\.\d+)?)%?$/.exec(text)?.[1])
  if (percent > 0 && percent * PARTS_PER_PERCENT < 1) {
    throw usageError(`${text} is a smaller share than nft can draw`, `use ${1 / PARTS_PER_PERCENT} % or more`)
  }
  if (percent > 0 && percent <= 100) return percent
  throw usageError(`"${text}" is not a percentage of packets`, 'use a percentage such as 1 or 0.5')
}

/** Adds a fault; a second loss or duplication replaces the first. */
export function addFault(faults: readonly Fault[], fault: Fault): Fault[] {
  const single = fault.kind === 'loss' || fault.kind === 'duplicate'
  const others = faults.filter((known) =>
    single ? known.kind !== fault.kind : JSON.stringify(known) !== JSON.stringify(fault),
  )
  return [...others, fault]
}

/** @throws FlanneletteError `usage` for a path from a host to itself */
export function checkFault(fault: Fault): void {
  if (fault.kind !== 'cut' || new Set(fault.hosts).size === fault.hosts.length) return
  const host = fault.hosts.join(' and ')
  throw usageError(`there is no path between ${host} to cut`, 'name two different hosts, or one alone to cut it off')
}

/** @throws FlanneletteError `usage` unless `what` is a kind of fault or one of the hosts */
export function checkHealing(what: string, hosts: readonly { readonly name: string }[]): void {
  const known = [...KINDS, ...hosts.map((host) => host.name)]
  if (known.includes(what)) return
  throw usageError(
    `"${what}" is neither a fault nor a host`,
    `name one of ${known.join(', ')}, or nothing to heal everything`,
  )
}

/** Faults that remain after healing `what`: a kind, a host's name, or everything when absent. */
export function withoutFaults(faults: readonly Fault[], what?: string): Fault[] {
  if (what === undefined) return []
  return faults.filter((fault) => fault.kind !== what && !hostsOf(fault).includes(what))
}

/** Returns whether healing `what` starts the daemon of that host when it does not run. */
export function healsDaemonOf(host: string, what?: string): boolean {
  return what === undefined || what === 'crash' || what === host
}

/** Hosts in a fault; none for a fault of the whole underlay. */
export function hostsOf(fault: Fault): readonly string[] {
  if (fault.kind === 'cut') return fault.hosts
  return fault.kind === 'crash' ? [fault.host] : []
}

/** `1 % loss`, `host1 cut off`, … */
export function describeFault(fault: Fault): string {
  if (fault.kind === 'loss') return `${fault.percent} % loss`
  if (fault.kind === 'duplicate') return `${fault.percent} % duplication`
  if (fault.kind === 'crash') return `${fault.host}: daemon killed`
  const [first, second] = fault.hosts
  return second === undefined ? `${first} cut off` : `no path between ${first} and ${second}`
}
