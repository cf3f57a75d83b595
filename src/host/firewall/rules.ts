// The wanted firewall rules of a node, as data: flannel's masquerade and forward rules, in flannel's order; and the
// common interface of the programs that write them. iptables.ts and nftables.ts contain the programs' syntax.
import { formatPrefix, type Prefix } from '../../../dataplane/index.ts'
import { familyOf, IP_FAMILIES, type IpFamily } from '../../base/ip-family.ts'
import { kernelHasIpv6 } from '../sysctl.ts'

/** Mark that service proxies set on packets which they masquerade themselves (kube-proxy's default). */
export const MASQUERADE_MARK = '0x4000'

/** The names of the families in nft, which also begin the names of programs and files: `ip6tables`. */
export const NETFILTER_NAMES = { ipv4: 'ip', ipv6: 'ip6' } as const

/** The families that the kernel has. */
export function kernelFamilies(): readonly IpFamily[] {
  return kernelHasIpv6() ? IP_FAMILIES : ['ipv4']
}

/** The network of all pods and this node's part of it, of one family. */
export interface FamilyNetworks {
  readonly family: IpFamily
  readonly network: Prefix
  readonly subnet: Prefix
}

/** A prefix that an address is in, or (`not`) is not in. */
export interface AddressMatch {
  readonly not: boolean
  readonly prefix: string
}

export interface Rule {
  /** Only packets with {@link MASQUERADE_MARK}. */
  readonly marked?: true
  readonly source?: AddressMatch
  readonly destination?: AddressMatch
  readonly verdict: 'return' | 'accept' | 'masquerade'
}

export type RuleSetName = 'masquerade' | 'forward'

/** The rules of one purpose and family, in order. */
export interface RuleSet {
  readonly name: RuleSetName
  readonly family: IpFamily
  readonly rules: readonly Rule[]
}

export type FirewallMode = 'iptables' | 'nftables'

export interface FirewallSettings {
  /** True if masqueraded ports are chosen at random, as far as program and kernel can; default: no. */
  readonly randomFully?: boolean
  /** Number of the daemon on its host, part of the names of its chains and tables; default: 1. */
  readonly instance?: number
}

/** A program that writes rules. */
export interface Firewall {
  /** `nft`, `iptables`, `ip6tables-legacy`, … */
  readonly program: string
  /**
   * Compares the present rules with `wanted`, repairs differences, and removes rule sets of this daemon that are not
   * wanted. Resolves with the faults, in phrases; empty when nothing had to be written. Rules of other programs are
   * never changed.
   * @throws FlanneletteError `host-command`, `not-permitted`
   */
  sync(wanted: readonly RuleSet[]): Promise<readonly string[]>
  /** Returns the command that writes `wanted` where there are no rules yet. Changes nothing. */
  creation(wanted: readonly RuleSet[]): Promise<FirewallCommand>
}

/** A program with its arguments and its input: enough to run it, and to show it to an operator. */
export interface FirewallCommand {
  readonly argv: readonly string[]
  readonly input?: string
}

export const MULTICAST: Readonly<Record<IpFamily, string>> = { ipv4: '224.0.0.0/4', ipv6: 'ff00::/8' }

/**
 * Packets between pods and multicast keep their source address, as do packets from outside to this node's pods; all
 * other packets between pods and the outside get an address of the node. Packets to `excluded` (the prefixes of the
 * family) also keep their pod address, by a rule that flannel does not have, in front of the rule that masquerades
 * pods.
 */
export function masqueradeRules(
  { family, network, subnet }: FamilyNetworks,
  excluded: readonly Prefix[] = [],
): RuleSet {
  const rules: Rule[] = [
    { marked: true, verdict: 'return' },
    { source: within(subnet), destination: within(network), verdict: 'return' },
    { source: within(network), destination: within(subnet), verdict: 'return' },
    { source: outside(network), destination: within(subnet), verdict: 'return' },
    ...excluded
      .filter(({ address }) => familyOf(address) === family)
      .map((prefix) => ({ source: within(network), destination: within(prefix), verdict: 'return' }) as const),
    { source: within(network), destination: { not: true, prefix: MULTICAST[family] }, verdict: 'masquerade' },
    { source: outside(network), destination: within(network), verdict: 'masquerade' },
  ]
  return { name: 'masquerade', family, rules }
}

/** Accepts forwarded pod packets even if the host's policy is to drop them, as container engines set it. */
export function forwardRules({ family, network }: FamilyNetworks): RuleSet {
  const rules: Rule[] = [
    { source: within(network), verdict: 'accept' },
    { destination: within(network), verdict: 'accept' },
  ]
  return { name: 'forward', family, rules }
}

export function within(prefix: Prefix): AddressMatch {
  return { not: false, prefix: formatPrefix(prefix) }
}

export function outside(prefix: Prefix): AddressMatch {
  return { not: true, prefix: formatPrefix(prefix) }
}
