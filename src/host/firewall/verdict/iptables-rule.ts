// The matches and targets of a rule as iptables-save prints them (iptables(8), iptables-extensions(8)). A match that is
// not listed here may or may not hold; a target that is not listed may do anything.
import {
  ADDRESS_TYPES,
  anyOf,
  CT_DIRECTIONS,
  CT_STATES,
  CT_STATUS,
  hasBits,
  isBetween,
  isDevice,
  isTracked,
  negated,
  netmaskOf,
  numberOf,
  type PacketFields,
  PROTOCOLS,
  TCP_FLAGS,
  type Truth,
  unionOf,
  untrack,
} from './fields.ts'
import { iptablesTerms, type RuleOption, type RuleTerms } from './rule-terms.ts'
import {
  always,
  jumping,
  matching,
  type RulesOf,
  type Statement,
  setting,
  translatingFrom,
  translatingTo,
} from './ruleset.ts'

/** @param text a line of iptables-save after `-A CHAIN` */
export function parseIptablesStatements(text: string, rulesOf: RulesOf): Statement[] {
  return optionsIn(text).flatMap((option): Statement[] => {
    const { flag, values, options } = option
    const [name = ''] = values
    if (flag === '-m') return moduleTests(name, options).map(matching)
    if (flag !== '-j' && flag !== '-g') return [matching(testOf(flag, option))]
    const rules = rulesOf(name)
    if (rules === undefined) return [iptablesTarget(name, options)]
    return [jumping(flag === '-j' ? 'jump' : 'goto', rules)]
  })
}

/** @param text a line of iptables-save after `-A CHAIN` */
export function parseIptablesTerms(text: string, rulesOf: RulesOf): RuleTerms {
  return iptablesTerms(optionsIn(text), (name) => rulesOf(name) !== undefined)
}

/** Options whose value is free text, which is not quoted if it is one word such as `-j`. */
const FREE_TEXT = /^--(comment|\w*log-prefix)$/

function optionsIn(text: string): RuleOption[] {
  const words: readonly string[] = text.match(/"(?:\\.|[^"\\])*"|\S+/g) ?? []
  const found: RuleOption[] = []
  let last: RuleOption | undefined
  for (const [index, word] of words.entries()) {
    if (word === '!') continue
    if (!word.startsWith('-') || (last?.values.length === 0 && FREE_TEXT.test(last.flag))) {
      last?.values.push(word)
      continue
    }
    last = { flag: word, values: [], isNegated: words[index - 1] === '!', options: [] }
    const list = word.startsWith('--') ? found.at(-1)?.options : found
    list?.push(last)
  }
  return found
}

// Matches.

type Test = (fields: PacketFields) => Truth
type ParseTest = (...values: string[]) => Test

const UNDECIDED: Test = () => undefined

/** Modules that match only packets with an IPv6 extension header or IPsec header. */
const OTHER_HEADERS = ['rt', 'frag', 'hbh', 'dst', 'mh', 'srh', 'ah', 'esp']

function moduleTests(module: string, options: readonly RuleOption[]): Test[] {
  if (OTHER_HEADERS.includes(module)) return [() => false]
  if (module === 'rpfilter') return [reversePath(options.map(({ flag }) => flag))]
  // With --set this module only remembers the address, as kube-proxy does for session affinity.
  if (module === 'recent' && options[0]?.flag === '--set') return [() => !options[0]?.isNegated]
  if (module === 'addrtype' && options.some(({ values }) => values.length === 0)) return [UNDECIDED]
  if (options.length === 0) return module === 'tcp' || module === 'udp' ? [] : [UNDECIDED]
  const tests = options.map((option) => testOf(`${module} ${option.flag}`, option))
  // Without --ctstate, the module conntrack fails for a packet that has no connection.
  const needsConnection = module === 'conntrack' && !options.some(({ flag }) => flag === '--ctstate')
  return module === 'connmark' || needsConnection ? [isTracked, ...tests] : tests
}

function testOf(key: string, { values, isNegated }: RuleOption): Test {
  const test = TESTS[key]?.(...values) ?? UNDECIDED
  return (fields) => negated(test(fields), isNegated)
}

function reversePath(flags: readonly string[]): Test {
  return ({ hasReversePath }) =>
    negated(flags.includes('--loose') ? hasReversePath || undefined : hasReversePath, flags.includes('--invert'))
}

/** `10.0.0.0/8`, `10.0.0.1/255.0.0.255` */
const prefix =
  (field: 'source' | 'destination' | 'ctDestination'): ParseTest =>
  (text = '') => {
    const [address = '', length] = text.split('/')
    const wanted = numberOf(address)
    if (length === undefined) return (fields) => hasBits(fields[field], -1n, wanted)
    const mask = /^\d+$/.test(length) ? netmaskOf(address, Number(length)) : numberOf(length)
    return (fields) => hasBits(fields[field], mask, wanted)
  }

/** `53,8000:9000`, `10.0.0.1-10.0.0.9`; holds if any of the fields is in any range. */
const ranges =
  (separator: string, ...names: (`${'source' | 'destination'}${'' | 'Port'}` | 'vni')[]): ParseTest =>
  (text = '') => {
    const all = text.split(',').map((range) => range.split(separator).map((end) => numberOf(end)))
    return (fields) => anyOf(names.flatMap((name) => all.map((ends) => isBetween(fields[name], ends[0], ends.at(-1)))))
  }

const marked =
  (field: 'mark' | 'ctMark'): ParseTest =>
  (text = '') => {
    const { value, mask } = valueAndMask(text)
    return (fields) => hasBits(fields[field], mask, value)
  }

const addressType =
  (field: 'sourceType' | 'destinationType'): ParseTest =>
  (text = '') => {
    const types = text.split(',').map((name) => numberOf(name, ADDRESS_TYPES))
    // For IPv6 the kernel combines types in another manner, and local addresses are unicast too (xt_addrtype.c).
    if (types.length > 1) return UNDECIDED
    return (fields) => {
      if (types[0] === ADDRESS_TYPES.unicast && fields[field] === ADDRESS_TYPES.local) return undefined
      return hasBits(fields[field], -1n, types[0])
    }
  }

const state: ParseTest = (text = '') => {
  const mask = unionOf(text.split(',').map((name) => numberOf(name, { ...CT_STATES, ...CT_STATUS })))
  return ({ ctState, ctStatus }) => negated(hasBits(ctState | ctStatus, mask, 0n), true)
}

const tcpFlags: ParseTest = (...lists) => {
  const symbols = { ...TCP_FLAGS, none: 0n }
  const [mask, wanted] = lists.map((list) => unionOf(list.split(',').map((name) => numberOf(name, symbols))))
  return (fields) => hasBits(fields.tcpFlags, mask, wanted)
}

/** `8`, `3/4`; the described messages have code 0. */
const icmpType: ParseTest = (text) => (fields) =>
  text === 'any' || text === `${fields.icmpType}` || text === `${fields.icmpType}/0`

const protocol: ParseTest = (name = '') => {
  const wanted = numberOf(name, PROTOCOLS)
  return (fields) => fields.protocol === wanted
}

/** Behind the outer IP header, only what tells tunnels apart is known: the VNI (RFC 7348 §5) and the inner destination. */
const tunnelField: ParseTest = (text = '') => {
  const [, mask, network] = /^"0x0>>0x16&0x3c@0x10&(\w+)=(\w+)"$/.exec(text) ?? []
  if (mask !== undefined) return (fields) => hasBits(fields.innerDestination, numberOf(mask), numberOf(network!))
  const [, vnis] = /^"(?:0x0>>0x16&0x3c@0xc|0x4>>0x8&0xff=0x11&&0x34)>>0x8=([\w,:]+)"$/.exec(text) ?? []
  return vnis === undefined ? UNDECIDED : ranges(':', 'vni')(vnis)
}

/** A described packet leaves by the device on which it has arrived only between two pods of one bridge. */
const isBridged: Test = ({ inputDevice, outputDevice }) => Boolean(inputDevice) && inputDevice === outputDevice

/** By flag, or by module and flag. */
const TESTS: Readonly<Record<string, ParseTest>> = {
  '-s': prefix('source'),
  '-d': prefix('destination'),
  '-i':
    (name = '') =>
    (fields) =>
      isDevice(fields.inputDevice, name, '+'),
  '-o':
    (name = '') =>
    (fields) =>
      isDevice(fields.outputDevice, name, '+'),
  '-p': protocol,
  '-f': () => () => false,
  'comment --comment': () => () => true,
  'tcp --sport': ranges(':', 'sourcePort'),
  'tcp --dport': ranges(':', 'destinationPort'),
  'tcp --tcp-flags': tcpFlags,
  'udp --sport': ranges(':', 'sourcePort'),
  'udp --dport': ranges(':', 'destinationPort'),
  'multiport --sports': ranges(':', 'sourcePort'),
  'multiport --dports': ranges(':', 'destinationPort'),
  'multiport --ports': ranges(':', 'sourcePort', 'destinationPort'),
  'iprange --src-range': ranges('-', 'source'),
  'iprange --dst-range': ranges('-', 'destination'),
  'icmp --icmp-type': icmpType,
  'icmp6 --icmpv6-type': icmpType,
  'state --state': state,
  'conntrack --ctstate': state,
  'conntrack --ctdir':
    (name = '') =>
    (fields) =>
      hasBits(fields.ctDirection, -1n, numberOf(name, CT_DIRECTIONS)),
  'conntrack --ctorigdst': prefix('ctDestination'),
  'mark --mark': marked('mark'),
  'connmark --mark': marked('ctMark'),
  'addrtype --src-type': addressType('sourceType'),
  'addrtype --dst-type': addressType('destinationType'),
  'u32 --u32': tunnelField,
  'pkttype --pkt-type': (type) => () => type === 'unicast',
  'physdev --physdev-is-bridged': () => isBridged,
}

// Targets.

const TARGETS: Readonly<Record<string, Statement>> = {
  ACCEPT: always('accept'),
  DROP: always('drop'),
  REJECT: always('drop'),
  RETURN: always('return'),
  MASQUERADE: always('masquerade'),
  REDIRECT: always('redirect'),
  TPROXY: always('redirect'),
  NOTRACK: setting(untrack),
}

/** Targets that change nothing that the model reads. */
const WITHOUT_EFFECT = /^(LOG|NFLOG|TRACE|AUDIT|TCPMSS|CHECKSUM|CLASSIFY|DSCP|TOS|SET|TEE|SECMARK|CONNSECMARK)$/

/** @param options absent if only the name of the target is known */
export function iptablesTarget(name: string, options: readonly RuleOption[] = []): Statement {
  const values = new Map(options.map(({ flag, values: [value = ''] }) => [flag, value]))
  if (name === 'SNAT') return translatingFrom(values.get('--to-source'))
  if (name === 'DNAT') return dnat(values.get('--to-destination'))
  if (name === 'MARK') return setting(({ mark }) => ({ mark: xmark(mark, values.get('--set-xmark')) }))
  if (name === 'CONNMARK') return setting((fields) => (isTracked(fields) ? connmark(fields, values) : {}))
  if (name === 'CT' && values.size > 0) return values.has('--notrack') ? setting(untrack) : always('next')
  return TARGETS[name] ?? always(WITHOUT_EFFECT.test(name) ? 'next' : 'unknown')
}

/** `10.0.0.1`, `10.0.0.1:80`, `fd00::1`, `[fd00::1]:80` */
function dnat(text = ''): Statement {
  const [, address = text, port] = /^\[(.*)\](?::(.*))?$/.exec(text) ?? /^([^:]*):([^:]*)$/.exec(text) ?? []
  return translatingTo(address, port)
}

function connmark({ mark, ctMark }: PacketFields, values: ReadonlyMap<string, string>): Partial<PacketFields> {
  const nfMask = numberOf(values.get('--nfmask') ?? '')
  const ctMask = numberOf(values.get('--ctmask') ?? '')
  if (values.has('--set-xmark')) return { ctMark: xmark(ctMark, values.get('--set-xmark')) }
  const isKnown = mark !== undefined && ctMark !== undefined && nfMask !== undefined && ctMask !== undefined
  if (values.has('--save-mark')) return { ctMark: isKnown ? (ctMark & ~ctMask) ^ (mark & nfMask) : undefined }
  if (values.has('--restore-mark')) return { mark: isKnown ? (mark & ~nfMask) ^ (ctMark & ctMask) : undefined }
  return { mark: undefined, ctMark: undefined }
}

/** Applies `--set-xmark VALUE/MASK`. */
function xmark(mark: bigint | undefined, text = ''): bigint | undefined {
  const { value, mask } = valueAndMask(text)
  return mark === undefined || value === undefined || mask === undefined ? undefined : (mark & ~mask) ^ value
}

function valueAndMask(text: string) {
  const [value = '', mask = '0xffffffff'] = text.split('/')
  return { value: numberOf(value), mask: numberOf(mask) }
}
