// Finds the bytes of packets in text, in the forms that programs print them.
import { stripVTControlCharacters } from 'node:util'
import { usageError } from '../../base/errors.ts'
import { sanitize } from '../../base/text.ts'
import { readOffsetDump } from './offset-dump.ts'

/** Each returns no packet for text in another form. The more distinctive forms come first. */
const FORMS: Readonly<Record<string, (lines: readonly string[]) => Uint8Array[]>> = {
  'hex dump': (lines) => readOffsetDump(withoutDerivedData(lines)),
  'byte array': readArrays,
  'escaped string': readStrings,
  'hex digits': readDigits,
  base64: readBase64,
}

/** Removes colours, and undoes what web pages and word processors do to blanks and quotes. */
export function pastedLines(text: string): string[] {
  return stripVTControlCharacters(text)
    .replace(/[\u00a0\u202f]/g, ' ')
    .replace(/[\u200b\ufeff]/g, '')
    .replace(/[\u201c\u201d]/g, '"')
    .replace(/[\u2018\u2019]/g, "'")
    .split(/\r{0,2}\n|\r/)
}

/** Returns at least one packet, and the name of the form. @throws FlanneletteError `usage` */
export function readPasted(text: string): { readonly form: string; readonly packets: readonly Uint8Array[] } {
  // Mail and Markdown add quotation marks and fences.
  const lines = pastedLines(text).map((line) => line.replace(/^[\s>|]*(?:```.*)?/, '').trimEnd())
  for (const [form, read] of Object.entries(FORMS)) {
    const packets = read(lines).filter(({ length }) => length > 0)
    if (packets.length > 0) return { form, packets }
  }
  throw usageError(
    text.trim() === '' ? 'the input is empty' : `found no packet in "${sanitize(text.trim(), 40)}"`,
    'Give a capture file, a hex dump, hex digits or base64. From tcpdump, give whole lines as it prints them with -n, or with -nXX.',
  )
}

/** Behind a frame, `tshark -x` prints what it has reassembled or decoded, each under a title. Those bytes are no packet. */
function withoutDerivedData(lines: readonly string[]): string[] {
  const kept: string[] = []
  let section: 'none' | 'frame' | 'derived' = 'none'
  for (const line of lines) {
    const title = /^(.+) \(\d+ bytes?\):$/.exec(line)?.[1]
    if (line === '') section = 'none'
    else if (title === 'Frame') section = 'frame'
    else if (title !== undefined && section === 'frame') section = 'derived'
    if (section !== 'derived') kept.push(line)
  }
  return kept
}

/** `{ 0x45, 0x00 }` of C and Go, `[69, 0]` of Go, Rust and JSON, and the lines of gdb's `x/xb`. */
function readArrays(lines: readonly string[]): Uint8Array[] {
  const code = lines.map((line) => line.replace(/\/[*/].*|^0x[\da-f]+(?: <[^>]*>)?:/g, '')).join(' ')
  const lists = code.match(/(?<=[[{])[^[\]{}]*(?=[\]}])/g)
  const number = lists === null ? /^0x[\da-f]{1,2}$/i : /^(?:0x[\da-f]{1,2}|\d{1,3})$/i
  return (lists ?? [code])
    .map((list) => list.split(/[\s,]+/).filter(Boolean))
    .filter((items) => items.length >= MIN_BYTES && items.every((item) => number.test(item) && Number(item) < 256))
    .map((items) => Uint8Array.from(items, Number))
}

/** The length of the shortest headers; shorter lists and words are taken for other text. */
const MIN_BYTES = 8

const NAMED_ESCAPES: Readonly<Record<string, string>> = {
  a: '\x07',
  b: '\b',
  f: '\f',
  n: '\n',
  r: '\r',
  t: '\t',
  v: '\v',
}
const NUMERIC_ESCAPE = /\\(?:x[\da-f]{2}|[0-7])/i

/** Literals of C, Python and strace. Literals on consecutive lines are one packet, as in C. */
function readStrings(lines: readonly string[]): Uint8Array[] {
  const text = lines.join('\n').replace(/" ?\\?\n"/g, '')
  const literals = text.match(/(?<!\\)(["'])(?:\\.|(?!\1)[^\\\n])*\1/g)?.map((literal) => literal.slice(1, -1))
  const character = (_: string, hex?: string, octal?: string, other = '') =>
    other ? (NAMED_ESCAPES[other] ?? other) : String.fromCharCode(Number(hex ? `0x${hex}` : `0o${octal}`))
  return (literals ?? [lines.join('')])
    .filter((literal) => NUMERIC_ESCAPE.test(literal))
    .map((literal) => Buffer.from(literal.replace(/\\(?:x([\da-fA-F]{2})|([0-7]{1,3})|(.))/g, character), 'latin1'))
}

/** Digits with any separators. */
function readDigits(lines: readonly string[]): Uint8Array[] {
  const packets = paragraphsOf(lines).map((text) => text.replace(/\b0x|[\s:,"'[\]-]/g, ''))
  if (packets.some((digits) => /[^\da-f]/i.test(digits))) return []
  const odd = packets.find(({ length }) => length % 2 === 1)
  if (odd !== undefined)
    throw usageError(
      `${odd.length} hex digits are not whole bytes`,
      'A digit is missing or extra. Copy the packet again.',
    )
  return packets.map((digits) => Buffer.from(digits, 'hex'))
}

function readBase64(lines: readonly string[]): Uint8Array[] {
  const packets = paragraphsOf(lines).map((text) => text.replace(/[\n"']/g, ''))
  // Zero bits are `A`, and every header has some; hex digits with a typing error have few other letters.
  const isBase64 = (text: string) => /^[\w+/-]+={0,2}$/.test(text) && text.includes('A') && /(?:[g-z].*){3}/i.test(text)
  return packets.every(isBase64)
    ? packets.map((text) => Buffer.from(text, 'base64')).filter(({ length }) => length >= MIN_BYTES)
    : []
}

/** An empty line separates packets. */
function paragraphsOf(lines: readonly string[]): string[] {
  return lines.join('\n').trim().split(/\n\n+/)
}
