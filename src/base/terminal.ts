// Output for terminals: width, marks and colour, with replacements for plain terminals.
import { styleText } from 'node:util'
import stringWidth from 'string-width'
import { escapeControls, hasControls } from './text.ts'

export interface Terminal {
  readonly colour: boolean
  /** True if it shows characters beyond ASCII. */
  readonly unicode: boolean
  /** Width in characters; absent for a pipe or a file, whose reader gets whole lines. */
  readonly columns?: number
}

/** Determines the capabilities by COLUMNS, NO_COLOR, FORCE_COLOR, TERM and the locale. */
export function terminalOf(
  stream: { readonly isTTY?: boolean; readonly columns?: number },
  env: NodeJS.ProcessEnv = process.env,
): Terminal {
  const forced = env.FORCE_COLOR !== undefined && env.FORCE_COLOR !== '0'
  const plain = (env.NO_COLOR ?? '') !== '' || env.TERM === 'dumb'
  const locale = env.LC_ALL || env.LC_CTYPE || env.LANG || ''
  // A serial console reports no width.
  const widths = [Number(env.COLUMNS), ...(stream.isTTY === true ? [stream.columns ?? 0, 80] : [])]
  const columns = widths.find((width) => Number.isInteger(width) && width > 0)
  return {
    colour: !plain && (forced || stream.isTTY === true),
    unicode: /utf-?8/i.test(locale),
    ...(columns === undefined ? {} : { columns }),
  }
}

/** A verdict as a mark, never as colour alone: `✓`/`✗`, or `OK`/`FAIL` for terminals without these characters. */
export function mark(good: boolean, terminal: Terminal): string {
  const text = terminal.unicode ? (good ? '✓' : '✗') : good ? 'OK' : 'FAIL'
  return paint(good ? 'blue' : 'yellow', text, terminal)
}

/** A mark for lists, always four columns wide: a verdict, `!` for warnings, or a neutral sign. */
export function markColumn(sign: 'good' | 'bad' | '!' | 'i' | '?' | '-', terminal: Terminal): string {
  const verdict = sign === 'good' || sign === 'bad'
  const text = verdict ? mark(sign === 'good', terminal) : paint(sign === '!' ? 'yellow' : 'dim', sign, terminal)
  return padded(text, 4)
}

export function paint(colour: 'blue' | 'yellow' | 'bold' | 'dim', text: string, terminal: Terminal): string {
  return terminal.colour ? styleText(colour, text, { validateStream: false }) : text
}

export function padded(text: string, width: number): string {
  return text + ' '.repeat(Math.max(0, width - widthOf(text)))
}

/** Returns the columns that a line takes: none for colour, and two for a Chinese character. */
export function widthOf(text: string): number {
  return stringWidth(text)
}

/** Replacements for terminals without characters beyond ASCII. */
const ASCII: Readonly<Record<string, string>> = {
  '→': '->',
  µ: 'u',
  '−': '-',
  '·': '-',
  '…': '...',
  '×': 'x',
  '≥': '>=',
  '≤': '<=',
}

/** The escape sequences of `paint`, and no others: outside text cannot hide itself or move the cursor. */
// biome-ignore lint/suspicious/noControlCharactersInRegex: matches escape sequences
const OWN_COLOURS = /(\u001b\[(?:1|2|22|33|34|39)m)/

/** A test for this spares most output a call for each arrow and mark. */
const MAY_BE_CONTROL = /[^\t\n -~→✓✗]/

function outsideColours(text: string, colour: boolean, change: (part: string) => string): string {
  if (!colour) return change(text)
  return text
    .split(OWN_COLOURS)
    .map((part, index) => (index % 2 === 1 ? part : change(part)))
    .join('')
}

/** Returns one line as this terminal can show it, with colours and no other control characters. */
export function shownLine(words: string, terminal: Terminal): string {
  const text = outsideColours(words, terminal.colour, escapeControls)
  // biome-ignore lint/suspicious/noControlCharactersInRegex: keeps all of ASCII, with escape sequences
  return terminal.unicode ? text : text.replace(/[^\x00-\x7f]/g, (character) => ASCII[character] ?? '?')
}

/** As {@link shownLine} for a text whose line feeds are the program's own. */
export function shown(words: string, terminal: Terminal): string {
  return words.replace(/[^\n]+/g, (line) => shownLine(line, terminal))
}

/**
 * Returns any output without control characters, except line feeds, tabs and the colours of `paint`. A character that
 * JSON and YAML allow in a quoted string is written as their escape, so that a document keeps its meaning.
 */
export function escapeForTerminal(text: string, colour: boolean): string {
  if (!MAY_BE_CONTROL.test(text)) return text
  const written = (character: string) => {
    if (character < ' ') return escapeControls(character)
    return hasControls(character) ? `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}` : character
  }
  return outsideColours(text, colour, (part) => part.replace(/[^\t\n -~]/g, written))
}
