// One model for the rules of iptables and nftables. As in the kernel's nf_tables, a rule is a list of statements, and a
// match is a statement that may end its rule. A statement that depends on something unknown has several effects.

import type { IpFamily } from '../../../base/ip-family.ts'
import { sanitize } from '../../../base/text.ts'
import { numberOf, type PacketFields, type Truth } from './fields.ts'
import type { RuleTerms } from './rule-terms.ts'

export interface HostRuleset {
  readonly chains: readonly BaseChain[]
  /** Names of the bridges whose packets also pass chains of the bridge family. */
  readonly bridges: readonly string[]
  /** Families with rules that could not be read, each with the reason and its remedy. */
  readonly unread: readonly { readonly family: IpFamily; readonly why: string }[]
}

/** A chain as its program addresses it. */
export interface ChainName {
  /** `nft`, `iptables`, `ip6tables-legacy`, … */
  readonly program: string
  /** `filter`; for nft with its family: `inet filter`. */
  readonly table: string
  readonly chain: string
}

export interface BaseChain {
  readonly name: ChainName
  readonly families: readonly IpFamily[]
  /** As in nft(8); hooks of the bridge family have the prefix `bridge-`. */
  readonly hook: string
  /** The devices of an `ingress` or `egress` hook; `null` for other hooks. */
  readonly devices: readonly string[] | null
  readonly type: 'filter' | 'nat' | 'route'
  /** Lower numbers run first. */
  readonly priority: number
  readonly policy: 'accept' | 'drop'
  readonly rules: readonly ParsedRule[]
  /** What the host loads into the chain at boot; absent if that is not known. */
  readonly saved?: SavedRules | undefined
}

export interface SavedLine {
  readonly file: string
  /** With its indentation, and without a comment. */
  readonly text: string
  /** All lines of the file, and the index of this one. */
  readonly allLines: readonly string[]
  readonly index: number
}

export interface SavedRules {
  /** The file that the unit loads. */
  readonly file: string
  /** For nft, the lines of one chain. For iptables, the lines of its table, the last of which is COMMIT. */
  readonly lines: readonly SavedLine[]
}

/** A rule or a policy, as an operator finds it. A policy has no terms. */
export interface RuleName extends ChainName, Partial<RuleTerms> {
  /** The rule's handle (nft) or its number in the chain, from 1 (iptables); `null` for the chain itself. */
  readonly position: number | null
  /** As its program lists it; only for display. */
  readonly text: string
}

/** The fields may be getters, which a spread leaves out. So copy a rule with {@link withStatements}. */
export interface ParsedRule {
  readonly name: RuleName
  readonly statements: readonly Statement[]
  /** Present if the rule does nothing to packets for any other address. */
  readonly onlyDestination?: bigint | undefined
  /** Present if this much is known without `name` and `statements`, whose first use parses the rule. */
  readonly outline?: RuleOutline | undefined
}

/** Enough of a rule to follow its jump, and to tell whether a search needs the rest. */
export interface RuleOutline extends Pick<RuleName, 'table' | 'chain' | 'actions' | 'jumpTarget'> {
  /** The rules of `jumpTarget`. */
  readonly targetRules?: ChainRules | undefined
}

/** Returns each effect that the statement may have on the packet. */
export type Statement = (fields: PacketFields) => readonly Effect[]

/**
 * `next` continues with the next statement, `break` with the next rule. `unknown` may do anything.
 * `redirect` gives the packet a destination that is not known.
 */
type PlainEffect = 'next' | 'break' | 'accept' | 'drop' | 'return' | 'snat' | 'masquerade' | 'redirect' | 'unknown'

export type Effect =
  | { readonly kind: PlainEffect }
  | { readonly kind: 'jump' | 'goto'; readonly rules: readonly ParsedRule[] }
  /** Without a port, the packet keeps its own. `isStateless`: an assignment, of which connection tracking knows nothing. */
  | { readonly kind: 'dnat'; readonly address: bigint; readonly port: bigint | undefined; readonly isStateless?: true }
  | { readonly kind: 'source'; readonly address: bigint; readonly isStateless: boolean }
  | { readonly kind: 'set'; readonly fields: Partial<PacketFields> }

/** Returns the rules of a chain. The first call parses them: a packet meets few of the chains of a large firewall. */
export type ChainRules = () => readonly ParsedRule[]

/** Finds a chain of the same table; `undefined` if there is no such chain. */
export type RulesOf = (chain: string) => ChainRules | undefined

/** Returns a copy of the rule that has other statements. */
export function withStatements({ name }: ParsedRule, statements: readonly Statement[]): ParsedRule {
  return { name, statements }
}

export function jumping(kind: 'jump' | 'goto', rules: ChainRules): Statement {
  return () => [{ kind, rules: rules() }]
}

/** Returns a statement that has this effect on every packet. */
export function always(kind: PlainEffect): Statement {
  const effects = [{ kind }]
  return () => effects
}

/** Returns the statement of destination NAT. A range, or any other form than one address and one port, is a `redirect`. */
export function translatingTo(addressText: unknown, portText?: unknown): Statement {
  const address = typeof addressText === 'string' ? numberOf(addressText) : undefined
  const port = typeof portText === 'object' ? undefined : numberOf(String(portText))
  if (address === undefined || (port === undefined && portText !== undefined)) return always('redirect')
  const effects = [{ kind: 'dnat' as const, address, port }]
  return () => effects
}

/** Returns the statement of source NAT. Of any other form than one address, the result is not known. */
export function translatingFrom(addressText: unknown, portText?: unknown): Statement {
  const address = typeof addressText === 'string' && portText === undefined ? numberOf(addressText) : undefined
  return address === undefined ? always('snat') : () => [{ kind: 'source', address, isStateless: false }]
}

/** The results of a match. */
export const MATCHES: readonly Effect[] = [{ kind: 'next' }]
export const DIFFERS: readonly Effect[] = [{ kind: 'break' }]
export const EITHER = [...MATCHES, ...DIFFERS]

/** Returns a statement that ends its rule unless the test holds. */
export function matching(test: (fields: PacketFields) => Truth): Statement {
  return (fields) => {
    const truth = test(fields)
    if (truth === undefined) return EITHER
    return truth ? MATCHES : DIFFERS
  }
}

/** Returns a statement that changes fields. */
export function setting(change: (fields: PacketFields) => Partial<PacketFields>): Statement {
  return (fields) => [{ kind: 'set', fields: change(fields) }]
}

/** Characters of a rule that are shown: an anonymous set may have thousands of elements. */
const LONGEST_RULE = 200

/** Returns `iptables filter INPUT rule 5 (-j REJECT)` or `nft inet filter input (policy drop)`. */
export function describeRule({ program, table, chain, position, text }: RuleName): string {
  const place = position === null ? '' : ` ${program === 'nft' ? 'handle' : 'rule'} ${position}`
  return `${program} ${table} ${chain}${place} (${sanitize(text, LONGEST_RULE)})`
}
