// Tables that fit the width of a terminal. No value is ever cut short.
import { padded, shownLine, type Terminal, widthOf } from './terminal.ts'
import { narrowestWidth, wrapLines } from './wrap.ts'

/** A title alone is a column that is always shown, on one line. */
export type Column = string | ColumnRules

interface ColumnRules {
  readonly title: string
  /** Present if the column may be left out: those with 1 go first, then those with 2. */
  readonly drop?: number | undefined
  /** True if cells may continue on further lines. */
  readonly wrap?: boolean
}

interface FilledColumn extends ColumnRules {
  /** The title, then one cell for each row. */
  readonly cells: readonly string[]
  readonly width: number
  /** The width to which wrapping may reduce the column. */
  readonly leastWidth: number
}

const GAP = '  '
/** Sentences in a narrower column are hard to read. */
const LEAST_WRAP_WIDTH = 24

/**
 * Returns rows below a heading; cells may contain colour. A table that is too wide wraps its `wrap` columns, then loses
 * its `drop` columns, and then continues below itself, with the first column repeated.
 */
export function table(heading: readonly Column[], rows: readonly (readonly string[])[], terminal: Terminal): string {
  const limit = terminal.columns ?? Infinity
  const columns = heading.map((column, index): FilledColumn => {
    const rules = typeof column === 'string' ? { title: column } : column
    const cells = [rules.title, ...rows.map((row) => shownLine(row[index] ?? '', terminal))]
    const width = largest(cells.map(widthOf))
    const wrapped = rules.wrap === true ? largest([LEAST_WRAP_WIDTH, ...cells.map(narrowestWidth)]) : width
    return { ...rules, cells, width, leastWidth: Math.min(width, wrapped) }
  })
  return split(withoutDropped(columns, limit), limit)
    .map((part) => render(narrowed(part, limit)))
    .join('\n')
}

function largest(numbers: readonly number[]): number {
  return numbers.reduce((most, number) => Math.max(most, number), 0)
}

function total(columns: readonly FilledColumn[], measure: 'width' | 'leastWidth'): number {
  return columns.reduce((sum, column) => sum + GAP.length + column[measure], -GAP.length)
}

function withoutDropped(columns: readonly FilledColumn[], limit: number): readonly FilledColumn[] {
  const next = Math.min(...columns.map(({ drop }) => drop ?? Infinity))
  if (next === Infinity || total(columns, 'leastWidth') <= limit) return columns
  const rest = columns.filter(({ drop }) => drop !== next)
  return withoutDropped(rest, limit)
}

/** Returns tables that fit, each with the first column and at least one more. */
function split(columns: readonly FilledColumn[], limit: number): FilledColumn[][] {
  const parts = [columns.slice(0, 2)]
  for (const column of columns.slice(2)) {
    const last = parts.at(-1)!
    if (total([...last, column], 'leastWidth') <= limit) last.push(column)
    else parts.push([columns[0]!, column])
  }
  return parts
}

function narrowed(columns: readonly FilledColumn[], limit: number): FilledColumn[] {
  let excess = Math.max(0, total(columns, 'width') - limit)
  return columns.map((column) => {
    const width = Math.max(column.leastWidth, column.width - excess)
    excess -= column.width - width
    return { ...column, width }
  })
}

function render(columns: readonly FilledColumn[]): string {
  const lines = columns[0]!.cells.flatMap((_, row) => {
    const wrapped = columns.map(({ cells, width }) => wrapLines(cells[row]!, width))
    return Array.from({ length: largest(wrapped.map(({ length }) => length)) }, (_, line) =>
      columns.map(({ width }, index) => padded(wrapped[index]![line] ?? '', width)).join(GAP),
    )
  })
  return lines.map((line) => `${line.trimEnd()}\n`).join('')
}
