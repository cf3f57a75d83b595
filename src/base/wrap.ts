// Breaks text into lines that fit a terminal. Addresses, paths and commands stay valid when the operator copies them:
// half of a firewall rule would be a different rule.
import { leadOf, type Remedy } from './remedy.ts'
import { paint, shownLine, type Terminal, widthOf } from './terminal.ts'

/** The escaped quote stands between the two quoted parts of a word such as `'it'\''s'`. */
const QUOTED = `\\\\'|'[^']*'|"[^"]*"`
const WORD = / *[^ ]+/g
const SHELL_WORD = new RegExp(` *(?:${QUOTED}|[^ ])+`, 'g')

/** Returns the parts of a word that may stand on different lines: the items of a list with commas. */
function itemsOf(word: string): string[] {
  return word.split(/(?<=,)/)
}

/** Returns the fewest columns into which `wrapLines` can fit the words of the text. */
export function narrowestWidth(text: string): number {
  return text
    .split(' ')
    .flatMap(itemsOf)
    .reduce((most, item) => Math.max(most, widthOf(item)), 0)
}

/** Puts as many parts on each line as fit. A part begins with the blanks that separate it from the previous one. */
function fill(parts: readonly string[], width: number): string[] {
  const lines: string[] = []
  let line = ''
  for (const part of parts) {
    if (line !== '' && widthOf(line + part) > width) {
      lines.push(line)
      line = part.trimStart()
    } else line += part
  }
  return [...lines, line]
}

/** Joins each option to the value behind it, if both fit on one line. */
function withValues(words: readonly string[], width: number): string[] {
  const isOption = (word: string) => word.trimStart().startsWith('-')
  const parts: string[] = []
  for (const [index, word] of words.entries()) {
    const before = words[index - 1] ?? ''
    const isValue = isOption(before) && !isOption(word) && widthOf(before + word) <= width
    parts.push(isValue ? parts.pop() + word : word)
  }
  return parts
}

/** Returns a command as lines of at most `width` columns, continued with backslashes. */
export function shellLines(command: string, width: number): string[] {
  if (widthOf(command) <= width) return [command]
  const room = width - ' \\'.length
  const lines = fill(withValues(command.match(SHELL_WORD) ?? [], room), room)
  return lines.map((line, index) => (index === lines.length - 1 ? line : `${line} \\`))
}

/** Returns lines of at most `width` columns. A longer word is split only behind its commas. */
export function wrapLines(text: string, width: number): string[] {
  if (widthOf(text) <= width) return [text]
  const words = text.match(WORD) ?? []
  return fill(
    words.flatMap((word) => (widthOf(word.trimStart()) <= width ? [word] : itemsOf(word))),
    width,
  )
}

/** Sets a command apart from the sentences around it. */
const COMMAND_INDENT = '  '

/** Returns each sentence of a remedy, and below it its command, ready to paste. */
function remedyLines(remedy: Remedy, terminal: Terminal, width: number): string[] {
  if (typeof remedy === 'string') return wrapLines(shownLine(remedy, terminal), width)
  return remedy.list.flatMap((step) => {
    const sentence = wrapLines(shownLine(leadOf(step), terminal), width)
    if (step.command === undefined) return sentence
    const command = shellLines(shownLine(step.command, terminal), width - COMMAND_INDENT.length)
    return [...sentence, ...command.map((line) => COMMAND_INDENT + paint('bold', line, terminal))]
  })
}

/**
 * Returns `label` and `text` as lines with line feeds; further lines are indented by the width of the label. Each text
 * of a list starts a line, and so does each step and each command of a remedy. A line feed within a text does not,
 * because it may come from outside.
 */
export function paragraph(text: Remedy | readonly Remedy[], terminal: Terminal, label = ''): string {
  const first = shownLine(label, terminal)
  const indent = ' '.repeat(widthOf(first))
  const width = (terminal.columns ?? Infinity) - indent.length
  const lines = [text].flat().flatMap((part) => remedyLines(part, terminal, width))
  return lines.map((line, index) => `${((index === 0 ? first : indent) + line).trimEnd()}\n`).join('')
}
