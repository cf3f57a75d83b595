// The subset of pcap-filter(7) that works on a host without libpcap. Its programs select the packets that libpcap's do.

import {
  type BpfInstruction,
  type BpfProgram,
  maskOf,
  type Prefix,
  parseIpv6Prefix,
  parsePrefix,
} from '../../../../dataplane/index.ts'
import { INPUT_LIMITS } from '../../../base/input-limits.ts'

export const BASIC_SYNTAX =
  "ip, ip6, icmp, icmp6, tcp, udp and [src|dst] host ADDRESS, net SUBNET or port NUMBER, with 'and' and 'not'"

/** Holds if the loaded number, masked, equals `value`. */
interface Comparison {
  readonly load: BpfProgram
  readonly mask: number
  readonly value: number
}
/** Holds if all comparisons of any one alternative hold. */
type Alternatives = readonly (readonly Comparison[])[]

const OPCODE = {
  ld: 0x20,
  ldh: 0x28,
  ldb: 0x30,
  ldhIndexed: 0x48,
  ldxIhl: 0xb1,
  and: 0x54,
  ja: 0x05,
  jeq: 0x15,
  ret: 0x06,
}
const LOAD_BYTES = { [OPCODE.ld]: 4, [OPCODE.ldh]: 2, [OPCODE.ldhIndexed]: 2, [OPCODE.ldb]: 1, [OPCODE.ldxIhl]: 1 }
const ALL_BITS = 0xffff_ffff
const statement = (code: number, k: number): BpfInstruction => [code, 0, 0, k]
const field = (code: number, at: number, value: number, mask = ALL_BITS) => ({
  load: [statement(code, at)],
  mask,
  value,
})

// Offsets are those of RFC 791 and RFC 8200.
const IS_IPV4 = field(OPCODE.ldb, 0, 0x40, 0xf0)
const IS_IPV6 = field(OPCODE.ldb, 0, 0x60, 0xf0)
const IS_FIRST_FRAGMENT = field(OPCODE.ldh, 6, 0, 0x1fff)
const IPV6_HEADER_BYTES = 40
const SIDES = [
  { name: 'src', ipv4At: 12, ipv6At: 8, portAt: 0 },
  { name: 'dst', ipv4At: 16, ipv6At: 24, portAt: 2 },
] as const
type Side = (typeof SIDES)[number]

const PROTOCOL = { icmp: 1, tcp: 6, udp: 17, fragment: 44, icmp6: 58, sctp: 132 }
const overIpv4 = (protocol: number) => [IS_IPV4, field(OPCODE.ldb, 9, protocol)]
const overIpv6 = (protocol: number) => [IS_IPV6, field(OPCODE.ldb, 6, protocol)]
const inFragment = (protocol: number) => [
  ...overIpv6(PROTOCOL.fragment),
  field(OPCODE.ldb, IPV6_HEADER_BYTES, protocol),
]

const PROTOCOLS = new Map<string, Alternatives>([
  ['ip', [[IS_IPV4]]],
  ['ip6', [[IS_IPV6]]],
  ['icmp', [overIpv4(PROTOCOL.icmp)]],
  ['icmp6', [overIpv6(PROTOCOL.icmp6), inFragment(PROTOCOL.icmp6)]],
  ['tcp', [overIpv4(PROTOCOL.tcp), overIpv6(PROTOCOL.tcp), inFragment(PROTOCOL.tcp)]],
  ['udp', [overIpv4(PROTOCOL.udp), overIpv6(PROTOCOL.udp), inFragment(PROTOCOL.udp)]],
])

/** Returns null for an expression outside {@link BASIC_SYNTAX}, or past the limit of a filter. */
export function compileBasicExpression(expression: string): BpfProgram | null {
  if (expression.length > INPUT_LIMITS.filter.most) return null
  const program: BpfInstruction[] = []
  for (const term of expression.trim().replace(/\s+/g, ' ').split(' and ')) {
    const alternatives = parsePrimitive(term.replace(/^not /, ''))
    if (alternatives === null) return null
    program.push(...emitTerm(alternatives, term.startsWith('not ')))
  }
  return [...program, statement(OPCODE.ret, 1)]
}

/**
 * Interprets a program of {@link compileBasicExpression} on an IP packet. For web pages, whose content security policy
 * forbids the generated code of `bpfMatcher`.
 */
export function runBasicProgram(program: BpfProgram, packet: Uint8Array): boolean {
  let a = 0
  let x = 0
  for (let next = 0; ; ) {
    const [code, jt, jf, k] = program[next++]!
    if (code === OPCODE.ret) return k !== 0
    if (code === OPCODE.and) a = (a & k) >>> 0
    else if (code === OPCODE.ja) next += k
    else if (code === OPCODE.jeq) next += a === k ? jt : jf
    else {
      const at = code === OPCODE.ldhIndexed ? x + k : k
      const end = at + LOAD_BYTES[code]!
      if (end > packet.length) return false
      const value = packet.subarray(at, end).reduce((sum, byte) => sum * 256 + byte, 0)
      if (code === OPCODE.ldxIhl) x = (value & 0x0f) * 4
      else a = value
    }
  }
}

function parsePrimitive(text: string): Alternatives | null {
  const [, transport, side, kind, value] = /^(?:(tcp|udp) )?(?:(src|dst) )?(host|net|port) (\S+)$/.exec(text) ?? []
  if (value === undefined) return PROTOCOLS.get(text) ?? null
  const sides = SIDES.filter(({ name }) => name === (side ?? name))
  if (kind === 'port') {
    if (!/^(0|[1-9]\d*)$/.test(value) || Number(value) > 0xffff) return null
    const names = (['tcp', 'udp', 'sctp'] as const).filter((name) => name === (transport ?? name))
    return names.flatMap((name) => sides.flatMap((one) => hasPort(PROTOCOL[name], one, Number(value))))
  }
  const isHost = kind === 'host'
  const prefix = parsePrefix(isHost ? `${value}/32` : value) ?? parseIpv6Prefix(isHost ? `${value}/128` : value)
  return prefix === null || transport !== undefined ? null : sides.map((one) => inPrefix(one, prefix))
}

function hasPort(protocol: number, { portAt }: Side, port: number): Alternatives {
  const load = [statement(OPCODE.ldxIhl, 0), statement(OPCODE.ldhIndexed, portAt)]
  return [
    [...overIpv4(protocol), IS_FIRST_FRAGMENT, { load, mask: ALL_BITS, value: port }],
    [...overIpv6(protocol), field(OPCODE.ldh, IPV6_HEADER_BYTES + portAt, port)],
  ]
}

function inPrefix(side: Side, { address, length }: Prefix): Comparison[] {
  if (typeof address === 'number') return [IS_IPV4, field(OPCODE.ld, side.ipv4At, address, maskOf(length))]
  const words = Array.from({ length: Math.ceil(length / 32) }, (_, word) => {
    const value = Number(BigInt.asUintN(32, address >> BigInt(96 - 32 * word)))
    return field(OPCODE.ld, side.ipv6At + 4 * word, value, maskOf(Math.min(32, length - 32 * word)))
  })
  return [IS_IPV6, ...words]
}

/** Returns instructions that reject the packet or run on to the next term. Built from the end, so that distances are known. */
function emitTerm(alternatives: Alternatives, negated: boolean): BpfProgram {
  const reject = statement(OPCODE.ret, 0)
  const code = [negated ? statement(OPCODE.ja, 1) : reject]
  for (const comparisons of alternatives.toReversed()) {
    const block = [statement(OPCODE.ja, code.length)]
    for (const { load, mask, value } of comparisons.toReversed()) {
      block.unshift(...load, statement(OPCODE.and, mask), [OPCODE.jeq, 0, block.length, value])
    }
    code.unshift(...block)
  }
  return negated ? [...code, reject] : code
}
