// The expressions of `nft -j` (libnftables-json(5)): their value for a packet, and its comparison with constants, ranges,
// prefixes and sets. An expression that is not listed here has an unknown value.
import {
  ADDRESS_TYPES,
  allOf,
  anyOf,
  CT_DIRECTIONS,
  CT_STATES,
  CT_STATUS,
  ECHO_TYPES,
  hasBits,
  isBetween,
  isDevice,
  isTracked,
  NEIGHBOUR_TYPES,
  NETFILTER_FAMILIES,
  negated,
  netmaskOf,
  numberOf,
  type PacketFields,
  PROTOCOLS,
  type Symbols,
  TCP_FLAGS,
  type Truth,
  unionOf,
} from './fields.ts'

export type NftExpression = string | number | boolean | NftExpression[] | NftObject

interface NftObject extends Partial<Record<keyof typeof OPERATORS, NftExpression[]>> {
  readonly payload?: { readonly protocol?: string; readonly field?: string } & Partial<RawPayload>
  readonly meta?: { readonly key: string }
  readonly ct?: { readonly key: string; readonly dir?: string }
  readonly fib?: { readonly result: string; readonly flags?: string | string[] }
  readonly exthdr?: { readonly field?: string }
  readonly 'tcp option'?: { readonly name?: string; readonly field?: string }
  readonly numgen?: Generator
  readonly jhash?: Generator
  readonly symhash?: Generator
  readonly concat?: NftExpression[]
  readonly set?: NftExpression
  readonly range?: NftExpression[]
  readonly prefix?: { readonly addr: string; readonly len: number }
  readonly elem?: { readonly val: NftExpression }
}

/** `@th,96,24`: offset and length are bits. */
interface RawPayload {
  readonly base: string
  readonly offset: number
  readonly len: number
}

/** Yields one of `mod` numbers, from `offset` on. */
interface Generator {
  readonly mod: number
  readonly offset?: number
}

/** Returns the elements of a named set or map; `undefined` if packets change them. */
export type ElementsOf = (name: string) => NftExpression[] | undefined

/** `null`: the packet has no such header or connection, and the kernel ends the rule. */
type Value = bigint | string | boolean | undefined | null

export interface Selector {
  readonly read: (fields: PacketFields) => Value
  readonly symbols?: Symbols
  /** True if `symbols` has every value of a described packet, so that any other name differs from it. */
  readonly isComplete?: true
  /** True if only the bits of `symbols` are known. */
  readonly isPartial?: true
}

const field = (name: keyof PacketFields): Selector => ({ read: (fields) => fields[name] })
const named = (name: keyof PacketFields, symbols: Symbols): Selector => ({ ...field(name), symbols, isComplete: true })
const UNKNOWN: Selector = { read: () => undefined }
const ORIGINAL_DESTINATION: Selector = { read: (fields) => (isTracked(fields) ? fields.ctDestination : null) }
const FRAGMENT_OFFSET_MASK = 0x1fff
const ETHER_TYPES = { ip: 0x0800n, ip6: 0x86ddn }
const ETHER_TYPE: Selector = {
  read: ({ family }) => ETHER_TYPES[family === NETFILTER_FAMILIES.ipv4 ? 'ip' : 'ip6'],
  symbols: ETHER_TYPES,
  isComplete: true,
}

/** By their names in nft(8). */
const SELECTORS: Readonly<Record<string, Selector>> = {
  'ether type': ETHER_TYPE,
  'ip saddr': field('source'),
  'ip daddr': field('destination'),
  'ip protocol': named('protocol', PROTOCOLS),
  'ip6 saddr': field('source'),
  'ip6 daddr': field('destination'),
  'ip6 nexthdr': named('protocol', PROTOCOLS),
  'th sport': field('sourcePort'),
  'th dport': field('destinationPort'),
  'udp sport': field('sourcePort'),
  'udp dport': field('destinationPort'),
  'tcp sport': field('sourcePort'),
  'tcp dport': field('destinationPort'),
  'tcp flags': named('tcpFlags', TCP_FLAGS),
  'icmp type': named('icmpType', ECHO_TYPES.ipv4),
  'icmpv6 type': named('icmpType', { ...ECHO_TYPES.ipv6, ...NEIGHBOUR_TYPES }),
  'meta protocol': ETHER_TYPE,
  'meta nfproto': named('family', NETFILTER_FAMILIES),
  'meta l4proto': named('protocol', PROTOCOLS),
  // nft prints the index of no device as a name.
  'meta iif': { read: ({ inputDevice }) => (inputDevice === '' ? '0' : inputDevice) },
  'meta iifname': field('inputDevice'),
  'meta oif': field('outputDevice'),
  'meta oifname': field('outputDevice'),
  'meta mark': field('mark'),
  'meta pkttype': { read: () => 0n, symbols: { host: 0n, unicast: 0n }, isComplete: true },
  'ct state': named('ctState', CT_STATES),
  'ct status': { read: (fields) => (isTracked(fields) ? fields.ctStatus : null), symbols: CT_STATUS, isPartial: true },
  'ct mark': { read: (fields) => (isTracked(fields) ? fields.ctMark : null) },
  'ct direction': { read: (fields) => (isTracked(fields) ? fields.ctDirection : null), symbols: CT_DIRECTIONS },
  'fib saddr type': { ...field('sourceType'), symbols: ADDRESS_TYPES },
  'fib daddr type': { ...field('destinationType'), symbols: ADDRESS_TYPES },
  'fib saddr iif oif': field('hasReversePath'),
  'fib saddr mark iif oif': field('hasReversePath'),
  'fib saddr oif': { read: ({ hasReversePath }) => hasReversePath || undefined },
  'fib saddr mark oif': { read: ({ hasReversePath }) => hasReversePath || undefined },
}

const OPERATORS = {
  '&': (a: bigint, b: bigint) => a & b,
  '|': (a: bigint, b: bigint) => a | b,
  '^': (a: bigint, b: bigint) => a ^ b,
}

export function objectOf(expression: NftExpression): NftObject {
  return typeof expression === 'object' && !Array.isArray(expression) ? expression : {}
}

/** Returns `ip saddr`, `meta mark`, …; empty for an expression that reads nothing of the packet. */
export function selectorName(expression: NftExpression): string {
  const { payload, meta, ct, fib } = objectOf(expression)
  if (payload !== undefined) return `${payload.protocol} ${payload.field}`
  if (meta !== undefined) return `meta ${meta.key}`
  if (fib !== undefined) return ['fib', fib.flags, fib.result].flat().join(' ')
  return ct === undefined ? '' : `ct ${ct.key}`
}

/** Compiles the left side of a match, or the value of an assignment. */
export function selectorOf(expression: NftExpression): Selector {
  if (typeof expression === 'number') return { read: () => BigInt(expression) }
  const object = objectOf(expression)
  const [masked = '', mask] = object['&'] ?? []
  // A described packet is no fragment.
  if (selectorName(masked) === 'ip frag-off' && mask === FRAGMENT_OFFSET_MASK) return selectorOf(0)
  for (const operator of ['&', '|', '^'] as const) {
    if (object[operator] !== undefined) return operation(operator, object[operator])
  }
  const { payload, exthdr, ct } = object
  if (ct?.dir === 'original' && /^(ip6? )?daddr$/.test(ct.key)) return ORIGINAL_DESTINATION
  if (exthdr !== undefined) return exthdr.field === undefined ? UNKNOWN : { read: () => null }
  if (payload?.base === 'th') return tunnelSelector(payload)
  const selector = SELECTORS[selectorName(expression)] ?? UNKNOWN
  const header = payload?.protocol
  if (header === undefined) return selector
  return { ...selector, read: (fields) => (lacksHeader(fields, header) ? null : selector.read(fields)) }
}

/** Behind the outer IP header, only what tells tunnels apart is known: the VNI (RFC 7348 §5) and the inner destination. */
function tunnelSelector({ offset, len = 0 }: Partial<RawPayload>): Selector {
  if (offset === 96 && len === 24) return field('vni')
  if (offset !== 128 || len > 32) return UNKNOWN
  return { read: ({ innerDestination }) => innerDestination && innerDestination >> BigInt(32 - len) }
}

const OTHER_HEADERS = ['arp', 'sctp', 'dccp', 'udplite', 'esp', 'ah', 'comp', 'igmp', 'gre']

/** nft does not list the test for a header that a field implies. */
function lacksHeader({ family, protocol }: PacketFields, header: string): boolean {
  if (header === 'ip' || header === 'ip6') return family !== NETFILTER_FAMILIES[header === 'ip' ? 'ipv4' : 'ipv6']
  return header in PROTOCOLS ? protocol !== (PROTOCOLS as Symbols)[header] : OTHER_HEADERS.includes(header)
}

function operation(operator: keyof typeof OPERATORS, [first = '', ...rest]: NftExpression[]): Selector {
  const { read, symbols = {}, isPartial } = selectorOf(first)
  const operand = operator === '|' || rest.length === 1 ? constantOf(rest, symbols) : undefined
  const isKnown = operand !== undefined && (!isPartial || operator === '&')
  return {
    symbols,
    read: (fields) => {
      const value = read(fields)
      if (value === null) return null
      return typeof value === 'bigint' && isKnown ? OPERATORS[operator](value, operand) : undefined
    },
  }
}

/** A list stands for the union of its flags. */
function constantOf(expression: NftExpression, symbols?: Symbols): bigint | undefined {
  if (typeof expression !== 'object') return numberOf(String(expression), symbols)
  const flags = Array.isArray(expression) ? expression : expression['|']
  return flags === undefined ? undefined : unionOf(flags.map((flag) => constantOf(flag, symbols)))
}

/** The key of a lookup: one selector, or those of a concatenation. */
export function keyOf(expression: NftExpression): Selector[] {
  return partsOf(expression).map(selectorOf)
}

/** Returns the elements of a set, named or not; any other expression is a single element. */
export function elementsIn(expression: NftExpression, elementsOf: ElementsOf): NftExpression[] | undefined {
  if (typeof expression === 'string' && expression.startsWith('@')) return elementsOf(expression.slice(1))
  const { set = [expression] } = objectOf(expression)
  return Array.isArray(set) ? set : [set]
}

/** Returns whether this is the element that matches if no other element does. */
export function isCatchAll(element: NftExpression): boolean {
  return (objectOf(element).elem?.val ?? element) === '*'
}

/** Returns whether the key is a random number or a hash, and each of its values has an element. Elements never overlap. */
export function isAlwaysFound(key: NftExpression, elements: readonly NftExpression[]): boolean {
  const { numgen, jhash, symhash } = objectOf(key)
  const generator = numgen ?? jhash ?? symhash
  if (generator === undefined) return false
  const { mod, offset = 0 } = generator
  const sizes = elements.map((element) => {
    const plain = objectOf(element).elem?.val ?? element
    const { range = [plain] } = objectOf(plain)
    return Math.max(0, Math.min(Number(range.at(-1)), offset + mod - 1) - Math.max(Number(range[0]), offset) + 1)
  })
  return sizes.reduce((sum, size) => sum + size, 0) === mod
}

/** Returns the parts of a concatenation; any other expression is a single part. */
export function partsOf(expression: NftExpression): NftExpression[] {
  return objectOf(expression).concat ?? [expression]
}

/** Compiles the comparison of a key's values with one element. */
export function elementTest(key: readonly Selector[], element: NftExpression): (values: readonly Value[]) => Truth {
  if (isCatchAll(element)) return () => true
  const plain = objectOf(element).elem?.val ?? element
  const parts = partsOf(plain)
  if (parts.length !== key.length) return () => undefined
  const tests = parts.map((part, index) => valueTest(key[index]!, part))
  return (values) => allOf(tests.map((test, index) => test(values[index])))
}

function valueTest({ symbols, isComplete, isPartial }: Selector, wanted: NftExpression): (value: Value) => Truth {
  const { prefix, range = [wanted] } = objectOf(wanted)
  const ends = (prefix === undefined ? range : [prefix.addr]).map((end) => constantOf(end, symbols))
  const mask = prefix && netmaskOf(prefix.addr, prefix.len)
  const isOtherName = isComplete && typeof wanted === 'string' && ends[0] === undefined
  return (value) => {
    if (typeof value === 'string') return typeof wanted === 'string' ? isDevice(value, wanted, '*') : undefined
    if (typeof value === 'boolean') return typeof wanted === 'boolean' ? value === wanted : undefined
    if (typeof value !== 'bigint' || isPartial) return undefined
    if (mask !== undefined) return hasBits(value, mask, ends[0])
    return !isOtherName && isBetween(value, ends[0], ends.at(-1))
  }
}

export interface NftMatch {
  readonly op: string
  readonly left: NftExpression
  readonly right: NftExpression
}

const RELATIONS: Readonly<Record<string, (value: bigint, constant: bigint) => boolean>> = {
  '<': (value, constant) => value < constant,
  '>': (value, constant) => value > constant,
  '<=': (value, constant) => value <= constant,
  '>=': (value, constant) => value >= constant,
  in: (value, flags) => (value & flags) !== 0n,
  '!': (value, flags) => (value & flags) === 0n,
}

/** Compiles a match. */
export function matchTest(match: NftMatch, elementsOf: ElementsOf): (fields: PacketFields) => Truth {
  const key = keyOf(match.left)
  const test = comparison(key, match, elementsOf)
  return (fields) => {
    const values = key.map(({ read }) => read(fields))
    return !values.includes(null) && test(values)
  }
}

function comparison(key: Selector[], { op, right }: NftMatch, elementsOf: ElementsOf): (values: Value[]) => Truth {
  if (op === '==' || op === '!=') {
    const tests = elementsIn(right, elementsOf)?.map((element) => elementTest(key, element))
    return (values) => tests && negated(anyOf(tests.map((test) => test(values))), op === '!=')
  }
  const constant = constantOf(right, key[0]?.symbols)
  return ([value]) =>
    typeof value === 'bigint' && constant !== undefined ? RELATIONS[op]?.(value, constant) : undefined
}
