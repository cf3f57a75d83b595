// Short texts for operators: counts, time spans, rates, the closest known word, and safe printing of text from outside.

/** `1 host`, `3 hosts`. `noun` has a regular plural. */
export function pluralize(count: number, noun: string): string {
  return `${count} ${noun}${count === 1 ? '' : 's'}`
}

/** `a, b and 3 more`: names the first `max` items, and counts the rest. */
export function namedFew(items: readonly string[], max = 5): string {
  const more = items.length > max ? ` and ${items.length - max} more` : ''
  return items.slice(0, max).join(', ') + more
}

export function jsonText(value: unknown): string {
  return `${JSON.stringify(value, null, 2)}\n`
}

const SPAN_UNITS = [
  ['d', 86_400],
  ['h', 3600],
  ['m', 60],
  ['s', 1],
] as const

/** The two largest units of a span of milliseconds: `3s`, `2m5s`, `23h58m`, `6d4h`; a negative span is `0s`. */
export function formatSpan(milliseconds: number): string {
  let left = Math.max(0, Math.floor(milliseconds / 1000))
  const parts: string[] = []
  for (const [unit, seconds] of SPAN_UNITS) {
    const count = Math.floor(left / seconds)
    left -= count * seconds
    if (count > 0 || (unit === 's' && parts.length === 0)) parts.push(`${count}${unit}`)
    else if (parts.length > 0) break
    if (parts.length === 2) break
  }
  return parts.join('')
}

const RATE_UNITS = ['bit/s', 'kbit/s', 'Mbit/s', 'Gbit/s']
const SIZE_UNITS = ['B', 'kB', 'MB', 'GB', 'TB']

/** `9.41 Gbit/s`, `100 Mbit/s`: three digits. */
export function formatBitrate(bitsPerSecond: number): string {
  return inLargestUnit(bitsPerSecond, RATE_UNITS)
}

/** `92 B`, `1.48 kB`, `105 MB`. */
export function formatBytes(bytes: number): string {
  return bytes < 1000 ? `${bytes} B` : inLargestUnit(bytes, SIZE_UNITS)
}

/** Each unit is a thousand times the one before. */
function inLargestUnit(amount: number, units: readonly string[]): string {
  let value = amount
  let unit = 0
  while (value >= 1000 && unit < units.length - 1) {
    value /= 1000
    unit++
  }
  const decimals = value >= 100 ? 0 : value >= 10 ? 1 : 2
  return `${value.toFixed(decimals)} ${units[unit]}`
}

/** Longer than any known word. */
const LONGEST_WORD = 64

/** Returns the known word that is closest by insertions, deletions and replacements; `null` when none is close. */
export function nearest(word: string, known: readonly string[]): string | null {
  if (word.length > LONGEST_WORD) return null
  let best: { name: string; distance: number } | null = null
  for (const name of known) {
    const distance = editDistance(word.toLowerCase(), name.toLowerCase())
    if (best === null || distance < best.distance) best = { name, distance }
  }
  if (best === null || best.distance > Math.max(1, Math.floor(word.length / 3))) return null
  return best.name
}

/** Levenshtein distance, computed row by row. */
function editDistance(from: string, to: string): number {
  let row = Array.from({ length: to.length + 1 }, (_, column) => column)
  for (let i = 1; i <= from.length; i++) {
    const next = [i]
    for (let j = 1; j <= to.length; j++) {
      const replaced = row[j - 1]! + (from[i - 1] === to[j - 1] ? 0 : 1)
      next.push(Math.min(replaced, row[j]! + 1, next[j - 1]! + 1))
    }
    row = next
  }
  return row[to.length]!
}

/**
 * Characters that a terminal interprets or shows at another place: control characters (C0, DEL, C1), line and paragraph
 * separators, and marks that change the direction of writing (Unicode, UAX #9).
 */
// biome-ignore lint/suspicious/noControlCharactersInRegex: matches control characters
const CONTROLS = /[\u0000-\u001f\u007f-\u009f\u061c\u200e\u200f\u2028-\u202e\u2066-\u2069]/g

/** Returns the text with control characters written out: `\x1b`, `\u202e`; a line feed becomes a blank. */
export function escapeControls(text: string): string {
  return text.replace(CONTROLS, (character) => {
    if (character === '\n') return ' '
    const code = character.charCodeAt(0).toString(16)
    return code.length <= 2 ? `\\x${code.padStart(2, '0')}` : `\\u${code.padStart(4, '0')}`
  })
}

/** Returns whether {@link escapeControls} would change the text. */
export function hasControls(text: string): boolean {
  return text.search(CONTROLS) >= 0
}

/** Returns a copy of JSON data in which {@link escapeControls} was applied to every string. */
export function withEscapedStrings<T>(data: T): T {
  if (typeof data === 'string') return escapeControls(data) as T
  if (typeof data !== 'object' || data === null) return data
  if (Array.isArray(data)) return data.map(withEscapedStrings) as T
  const entries = Object.entries(data).map(([key, value]) => [escapeControls(key), withEscapedStrings(value)])
  // The steps of a remedy keep their class.
  return Object.setPrototypeOf(Object.fromEntries(entries), Object.getPrototypeOf(data))
}

/**
 * Returns text from outside the program (store, config, file) as one line without control characters, cut to `most`
 * characters.
 */
export function sanitize(text: string, most = 80): string {
  const words = escapeControls(text.slice(0, most + 1))
  return words.length <= most ? words : `${words.slice(0, most)}…`
}

/**
 * Quotes a word for a POSIX shell, if it needs that. A word with control characters is written as `$'…'` with octal
 * escapes (POSIX.1-2024), so that it can be printed on one line and copied.
 */
export function shellWord(word: string): string {
  if (/^[\w@%+=:,./-]+$/.test(word)) return word
  if (!hasControls(word)) return `'${word.replaceAll("'", "'\\''")}'`
  const octal = (byte: number) => `\\${byte.toString(8).padStart(3, '0')}`
  // The quote is octal too: a shell without this syntax still reads one harmless word.
  return `$'${word.replace(/[^ -&(-[\]-~]+/g, (run) => Array.from(new TextEncoder().encode(run), octal).join(''))}'`
}

/** `10.244.1.2:80`, `[fd00::2]:80`, or the address alone. */
export function withPort(address: string, port: number | string | null = null): string {
  if (port === null) return address
  return address.includes(':') ? `[${address}]:${port}` : `${address}:${port}`
}

/** Reverses {@link withPort}, also for a name. Returns `null` for a text without a port. */
export function splitPort(text: string): { readonly host: string; readonly port: string } | null {
  const [, plain, bracketed, port] = /^(?:([^:]+)|\[(.+)\]):(\d+)$/.exec(text) ?? []
  return port === undefined ? null : { host: plain ?? bracketed!, port }
}

/** Returns the name of the first character that looks like a space, or like nothing, and is no blank of ASCII; else `null`. */
export function nameOddBlank(text: string): string | null {
  const [blank] = /[^\S \t-\r]|[\u00ad\u200b-\u200f\u2060]/.exec(text) ?? []
  if (blank === undefined) return null
  const kind = '\u00a0\u2007\u202f'.includes(blank) ? 'a no-break space' : 'an invisible character'
  return `${kind} (U+${blank.charCodeAt(0).toString(16).toUpperCase().padStart(4, '0')})`
}

/** Returns each text once, without the empty ones. */
export function distinct(...texts: (string | null | undefined)[]): string[] {
  return [...new Set(texts.flatMap((text) => text || []))]
}

/** `2026-03-01 12:30 UTC` */
export function formatMinute(wallMs: number): string {
  return `${new Date(wallMs).toISOString().slice(0, 16).replace('T', ' ')} UTC`
}
