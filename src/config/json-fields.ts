// Typed fields of a JSON object by Go's rules. An error contains the field and its position.
import {
  type Prefix,
  parseIpAddress,
  parseIpPrefix,
  parseIpv4,
  parseIpv6,
  parseIpv6Prefix,
  parsePrefix,
  prefixAround,
} from '../../dataplane/index.ts'
import { type JsonNode, JsonProblem, memberOf } from './json-document.ts'

interface Kind<Value> {
  /** Returns `null` for a value of another type or form. */
  readonly parse: (node: JsonNode) => Value | null
  /** The rule for the value, as the error states it. */
  readonly must: (node: JsonNode) => string
  /** True if `null` counts as absent; Go's decoder refuses it for values that are read from text. */
  readonly nullIsAbsent: boolean
}

const kind = <Value>(
  parse: (node: JsonNode) => Value | null,
  must: string | ((node: JsonNode) => string),
  nullIsAbsent: boolean,
): Kind<Value> => ({ parse, must: typeof must === 'string' ? () => must : must, nullIsAbsent })

const textKind = <Value>(parse: (text: string) => Value | null, must: string, nullIsAbsent = false) =>
  kind((node) => (node.kind === 'string' ? parse(node.text) : null), must, nullIsAbsent)

const WHOLE_NUMBER = 'must be a whole number, without quotes'

/** Each prefix is a firewall rule. */
const MAX_PREFIXES = 256

const KINDS = {
  boolean: kind((node) => (node.kind === 'boolean' ? node.value : null), 'must be true or false', true),
  string: textKind((text) => text, 'must be a string', true),
  /** Without fraction or exponent, as Go's strconv requires. */
  integer: kind(readInteger, WHOLE_NUMBER, true),
  unsigned: kind(
    (node) => {
      const value = readInteger(node)
      return value === null || value < 0 || Object.is(value, -0) ? null : value
    },
    (node) => (readInteger(node) === null ? WHOLE_NUMBER : 'must not be negative'),
    true,
  ),
  /** Unsigned 32-bit number. */
  ipv4: textKind(parseIpv4, 'must be an IPv4 address such as "10.244.0.0"'),
  /** Host bits are cleared. */
  ipv4Prefix: textKind(parsePrefix, 'must be an IPv4 prefix such as "10.244.0.0/16"'),
  /** Unsigned 128-bit number; an IPv4 address is read as the IPv4-mapped one, as Go does. */
  ipv6: textKind(
    (text) => parseIpv6(text) ?? mappedAddress(text),
    'must be an IPv6 address such as "fd00:10:244::"',
    true,
  ),
  ipv6Prefix: textKind(parseIpv6Prefix, 'must be an IPv6 prefix such as "fd00:10:244::/48"'),
  /** Of both families. A single address is a prefix too. */
  prefixes: kind(readPrefixes, whyNoPrefixes, true),
  /** An object, for a decoder of its contents. */
  any: kind((node) => node, '', false),
} as const

function readInteger(node: JsonNode): number | null {
  const value = node.kind === 'number' && /^-?\d+$/.test(node.text) ? Number(node.text) : Number.NaN
  return Number.isSafeInteger(value) ? value : null
}

function readPrefixes(node: JsonNode): Prefix[] | null {
  if (node.kind !== 'array' || node.items.length > MAX_PREFIXES) return null
  const prefixes = node.items.map(exactPrefix)
  return prefixes.every((prefix) => prefix !== null) ? prefixes : null
}

/** Host bits are refused, because `192.0.2.7/2` is more likely a slip than a quarter of the Internet. */
function exactPrefix(node: JsonNode): Prefix | null {
  if (node.kind !== 'string') return null
  const address = parseIpAddress(node.text.split('/')[0]!)
  if (address === null) return null
  const prefix = node.text.includes('/')
    ? parseIpPrefix(node.text)
    : prefixAround(address, typeof address === 'number' ? 32 : 128)
  return prefix?.address === address ? prefix : null
}

function whyNoPrefixes(node: JsonNode): string {
  const index = node.kind === 'array' ? node.items.findIndex((item) => exactPrefix(item) === null) : -1
  if (index < 0)
    return `must be a list of at most ${MAX_PREFIXES} prefixes, such as ["192.168.1.0/24", "2001:db8::/64"]`
  return `has a wrong entry at position ${index + 1}: write an address, or a prefix without host bits, such as "192.168.1.0/24"`
}

/** `::ffff:192.0.2.1` of `192.0.2.1`. */
function mappedAddress(text: string): bigint | null {
  const address = parseIpv4(text)
  return address === null ? null : (0xffffn << 32n) | BigInt(address)
}

export type FieldKind = keyof typeof KINDS
type ValueOf<Name extends FieldKind> = NonNullable<ReturnType<(typeof KINDS)[Name]['parse']>>

export type FieldKinds = Readonly<Record<string, FieldKind>>
export type FieldValues<Kinds extends FieldKinds> = { readonly [Name in keyof Kinds]: ValueOf<Kinds[Name]> | null }

export class JsonFields {
  readonly #source: string
  readonly #object: JsonNode

  /** @throws JsonProblem when the node is neither an object nor `null` (Go leaves a struct alone at `null`) */
  constructor(source: string, object: JsonNode, what: string) {
    if (object.kind !== 'object' && object.kind !== 'null') {
      throw new JsonProblem(`${what} must be an object`, source, object.at)
    }
    this.#source = source
    this.#object = object
  }

  /** `null` for an absent field. @throws JsonProblem for a value of another kind */
  get<Name extends FieldKind>(name: string, kindName: Name): ValueOf<Name> | null {
    const node = memberOf(this.#object, name)
    const { parse, must, nullIsAbsent } = KINDS[kindName] as unknown as Kind<ValueOf<Name>>
    if (node === undefined || (nullIsAbsent && node.kind === 'null')) return null
    const value = parse(node)
    if (value === null) throw this.refusal(name, must(node))
    return value
  }

  /** All of these fields. @throws JsonProblem for the first value of another kind, in the order of `kinds` */
  all<Kinds extends FieldKinds>(kinds: Kinds): FieldValues<Kinds> {
    const entries = Object.entries(kinds).map(([name, kindName]) => [name, this.get(name, kindName)])
    return Object.fromEntries(entries) as FieldValues<Kinds>
  }

  /** The error about a field whose value breaks a rule; `why` follows its name. */
  refusal(name: string, why: string): JsonProblem {
    return new JsonProblem(`${name} ${why}`, this.#source, (memberOf(this.#object, name) ?? this.#object).at, name)
  }
}
