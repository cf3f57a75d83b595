// Classic BPF (McCanne and Jacobson 1993; linux/bpf_common.h), the form in which a packet filter reaches a worker.
// A program is translated to JavaScript once. It may come from another process, so only checked integers enter the source
// text; jumps go forward and loads stay inside the packet, so a matcher always ends and never throws.

/** `struct bpf_insn`: 16-bit opcode, instructions to skip if true and if false (8 bits each), unsigned 32-bit operand. */
export type BpfInstruction = readonly [code: number, jt: number, jf: number, k: number]

/** Plain data: survives JSON and `postMessage`. */
export type BpfProgram = readonly BpfInstruction[]

/**
 * Tests the packet of `wireLength` bytes whose first `length` bytes lie at `at`. As in libpcap, a packet does not match if
 * the program reads beyond `length`. Allocates nothing.
 */
export type BpfMatcher = (
  view: Pick<DataView, 'getUint8' | 'getUint16' | 'getUint32'>,
  at: number,
  length: number,
  wireLength: number,
) => boolean

/** BPF_MAXINSNS. */
const MAX_INSTRUCTIONS = 4096
/** BPF_MEMWORDS. */
const SCRATCH_WORDS = 16
const FIELD_LIMITS = [0xffff, 0xff, 0xff, 0xffff_ffff]

const CLASS_ALU = 0x04
const CLASS_JMP = 0x05
const SOURCE_X = 0x08
const JUMP_ALWAYS = 0x05
const RETURNS = [0x06, 0x16]

/** Returns source text, or undefined for an operand that is out of range. `a` and `x` hold signed 32-bit numbers. */
type Translation<Operand> = Readonly<Record<number, (operand: Operand) => string | undefined>>

const ifCaptured = (offset: number | string, bytes: number) => `if (${offset} + ${bytes} > length) return false;`
const load = (offset: number | string, bytes: number) =>
  `${ifCaptured(offset, bytes)} a = view.getUint${bytes * 8}(at + ${offset}) | 0`
const ifScratch = (k: number, source: string) => (k < SCRATCH_WORDS ? source : undefined)

const MOVES: Translation<number> = {
  0: (k) => `a = ${k | 0}`, // ld #k
  1: (k) => `x = ${k | 0}`, // ldx #k
  2: (k) => ifScratch(k, `m${k} = a`), // st M[k]
  3: (k) => ifScratch(k, `m${k} = x`), // stx M[k]
  6: (k) => `return ${k !== 0}`, // ret #k
  7: () => 'x = a', // tax
  22: () => 'return a !== 0', // ret a
  32: (k) => load(k, 4), // ld [k]
  40: (k) => load(k, 2), // ldh [k]
  48: (k) => load(k, 1), // ldb [k]
  64: (k) => load(`(x >>> 0) + ${k}`, 4), // ld [x + k]
  72: (k) => load(`(x >>> 0) + ${k}`, 2), // ldh [x + k]
  80: (k) => load(`(x >>> 0) + ${k}`, 1), // ldb [x + k]
  96: (k) => ifScratch(k, `a = m${k}`), // ld M[k]
  97: (k) => ifScratch(k, `x = m${k}`), // ldx M[k]
  128: () => 'a = wireLength', // ld #len
  129: () => 'x = wireLength', // ldx #len
  132: () => 'a = -a | 0', // neg
  135: () => 'a = x', // txa
  177: (k) => `${ifCaptured(k, 1)} x = (view.getUint8(at + ${k}) & 15) << 2`, // ldxb 4*([k]&0xf)
}

/** By the high four bits of the opcode; the operand is an unsigned expression. */
const ARITHMETIC: Translation<string> = {
  0: (operand) => `a = (a + ${operand}) | 0`,
  1: (operand) => `a = (a - ${operand}) | 0`,
  2: (operand) => `a = Math.imul(a, ${operand})`,
  3: (operand) => `if (${operand} === 0) return false; a = ((a >>> 0) / ${operand}) | 0`,
  4: (operand) => `a |= ${operand}`,
  5: (operand) => `a &= ${operand}`,
  6: (operand) => `a = ${operand} < 32 ? a << ${operand} : 0`,
  7: (operand) => `a = ${operand} < 32 ? (a >>> ${operand}) | 0 : 0`,
  9: (operand) => `if (${operand} === 0) return false; a = ((a >>> 0) % ${operand}) | 0`,
  10: (operand) => `a ^= ${operand}`,
}

/** jeq, jgt, jge and jset, by the high four bits of the opcode. */
const COMPARISONS: Translation<string> = {
  1: (operand) => `a >>> 0 === ${operand}`,
  2: (operand) => `a >>> 0 > ${operand}`,
  3: (operand) => `a >>> 0 >= ${operand}`,
  4: (operand) => `(a & ${operand}) !== 0`,
}

/** Returns whether the value is a program of 1 to 4096 known instructions in which every path ends in a return. */
export function isBpfProgram(value: unknown): value is BpfProgram {
  if (!Array.isArray(value) || value.length > MAX_INSTRUCTIONS) return false
  const isValid = (one: unknown, index: number) =>
    isInstruction(one) && translate(one, index + 1, value.length) !== undefined
  return [...value].every(isValid) && RETURNS.includes(value.at(-1)?.[0])
}

/** @throws RangeError for a program that {@link isBpfProgram} refuses */
export function bpfMatcher(program: BpfProgram): BpfMatcher {
  if (!isBpfProgram(program)) throw new RangeError('not a valid classic BPF program')
  const scratch = Array.from({ length: SCRATCH_WORDS }, (_, word) => `m${word} = 0`)
  // A jump sets `next`, which skips the statements before its target. Nested labels would overflow the parser's stack.
  const statements = program.map(
    (one, index) => `if (next <= ${index}) { ${translate(one, index + 1, program.length)} }`,
  )
  const body = [`let next = 0, a = 0, x = 0, ${scratch.join(', ')}`, ...statements].join('\n')
  return new Function('view', 'at', 'length', 'wireLength', body) as BpfMatcher
}

function isInstruction(value: unknown): value is BpfInstruction {
  if (!Array.isArray(value) || value.length !== FIELD_LIMITS.length) return false
  return FIELD_LIMITS.every(
    (limit, field) => Number.isInteger(value[field]) && value[field] >= 0 && value[field] <= limit,
  )
}

/** Returns undefined for an unknown opcode, and for a jump out of the program of `count` instructions. */
function translate([code, jt, jf, k]: BpfInstruction, next: number, count: number): string | undefined {
  if (code in MOVES) return MOVES[code]?.(k)
  if (code === JUMP_ALWAYS) return next + k < count ? `next = ${next + k}` : undefined
  const operand = code & SOURCE_X ? '(x >>> 0)' : `${k}`
  if ((code & 7) === CLASS_ALU) return ARITHMETIC[code >> 4]?.(operand)
  if ((code & 7) !== CLASS_JMP || next + Math.max(jt, jf) >= count) return undefined
  const comparison = COMPARISONS[code >> 4]?.(operand)
  return comparison && `next = ${comparison} ? ${next + jt} : ${next + jf}`
}
