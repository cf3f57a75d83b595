// A result as one SVG file without scripts or links: a panel of bars for each measure and setting, the baseline first.
import { markupText } from '../base/escape.ts'
import { wrapLines } from '../base/wrap.ts'
import { figureText, unitFor, whatIsBetter } from './figures.ts'
import { MEASURE_NAMES, MEASURES, type MeasureName } from './measures.ts'
import { contestantFacts, entriesWith, linkFacts, runFacts } from './report.ts'
import type { BenchResult, Figure, FigureSeries } from './result.ts'

interface Bar extends FigureSeries {
  readonly label: string
  readonly isBaseline: boolean
}

interface Panel {
  readonly title: string
  readonly subtitle: string
  readonly isLogarithmic: boolean
  readonly bars: readonly Bar[]
  valueText(value: number): string
}

// Lengths are pixels.
const MARGIN = 20
const BAR_WIDTH = 280
const ROW = 20
/** For the column of numbers behind the bars. */
const VALUE_WIDTH = 70
const FONT_SIZE = 12
const TITLE_SIZE = 14
/** The viewer chooses the font. These shares of the font size hold for DejaVu Sans, the widest usual one. */
const CHARACTER_WIDTH = { usual: 0.64, wide: 1 }
/** Orange and sky blue of Okabe and Ito. */
const COLOURS = { baseline: '#e69f00', other: '#56b4e9' }

function panelsOf(result: BenchResult, name: MeasureName, setting: string): Panel[] {
  const { title, figure } = MEASURES[name]
  const found = entriesWith(result, name).filter(({ entry }) => entry.setting === setting)
  const barsOf = (plotted: Figure, suffix = '') =>
    found.flatMap(({ entry, baseline }) => {
      const series = entry.measures[name]![plotted]
      return series
        ? [{ ...series, label: entry.contestant + suffix, isBaseline: entry === baseline && found.length > 1 }]
        : []
    })
  const panel = (plotted: Figure): Panel => {
    const bars = barsOf(plotted)
    const unit = unitFor(
      plotted,
      bars.map(({ median }) => median),
    )
    const subtitle = `${unit.title}, ${whatIsBetter(plotted)}`
    return {
      title: `${title}${plotted === figure ? '' : ': CPU time'} (${setting})`,
      subtitle,
      isLogarithmic: false,
      bars,
      valueText: unit.text,
    }
  }
  if (found.length === 0) return []
  if (figure !== 'p50') {
    const figures: Figure[] = name === 'tcp' ? [figure, 'cpuPerGbit', 'serverCpuPerGbit'] : [figure]
    return figures.map(panel).filter(({ bars }) => bars.length > 0)
  }
  const bars = [...barsOf('p50', ' p50'), ...barsOf('p99', ' p99'), ...barsOf('p999', ' p99.9')]
  const subtitle = 'µs, logarithmic from 1 µs, less is better'
  return [{ ...panel(figure), subtitle, isLogarithmic: true, bars, valueText: figureText }]
}

/** Returns an upper estimate for the widest of the texts. */
function widest(texts: readonly string[], fontSize = FONT_SIZE): number {
  const widthOf = (character: string) => CHARACTER_WIDTH[/[A-Zmw%@]|[^ -~]/.test(character) ? 'wide' : 'usual']
  const widths = texts.map((label) => [...label].reduce((sum, character) => sum + widthOf(character), 0))
  return Math.ceil(fontSize * Math.max(0, ...widths))
}

function text(x: number, y: number, content: string, attributes = ''): string {
  return `<text x="${x}" y="${y}"${attributes}>${markupText(content)}</text>`
}

function drawPanel({ title, subtitle, isLogarithmic, bars, valueText }: Panel, labelWidth: number): string[] {
  const scale = (value: number) => Math.max(0, isLogarithmic ? Math.log10(value) : value)
  const most = scale(Math.max(...bars.flatMap(({ rounds }) => rounds))) || 1
  const x = (value: number) => labelWidth + Math.round((BAR_WIDTH * scale(value)) / most)
  const rows = bars.map(({ label, isBaseline, median, q1, q3, rounds }, index) => {
    const y = (index + 2) * ROW
    return [
      text(labelWidth - 6, y + 4, label, ' text-anchor="end"'),
      `<rect x="${labelWidth}" y="${y - 8}" width="${x(median) - labelWidth}" height="16" fill="${isBaseline ? COLOURS.baseline : COLOURS.other}"/>`,
      `<path d="M${x(q1)} ${y}H${x(q3)}" stroke="#222"/>`,
      ...rounds.map((value) => `<circle cx="${x(value)}" cy="${y}" r="1.7"/>`),
      text(labelWidth + BAR_WIDTH + 10, y + 4, valueText(median)),
    ].join('')
  })
  const axis = `<path d="M${labelWidth} ${1.5 * ROW}v${bars.length * ROW}" stroke="#555"/>`
  return [
    text(0, 4, title, ` font-size="${TITLE_SIZE}" font-weight="bold"`),
    text(0, ROW, subtitle, ' fill="#555"'),
    ...rows,
    axis,
  ]
}

function footnote(result: BenchResult, width: number): string[] {
  const contestants = contestantFacts(result).map((line) => `${line}.`)
  const legend = 'Bar and number: median. Line: interquartile range. Points: rounds. The baseline is first, in orange.'
  const lines = [legend, contestants.join(' '), ...runFacts(result), ...linkFacts(result), result.command]
  const columns = Math.floor(width / FONT_SIZE / CHARACTER_WIDTH.usual)
  // A path can be longer than a line.
  const split = (line: string) => line.match(new RegExp(`.{1,${columns}}`, 'gu')) ?? []
  return lines.flatMap((line) => wrapLines(line, columns)).flatMap(split)
}

/** Returns the SVG document, with two panels in a row. */
export function resultChart(result: BenchResult): string {
  const settings = [...new Set(result.entries.map(({ setting }) => setting))]
  const panels = MEASURE_NAMES.flatMap((name) => settings.flatMap((setting) => panelsOf(result, name, setting)))
  const labelWidth = widest(panels.flatMap(({ bars }) => bars.map(({ label }) => label))) + 6
  const titles = panels.map(({ title }) => title)
  const panelWidth = Math.max(labelWidth + BAR_WIDTH + VALUE_WIDTH, widest(titles, TITLE_SIZE) + MARGIN)
  const body: string[] = []
  let y = MARGIN + ROW / 2
  while (panels.length > 0) {
    const row = panels.splice(0, 2)
    for (const [column, panel] of row.entries()) {
      body.push(
        `<g transform="translate(${MARGIN + column * panelWidth} ${y})">`,
        ...drawPanel(panel, labelWidth),
        '</g>',
      )
    }
    y += (Math.max(...row.map(({ bars }) => bars.length)) + 3) * ROW
  }
  for (const line of footnote(result, 2 * panelWidth)) {
    body.push(text(MARGIN, y, line, ' fill="#555"'))
    y += 0.8 * ROW
  }
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" role="img" viewBox="0 0 ${2 * (MARGIN + panelWidth)} ${y}" font-family="sans-serif" font-size="${FONT_SIZE}" fill="#222">`,
    '<title>Results of flannelette bench</title>',
    '<rect width="100%" height="100%" fill="#fff"/>',
    ...body,
    '</svg>\n',
  ].join('\n')
}
