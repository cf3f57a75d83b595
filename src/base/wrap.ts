// Breaks text into lines that fit a terminal. A word is never split: an address or a path stays whole for copying.
import { shown, type Terminal, widthOf } from './terminal.ts'

/** Returns the parts of a word that may stand on different lines: the items of a list with commas. */
function itemsOf(word: string): string[] {
  return word.split(/(?<=,)/)
}

/** Returns the fewest columns into which `wrapLines` can fit the text. */
export function narrowestWidth(text: string): number {
  return Math.max(...text.split(' ').flatMap(itemsOf).map(widthOf))
}

/** Returns lines of at most `width` columns; a longer word has a line for itself. */
export function wrapLines(text: string, width: number): string[] {
  if (widthOf(text) <= width) return [text]
  const words = text.match(/ *[^ ]+/g) ?? []
  const lines: string[] = []
  let line = ''
  for (const word of words.flatMap((whole) => (widthOf(whole.trimStart()) > width ? itemsOf(whole) : [whole]))) {
    if (line !== '' && widthOf(line + word) > width) {
      lines.push(line)
      line = word.trimStart()
    } else line += word
  }
  return [...lines, line]
}

/** Returns `label` and `text` as lines with line feeds; further lines are indented by the width of the label. */
export function paragraph(text: string, terminal: Terminal, label = ''): string {
  const first = shown(label, terminal)
  const indent = ' '.repeat(widthOf(first))
  const width = (terminal.columns ?? Infinity) - indent.length
  const lines = shown(text, terminal)
    .split('\n')
    .flatMap((line) => wrapLines(line, width))
  return lines.map((line, index) => `${((index === 0 ? first : indent) + line).trimEnd()}\n`).join('')
}
