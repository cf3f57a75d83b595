// A result as one SVG file without scripts or links: a panel of bars for each measure and setting, the baseline first.
import { markupText } from '../../base/escape.ts'
import { wrapLines } from '../../base/wrap.ts'
import { MEASURE_NAMES, MEASURES, type MeasureName } from './measures.ts'
import { entriesWith, figureText, runFacts } from './report.ts'
import { type BenchResult, FIGURES, type Figure, type FigureSeries, isRate } from './result.ts'

interface Bar extends FigureSeries {
  readonly label: string
  readonly isBaseline: boolean
}

interface Panel {
  readonly title: string
  readonly subtitle: string
  readonly isLogarithmic: boolean
  readonly bars: readonly Bar[]
}

// Lengths are pixels.
const MARGIN = 20
const PANEL_WIDTH = 480
const LABEL_WIDTH = 130
const BAR_WIDTH = 280
const ROW = 20
const FOOTNOTE_COLUMNS = 140
/** Orange and sky blue of Okabe and Ito. */
const COLOURS = { baseline: '#e69f00', other: '#56b4e9' }

function panelsOf(result: BenchResult, name: MeasureName, setting: string): Panel[] {
  const { title, figure } = MEASURES[name]
  const found = entriesWith(result, name).filter(({ entry }) => entry.setting === setting)
  const barsOf = (one: Figure, suffix = '') =>
    found.flatMap(({ entry, baseline }) => {
      const series = entry.measures[name]![one]
      return series
        ? [{ ...series, label: entry.contestant + suffix, isBaseline: entry === baseline && found.length > 1 }]
        : []
    })
  const panel = (one: Figure): Panel => ({
    title: `${title} (${setting})`,
    subtitle: `${FIGURES[one]}, ${isRate(one) ? 'more' : 'less'} is better`,
    isLogarithmic: false,
    bars: barsOf(one),
  })
  if (found.length === 0) return []
  if (figure !== 'p50') return name === 'tcp' ? [panel(figure), panel('cpuPerGbit')] : [panel(figure)]
  const bars = [...barsOf('p50', ' p50'), ...barsOf('p99', ' p99'), ...barsOf('p999', ' p99.9')]
  return [{ ...panel(figure), subtitle: 'µs, logarithmic from 1 µs, less is better', isLogarithmic: true, bars }]
}

function text(x: number, y: number, content: string, attributes = ''): string {
  return `<text x="${x}" y="${y}"${attributes}>${markupText(content)}</text>`
}

function drawPanel({ title, subtitle, isLogarithmic, bars }: Panel): string[] {
  const scale = (value: number) => Math.max(0, isLogarithmic ? Math.log10(value) : value)
  const most = scale(Math.max(...bars.flatMap(({ rounds }) => rounds))) || 1
  const x = (value: number) => LABEL_WIDTH + Math.round((BAR_WIDTH * scale(value)) / most)
  const rows = bars.map(({ label, isBaseline, median, q1, q3, rounds }, index) => {
    const y = (index + 2) * ROW
    return [
      text(LABEL_WIDTH - 6, y + 4, label, ' text-anchor="end"'),
      `<rect x="${LABEL_WIDTH}" y="${y - 8}" width="${x(median) - LABEL_WIDTH}" height="16" fill="${isBaseline ? COLOURS.baseline : COLOURS.other}"/>`,
      `<path d="M${x(q1)} ${y}H${x(q3)}" stroke="#222"/>`,
      ...rounds.map((value) => `<circle cx="${x(value)}" cy="${y}" r="1.7"/>`),
      text(x(Math.max(...rounds)) + 7, y + 4, figureText(median)),
    ].join('')
  })
  const axis = `<path d="M${LABEL_WIDTH} ${1.5 * ROW}v${bars.length * ROW}" stroke="#555"/>`
  return [
    text(0, 4, title, ' font-size="14" font-weight="bold"'),
    text(0, ROW, subtitle, ' fill="#555"'),
    ...rows,
    axis,
  ]
}

function footnote(result: BenchResult): string[] {
  const links = result.entries.flatMap(({ setting, links }) =>
    links.map(
      ({ mtuBytes, offloads }) =>
        `${setting}: MTU ${mtuBytes}; ${
          Object.keys(offloads)
            .filter((name) => offloads[name])
            .join(', ') || 'no offloads'
        }`,
    ),
  )
  const contestants = new Set(result.entries.map(({ contestant, about }) => `${contestant}: ${about}.`))
  const legend = 'Bar and number: median. Line: interquartile range. Points: rounds. The baseline is first, in orange.'
  const lines = [legend, [...contestants].join(' '), ...runFacts(result), ...new Set(links), result.command]
  return lines.flatMap((line) => wrapLines(line, FOOTNOTE_COLUMNS))
}

/** Returns the SVG document, with two panels in a row. */
export function resultChart(result: BenchResult): string {
  const settings = [...new Set(result.entries.map(({ setting }) => setting))]
  const panels = MEASURE_NAMES.flatMap((name) => settings.flatMap((setting) => panelsOf(result, name, setting)))
  const body: string[] = []
  let y = MARGIN + ROW / 2
  while (panels.length > 0) {
    const row = panels.splice(0, 2)
    for (const [column, panel] of row.entries()) {
      body.push(`<g transform="translate(${MARGIN + column * PANEL_WIDTH} ${y})">`, ...drawPanel(panel), '</g>')
    }
    y += (Math.max(...row.map(({ bars }) => bars.length)) + 3) * ROW
  }
  for (const line of footnote(result)) {
    body.push(text(MARGIN, y, line, ' fill="#555"'))
    y += 0.8 * ROW
  }
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" role="img" viewBox="0 0 ${2 * (MARGIN + PANEL_WIDTH)} ${y}" font-family="sans-serif" font-size="12" fill="#222">`,
    '<title>Results of flannelette bench</title>',
    '<rect width="100%" height="100%" fill="#fff"/>',
    ...body,
    '</svg>\n',
  ].join('\n')
}
