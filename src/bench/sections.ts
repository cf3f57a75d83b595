// The sections of a report, as text for a terminal and as Markdown.
import { markdownCode, markdownText } from '../base/escape.ts'
import { table } from '../base/table.ts'
import { paint, shownLine, type Terminal } from '../base/terminal.ts'
import { paragraph } from '../base/wrap.ts'

export interface ReportSection {
  readonly title: string
  /** The heading first. */
  readonly rows?: readonly (readonly string[])[]
  /** A command line, before the other lines. */
  readonly command?: string
  readonly lines?: readonly string[]
  /** Sentences below the table. */
  readonly conclusion?: readonly string[]
}

const capitalized = (text: string) => text.charAt(0).toUpperCase() + text.slice(1)

export function sectionsText(sections: readonly ReportSection[], terminal: Terminal): string {
  const parts = sections.map(({ title, command, lines = [], conclusion = [], rows: [heading, ...rows] = [] }) => {
    const all = command === undefined ? lines : [`\`${command}\``, ...lines]
    const columns = heading?.map((cell, index) => ({ title: shownLine(cell, terminal), wrap: index === 0 }))
    const body = all.map((line) => paragraph(line, terminal)).join('') + (columns ? table(columns, rows, terminal) : '')
    const end = conclusion.length > 0 ? `\n${paragraph(conclusion.join(' '), terminal)}` : ''
    return `${paint('bold', capitalized(title), terminal)}\n${body}${end}`
  })
  return parts.join('\n')
}

export function sectionsMarkdown(sections: readonly ReportSection[]): string {
  const row = (cells: readonly string[]) => `| ${cells.map(markdownText).join(' | ')} |\n`
  const blocks = sections.flatMap(({ title, command, lines = [], conclusion = [], rows: [heading, ...rows] = [] }) => [
    `### ${markdownText(capitalized(title))}\n`,
    [...(command === undefined ? [] : [markdownCode(command)]), ...lines.map(markdownText)]
      .map((line) => `- ${line}\n`)
      .join(''),
    heading ? `${row(heading)}${'|---'.repeat(heading.length)}|\n${rows.map(row).join('')}` : '',
    conclusion.map((sentence) => `${markdownText(sentence)}\n`).join(''),
  ])
  return blocks.filter((block) => block !== '').join('\n')
}
