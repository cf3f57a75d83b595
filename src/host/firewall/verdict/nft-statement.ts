// The statements of `nft -j` (libnftables-json(5)). A statement that is not listed here may do anything.
import { CT_STATUS, isTracked, NETFILTER_FAMILIES, numberOf, PROTOCOLS, untrack } from './fields.ts'
import { iptablesTarget } from './iptables-rule.ts'
import {
  type ElementsOf,
  elementsIn,
  elementTest,
  isAlwaysFound,
  isCatchAll,
  keyOf,
  matchTest,
  type NftExpression,
  partsOf,
  selectorName,
  selectorOf,
} from './nft-expression.ts'
import type { NftTerms } from './rule-terms.ts'
import {
  always,
  type Effect,
  jumping,
  matching,
  type RulesOf,
  type Statement,
  setting,
  translatingFrom,
  translatingTo,
} from './ruleset.ts'

/** An object with one key; only the statements whose arguments are read are declared. */
export interface NftStatement extends NftTerms {
  readonly mangle?: { readonly key: NftExpression; readonly value: NftExpression }
  readonly snat?: Translation
  readonly dnat?: Translation
}

interface Translation {
  readonly family?: string
  readonly port?: NftExpression
  readonly addr?: string | { readonly map?: { readonly key: NftExpression; readonly data: NftExpression } }
}

/** The chains and sets of the rule's table. */
export interface TableScope {
  readonly rulesOf: RulesOf
  readonly elementsOf: ElementsOf
}

/** Depends on earlier packets. */
const STATEFUL = matching(() => undefined)

const PLAIN: Readonly<Record<string, Statement>> = {
  accept: always('accept'),
  drop: always('drop'),
  return: always('return'),
  continue: always('break'),
  masquerade: always('masquerade'),
  redirect: always('redirect'),
  fwd: always('redirect'),
  notrack: setting(untrack),
  counter: always('next'),
  log: always('next'),
  limit: STATEFUL,
  quota: STATEFUL,
  meter: STATEFUL,
  set: STATEFUL,
  flow: STATEFUL,
  'ct count': STATEFUL,
  'ct helper': STATEFUL,
}

const ONLY_IPV4 = matching(({ family }) => family === NETFILTER_FAMILIES.ipv4)
const ONLY_IPV6 = matching(({ family }) => family === NETFILTER_FAMILIES.ipv6)

/** Matches that nft does not list, by the type of rejection or the family of translation that implies them. */
const IMPLIED: Readonly<Record<string, readonly Statement[]>> = {
  icmp: [ONLY_IPV4],
  ip: [ONLY_IPV4],
  icmpv6: [ONLY_IPV6],
  ip6: [ONLY_IPV6],
  'tcp reset': [matching(({ protocol }) => protocol === PROTOCOLS.tcp)],
}

/** Returns the statement, after the matches that it implies. */
export function parseNftStatement(statement: NftStatement, scope: TableScope): Statement[] {
  const { match, jump, goto, vmap, mangle, reject, snat, dnat, xt } = statement
  if (match) return [matching(matchTest(match, scope.elementsOf))]
  if (vmap) return [lookup(vmap, scope, (verdict) => parseNftStatement(verdict as NftStatement, scope)[0]!)]
  if (mangle) return addressAssignment(mangle) ?? [assignment(mangle)]
  if (reject !== undefined) return [...(IMPLIED[reject?.type ?? ''] ?? []), always('drop')]
  if (snat && isOwnSource(snat)) return KEEP_SOURCE
  if (snat) return translation(snat, translatingFrom, scope)
  if (dnat) return translation(dnat, translatingTo, scope)
  if (xt?.type === 'match') return [matching(() => xt.name === 'comment' || undefined)]
  if (xt) return [iptablesTarget(xt.name)]
  const rules = scope.rulesOf((jump ?? goto)?.target ?? '')
  if (rules !== undefined) return [jumping(jump ? 'jump' : 'goto', rules)]
  return [PLAIN[Object.keys(statement)[0] ?? ''] ?? always('unknown')]
}

/** `snat to ip saddr` changes nothing in the packet, and no later nat chain sees the connection. */
const KEEP_SOURCE = [setting(({ ctStatus }) => ({ ctStatus: ctStatus | CT_STATUS.snat })), always('accept')]

function isOwnSource({ addr, port }: Translation): boolean {
  return port === undefined && typeof addr === 'object' && /^ip6? saddr$/.test(selectorName(addr as NftExpression))
}

function translation(
  { family = '', addr, port }: Translation,
  translate: (address: unknown, port: unknown) => Statement,
  scope: TableScope,
): Statement[] {
  const map = typeof addr === 'object' ? addr.map : undefined
  // A value of the map is an address, or an address and a port.
  const ofValue = (value: unknown) => {
    const [address, ownPort = port] = partsOf(value as NftExpression)
    return translate(address, ownPort)
  }
  return [...(IMPLIED[family] ?? []), map === undefined ? translate(addr, port) : lookup(map, scope, ofValue)]
}

/** Runs the statement for the value that a map has for the packet; without a value the rule ends. */
function lookup(
  map: NonNullable<NftStatement['vmap']>,
  scope: TableScope,
  statementOf: (value: unknown) => Statement,
): Statement {
  const pairs = elementsIn(map.data, scope.elementsOf) as [NftExpression, NftExpression][] | undefined
  if (pairs === undefined) return always('unknown')
  const key = keyOf(map.key)
  const isComplete = isAlwaysFound(
    map.key,
    pairs.map(([element]) => element),
  )
  const entries = pairs
    .toSorted(([a], [b]) => Number(isCatchAll(a)) - Number(isCatchAll(b)))
    .map(([element, value]) => ({ test: elementTest(key, element), statement: statementOf(value) }))
  return (fields) => {
    const values = key.map(({ read }) => read(fields))
    const effects: Effect[] = []
    for (const { test, statement } of values.includes(null) ? [] : entries) {
      const truth = test(values)
      if (truth !== false) effects.push(...statement(fields))
      if (truth === true) return effects
    }
    return isComplete ? effects : [...effects, { kind: 'break' }]
  }
}

/** Returns the statements of `ip saddr set 192.0.2.1` and its like; `undefined` for any other assignment. */
function addressAssignment({ key, value }: NonNullable<NftStatement['mangle']>): Statement[] | undefined {
  const [, header = '', field] = /^(ip6?) ([sd]addr)$/.exec(selectorName(key)) ?? []
  const address = typeof value === 'string' ? numberOf(value) : undefined
  if (field === undefined || address === undefined) return undefined
  const shared = { address, isStateless: true } as const
  const effect: Effect =
    field === 'saddr' ? { kind: 'source', ...shared } : { kind: 'dnat', port: undefined, ...shared }
  return [...IMPLIED[header]!, () => [effect]]
}

/** Assignments that change nothing that the model reads. */
const WITHOUT_EFFECT = /^(meta (nftrace|priority|secmark)|ct (zone|label|event|secmark)|ip6? (dscp|ecn|flowlabel))$/

function assignment({ key, value }: NonNullable<NftStatement['mangle']>): Statement {
  const name = selectorName(key)
  if (name !== 'meta mark' && name !== 'ct mark') {
    const isHarmless = WITHOUT_EFFECT.test(name) || Object.hasOwn(Object(key), 'tcp option')
    // The rule ends if the packet has no such header.
    return isHarmless ? matching(() => undefined) : always('unknown')
  }
  const { read } = selectorOf(value)
  return (fields) => {
    const found = read(fields)
    if (found === null) return [{ kind: 'break' }]
    const mark = typeof found === 'bigint' ? found : undefined
    const ofConnection = isTracked(fields) ? { ctMark: mark } : {}
    const set: Effect = { kind: 'set', fields: name === 'meta mark' ? { mark } : ofConnection }
    // An unknown value may come from a map that has no element for the packet.
    return mark === undefined ? [set, { kind: 'break' }] : [set]
  }
}
