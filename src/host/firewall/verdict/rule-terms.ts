// What a rule says, whatever the packet, in the same terms for iptables and nftables. The statements of a rule tell what it
// does to one packet; its terms tell which program has written it, and for what purpose.
import { type NftExpression, type NftMatch, objectOf, partsOf, selectorName } from './nft-expression.ts'

export interface RuleTerms {
  /** In the order of the rule. For iptables, a comment is a match too. */
  readonly matches: readonly RuleMatch[]
  /** In the order of the rule, by their names in nft(8): `accept`, `reject`, `jump`, `dnat`, `notrack`, … */
  readonly actions: readonly string[]
  /** The chain of `jump` or `goto`. */
  readonly jumpTarget?: string | undefined
  /** The address of `dnat`, or the first of its range. */
  readonly dnatAddress?: string | undefined
  readonly rejectsWithReset: boolean
  readonly comment?: string | undefined
}

export interface RuleMatch {
  readonly field: MatchField
  /** `==`, `!=`, `<`, `<=`, `>`, `>=`, or `in` for a lookup in a set or a map of nft. */
  readonly op: string
  /** A range gives its two ends. An address has a prefix length only if it stands for several. */
  readonly values: readonly string[]
}

/** For each field, the options of iptables and the selectors of nft that read it. `&` marks a selector with a mask. */
const FIELDS = {
  source: ['-s', 'ip saddr', 'ip6 saddr', 'ct ip saddr', 'ct ip6 saddr'],
  destination: ['-d', 'ip daddr', 'ip6 daddr'],
  inputDevice: ['-i', 'meta iifname'],
  outputDevice: ['-o', 'meta oifname'],
  protocol: ['-p', 'meta l4proto'],
  sourcePort: ['--sport', '--sports', 'tcp sport', 'udp sport', 'th sport'],
  destinationPort: ['--dport', '--dports', 'tcp dport', 'udp dport', 'th dport'],
  originalPort: ['--ctorigdstport', 'ct proto-dst'],
  ipset: ['--match-set'],
  /** Packets per time, or open connections. */
  rate: ['--limit', '--hashlimit-upto', '--hashlimit-above', '--connlimit-above', '--hitcount'],
  ttl: ['--ttl-eq', '--ttl-lt', '--hl-eq', '--hl-lt', 'ip ttl', 'ip6 hoplimit'],
  length: ['--length', 'meta length', 'ip length', 'ip6 length', 'udp length'],
  fragment: ['-f', 'ip frag-off &'],
  headerLength: ['ip hdrlength'],
  ipOption: ['ipv4options', 'ip option', 'exthdr'],
  mss: ['--mss', 'tcp option maxseg size'],
  content: ['--string', '--hex-string'],
  etherType: ['ether type', 'vlan type', 'meta protocol'],
  arp: ['arp'],
  other: [],
} as const

type MatchField = keyof typeof FIELDS

const FIELD_OF = new Map<string, MatchField>(
  Object.entries(FIELDS).flatMap(([field, names]) => names.map((name) => [name, field as MatchField] as const)),
)

/** Returns the values with which the rule first compares the field in that way. */
export function matchedValues({ matches = [] }: Partial<RuleTerms>, field: MatchField, op = '=='): readonly string[] {
  return matches.find((match) => match.field === field && match.op === op)?.values ?? []
}

/** An option of a line of iptables-save. */
export interface RuleOption {
  /** `-s`, `--dport` */
  readonly flag: string
  readonly values: string[]
  readonly isNegated: boolean
  /** The long options that follow `-m` or `-j`. */
  readonly options: RuleOption[]
}

/** Options of iptables whose name implies a comparison. */
const OPERATORS: Readonly<Record<string, string>> = {
  '--limit': '<=',
  '--hashlimit-upto': '<=',
  '--hashlimit-above': '>',
  '--connlimit-above': '>',
  '--hitcount': '>',
  '--ttl-lt': '<',
  '--hl-lt': '<',
}

/** @param isChain tells a chain from a target */
export function iptablesTerms(options: readonly RuleOption[], isChain: (name: string) => boolean): RuleTerms {
  const target = options.find(({ flag }) => flag === '-j' || flag === '-g')
  const [name = ''] = target?.values ?? []
  const jumpTarget = isChain(name) ? name : undefined
  const longOptions = options.flatMap((option) => option.options)
  const argumentOf = (wanted: string) => longOptions.find(({ flag }) => flag === wanted)?.values[0]
  const untracks = longOptions.some(({ flag }) => flag === '--notrack')
  // `10.0.0.1-10.0.0.5:80`, `[fd00::1]:80`, `fd00::1`
  const dnatAddress = /\d+\.[\d.]+|[\da-f]*:[\da-f]*:[\da-f:]*/.exec(argumentOf('--to-destination') ?? '')?.[0]
  return {
    matches: options.filter((option) => option !== target).flatMap(iptablesMatches),
    actions: target === undefined ? [] : [untracks ? 'notrack' : iptablesAction(target.flag, name, isChain(name))],
    jumpTarget,
    dnatAddress,
    rejectsWithReset: argumentOf('--reject-with') === 'tcp-reset',
    comment: argumentOf('--comment')?.replace(/^"|"$|\\(.)/g, '$1'),
  }
}

/** @param flag `-j` or `-g` */
export function iptablesAction(flag: string, target: string, isChain: boolean): string {
  if (!isChain) return target.toLowerCase()
  return flag === '-j' ? 'jump' : 'goto'
}

function iptablesMatches({ flag, values: [value = ''], isNegated, options }: RuleOption): RuleMatch[] {
  if (options.length > 0 && !FIELD_OF.has(value)) return options.flatMap(iptablesMatches)
  const field = FIELD_OF.get(flag === '-m' ? value : flag) ?? 'other'
  // These two get the form that they have in nft.
  if (field === 'fragment') return [{ field, op: isNegated ? '==' : '!=', values: ['0'] }]
  if (field === 'ipOption') return [{ field, op: '==', values: ['true'] }]
  const isNumeric = field === 'sourcePort' || field === 'destinationPort' || field === 'length'
  const values = isNumeric ? value.split(/[,:]/) : [value.replace(value.includes(':') ? /\/128$/ : /\/32$/, '')]
  return [{ field, op: OPERATORS[flag] ?? (isNegated ? '!=' : '=='), values }]
}

/** The parts of a statement of `nft -j` that have terms. */
export interface NftTerms {
  readonly match?: NftMatch
  readonly jump?: { readonly target: string }
  readonly goto?: { readonly target: string }
  readonly vmap?: { readonly key: NftExpression; readonly data: NftExpression }
  readonly reject?: { readonly type?: string } | null
  readonly dnat?: { readonly addr?: unknown }
  /** An extension of iptables, whose options nft does not list; `null` before nft 1.0.6. */
  readonly xt?: { readonly type: string; readonly name: string } | null
  readonly limit?: { readonly inv?: boolean }
  readonly 'ct count'?: { readonly inv?: boolean }
  readonly meter?: { readonly stmt?: NftTerms }
  readonly set?: { readonly stmt?: readonly NftTerms[] }
}

export function nftTerms(listed: readonly NftTerms[], comment: string | undefined): RuleTerms {
  // A set that the rule updates may have a limit for each of its elements.
  const statements = listed.flatMap((statement) => statement.meter?.stmt ?? statement.set?.stmt ?? statement)
  const others = statements.filter((statement) => nftMatches(statement).length === 0 || statement.vmap)
  const last = statements.at(-1)
  return {
    matches: statements.flatMap(nftMatches),
    actions: others.flatMap(nftActions).filter((action) => action !== 'counter'),
    jumpTarget: (last?.jump ?? last?.goto)?.target,
    dnatAddress: last?.dnat?.addr === undefined ? undefined : constantsIn(last.dnat.addr as NftExpression)[0],
    rejectsWithReset: last?.reject?.type === 'tcp reset',
    comment,
  }
}

function nftActions(statement: NftTerms): string[] {
  const { vmap, xt } = statement
  if (vmap) return pairsIn(vmap.data).flatMap(([, verdict]) => Object.keys(verdict))
  return xt ? [xt.name.toLowerCase()] : Object.keys(statement)
}

function nftMatches({ match, vmap, xt, limit, 'ct count': count }: NftTerms): RuleMatch[] {
  const rate = limit ?? count
  if (rate) return [{ field: 'rate', op: rate.inv ? '>' : '<=', values: [] }]
  if (xt?.type === 'match') return [{ field: 'other', op: '==', values: [] }]
  const lookup = match ?? (vmap && { op: 'in', left: vmap.key, right: { set: pairsIn(vmap.data).map(([key]) => key) } })
  if (lookup === undefined) return []
  const { op, left, right } = lookup
  const isInSet =
    op === '==' && (objectOf(right).set !== undefined || (typeof right === 'string' && right.startsWith('@')))
  return partsOf(left).map((part) => ({ field: nftField(part), op: isInSet ? 'in' : op, values: constantsIn(right) }))
}

function nftField(expression: NftExpression): MatchField {
  const { '&': [masked] = [], payload, 'tcp option': option, ...rest } = objectOf(expression)
  if (masked !== undefined) return FIELD_OF.get(`${selectorName(masked)} &`) ?? nftField(masked)
  const name = option ? `tcp option ${option.name} ${option.field}` : selectorName(expression)
  return FIELD_OF.get(name) ?? FIELD_OF.get(payload?.protocol ?? Object.keys(rest)[0] ?? '') ?? 'other'
}

/** Returns the elements of an anonymous map. */
function pairsIn(data: NftExpression): [key: NftExpression, verdict: object][] {
  return (objectOf(data).set ?? []) as [NftExpression, object][]
}

function constantsIn(expression: NftExpression): string[] {
  if (typeof expression !== 'object') return [String(expression)]
  const { prefix, range, set } = objectOf(expression)
  return prefix ? [`${prefix.addr}/${prefix.len}`] : [range ?? set ?? []].flat().flatMap(constantsIn)
}
