// Output for terminals: width, marks and colour, with replacements for plain terminals.
import { styleText } from 'node:util'
import { escapeControls } from './text.ts'

/** The capabilities of a terminal. */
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

/** Returns the text in colour, if the terminal has colours. */
export function paint(colour: 'blue' | 'yellow' | 'bold' | 'dim', text: string, terminal: Terminal): string {
  return terminal.colour ? styleText(colour, text, { validateStream: false }) : text
}

/** Returns the text with blanks appended up to `width` columns. */
export function padded(text: string, width: number): string {
  return text + ' '.repeat(Math.max(0, width - widthOf(text)))
}

/** Returns the columns that a line takes; colour takes none. */
export function widthOf(text: string): number {
  // biome-ignore lint/suspicious/noControlCharactersInRegex: matches escape sequences
  return text.replace(/\u001b\[[0-9;]*m/g, '').length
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

/** The escape sequences of `paint`, and line ends. */
// biome-ignore lint/suspicious/noControlCharactersInRegex: matches escape sequences
const COLOUR_OR_LINE_END = /(\u001b\[[0-9;]*m|\n)/

/** Returns the text as this terminal can show it, with colours and no other control characters. */
export function shown(words: string, terminal: Terminal): string {
  const text = words
    .split(COLOUR_OR_LINE_END)
    .map((part, index) => (index % 2 === 1 ? part : escapeControls(part)))
    .join('')
  // biome-ignore lint/suspicious/noControlCharactersInRegex: keeps all of ASCII, with escape sequences
  return terminal.unicode ? text : text.replace(/[^\x00-\x7f]/g, (character) => ASCII[character] ?? '?')
}
