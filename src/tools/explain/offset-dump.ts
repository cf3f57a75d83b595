// Reads dumps whose lines hold an offset, bytes in hex and perhaps the same bytes as characters: tcpdump -x and -X,
// tshark -x, xxd, hexdump, od, and the kernel's print_hex_dump and skb_dump. Other lines are skipped.
import { usageError } from '../../base/errors.ts'

interface Row {
  /** Counted from 1. */
  readonly line: number
  /** Digits in the radix of the dump. */
  readonly offset: string
  readonly bytes: Buffer
  /** A line with `*` follows: the row repeats up to the next offset. */
  repeats: boolean
}

/** Any prefix may precede an offset with a colon: the time of a log, the name of a driver. */
const OFFSET_WITH_COLON = /(?:^|\s)(?:0x)?([\da-f]{4,16}):\s+(?=(?:[\da-f]{2})+(?:\s|$))/i
const BARE_OFFSET = /^([\da-f]{4,8})(?:\s+(?=(?:[\da-f]{2}){1,2}(?:\s|$))|$)/i
/** A spreadsheet saves the indent of a line as empty cells, and may put the rest in quotes. */
const CELL = /^(?:""|[\s,;])*(?:"(.*)"$)?/
/** Limits what lines with `*` add to a whole dump. */
const MAX_REPEATED_BYTES = 1 << 20
const MIN_PACKET_BYTES = 20

/** Returns the packets, each of which starts at offset 0; none for text in another form. @throws FlanneletteError `usage` */
export function readOffsetDump(lines: readonly string[]): Uint8Array[] {
  const packets: Row[][] = []
  for (const [index, text] of lines.entries()) {
    const rows = packets.at(-1)
    if (text === '*' && rows !== undefined) rows.at(-1)!.repeats = true
    const row = /skb (?:head|tail)room:/.test(text)
      ? null
      : rowOf(text.replace(CELL, '$1'), index + 1, rows === undefined)
    if (row === null) continue
    if (rows === undefined || /^0+$/.test(row.offset)) packets.push([row])
    else rows.push(row)
  }
  const dumps = packets.map((rows) => joinRows(rows, MAX_REPEATED_BYTES / packets.length))
  // tcpdump -vv prints short options in the same form, between the packets.
  const whole = dumps.filter(({ length }) => length >= MIN_PACKET_BYTES)
  return whole.length > 0 ? whole : dumps
}

function rowOf(text: string, line: number, isFirst: boolean): Row | null {
  const bare = BARE_OFFSET.exec(text)
  const match = bare ?? OFFSET_WITH_COLON.exec(text)
  if (match === null) return null
  const offset = match[1]!
  const columns = text.slice(match.index + match[0].length)
  // hexdump and od -x print 16-bit words in the byte order of the machine, after offsets of six or seven digits.
  const hasWords = bare !== null && /^\w{4}/.test(columns)
  if (hasWords && offset.length !== 6 && offset.length !== 7) return null
  // The first group of plain hex digits resembles an offset.
  if (bare !== null && isFirst && (columns === '' || !/^0+\s|^0\w+0\s\s/.test(text))) return null
  const bytes = bytesOf(columns)
  return { line, offset, bytes: hasWords && bytes.length % 2 === 0 ? bytes.swap16() : bytes, repeats: false }
}

/** Characters can look like hex, and chat programs remove the gap before them; so they are recognised by content. */
function bytesOf(columns: string): Buffer {
  const hex = /^(?:(?:[\da-f]{2})+(?:\s{1,2}|$)){1,256}/i.exec(columns)?.[0] ?? ''
  const words = columns.split(/\s+/)
  const groups = hex.trim().split(/\s+/)
  const join = (count: number) => Buffer.from(groups.slice(0, count).join(''), 'hex')
  for (let count = groups.length; count >= groups.length / 2; count--) {
    const characters = join(count)
      .toString('latin1')
      .replace(/[^ -~]/g, '.')
    const rest = words.slice(count).join('')
    if (['', '.'].some((blank) => characters.replaceAll(' ', blank) === rest)) return join(count)
  }
  return join(groups.length)
}

function joinRows(rows: readonly Row[], maxRepeatedBytes: number): Uint8Array {
  let furthest = 0
  // od counts in octal by default.
  for (const radix of [16, 8, 10]) {
    const offsets = rows.map(({ offset }) => Number.parseInt(offset.slice(-8), radix))
    const spans = rows.map(
      ({ bytes }, index) => (offsets[index + 1] ?? offsets[index]! + bytes.length) - offsets[index]!,
    )
    const misfit = rows.findIndex(({ bytes, repeats }, index) => {
      const span = spans[index]!
      if (repeats) return !(span > 0 && span % bytes.length === 0 && offsets[index]! + span <= maxRepeatedBytes)
      // A final offset without bytes is the length, which excludes the padding of the last word.
      const isPadded = rows[index + 1]?.bytes.length === 0 && span > 0 && span === bytes.length - 1
      return span !== bytes.length && !isPadded
    })
    if (misfit < 0) return Buffer.concat(rows.map(({ bytes }, index) => Buffer.alloc(spans[index]!, bytes)))
    furthest = Math.max(furthest, misfit)
  }
  const { line, offset } = rows[furthest + 1] ?? rows[furthest]!
  throw usageError(
    `line ${line}: offset ${offset} does not follow the bytes before it`,
    'A line of the hex dump may be missing. Copy the hex dump again, with all its lines.',
  )
}
