// Renders the page of a command for `--help`.
import { paint, type Terminal } from '../base/terminal.ts'
import { narrowestWidth, paragraph, shellLines, wrapLines } from '../base/wrap.ts'
import type { CliCommand, Example } from './command.ts'
import { pageOf, type TermList } from './page.ts'

/** The width of help in a pipe, which usually ends in a pager. */
const DEFAULT_COLUMNS = 80
/** Longer lines are hard to read. */
const MAX_COLUMNS = 120

export function helpText(command: CliCommand, output: Terminal): string {
  const terminal = { ...output, columns: Math.min(output.columns ?? DEFAULT_COLUMNS, MAX_COLUMNS) }
  const { synopsis, description, lists, notes, examples, exits } = pageOf(command)
  return [
    paragraph(synopsis, terminal, `${paint('bold', 'Usage:', terminal)} `),
    paragraph(description, terminal),
    ...lists.map((list) => listText(list, terminal)),
    ...notes.map((note) => paragraph(note.split('\n'), terminal)),
    `${paint('bold', 'Examples:', terminal)}\n${examples.map((example) => exampleText(example, terminal)).join('')}`,
    listText(exits, terminal),
  ].join('\n')
}

/** Meanings are aligned. A term that is too long for that has its meaning on the next line. */
function listText({ title, entries }: TermList, terminal: Required<Terminal>): string {
  const labelOf = (term: string) => `  ${term}  `
  const indent = Math.min(
    Math.max(...entries.map(([term]) => labelOf(term).length)),
    Math.floor(terminal.columns * 0.4),
    ...entries.map(([, meaning]) => Math.max(4, terminal.columns - narrowestWidth(meaning))),
  )
  const lines = entries.map(([term, meaning]) =>
    labelOf(term).length <= indent
      ? paragraph(meaning, terminal, labelOf(term).padEnd(indent))
      : `  ${term}\n${paragraph(meaning, terminal, ' '.repeat(indent))}`,
  )
  return `${paint('bold', `${title}:`, terminal)}\n${lines.join('')}`
}

/** A shell accepts the lines as they are printed. */
function exampleText({ line, about }: Example, terminal: Required<Terminal>): string {
  const comment = wrapLines(about, terminal.columns - 4).map((text) => `  ${paint('dim', `# ${text}`, terminal)}\n`)
  return `${comment.join('')}  ${shellLines(line, terminal.columns - 4).join('\n    ')}\n`
}
