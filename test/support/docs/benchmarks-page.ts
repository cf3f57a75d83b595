// The parts of docs/benchmarks.md and README.md that are made from a result of `flannelette bench`.
import { wrapLines } from '../../../src/base/wrap.ts'
import { MEASURE_NAMES, MEASURES, type MeasureName } from '../../../src/lab/bench/measures.ts'
import {
  entriesWith,
  figureText,
  type ReportSection,
  ratioText,
  resultSections,
  runFacts,
  sectionsMarkdown,
} from '../../../src/lab/bench/report.ts'
import {
  type BenchResult,
  entryRatio,
  FIGURES,
  type Figure,
  isInSpread,
  isRate,
} from '../../../src/lab/bench/result.ts'

const HEADING = ['measure', 'kernel VXLAN', 'flannelette', 'ratio']
const IN_README: readonly MeasureName[] = ['tcp', 'udp-64', 'sockperf', 'rtt-bulk']

/** One row for each setting. `slowdown` is above 1 if flannelette is worse by more than the spread. */
function againstKernel(result: BenchResult, name: MeasureName, figure: Figure = MEASURES[name].figure) {
  return entriesWith(result, name).flatMap(({ entry, baseline }) => {
    const ratio = entryRatio(entry, baseline, name, figure)
    if (entry.contestant !== 'ours' || baseline.contestant !== 'kernel' || typeof ratio === 'string') return []
    const medians = [baseline, entry].map(({ measures }) => figureText(measures[name]![figure]!.median))
    const cells = [`${entry.setting}: ${MEASURES[name].title}, ${FIGURES[figure]}`, ...medians, ratioText(ratio)]
    return [{ cells, slowdown: isInSpread(1, ratio) ? 1 : isRate(figure) ? 1 / ratio.median : ratio.median }]
  })
}

function slowerSection(result: BenchResult): ReportSection {
  const rows = MEASURE_NAMES.flatMap((name) => [...againstKernel(result, name), ...againstKernel(result, name, 'p99')])
    .concat(againstKernel(result, 'tcp', 'cpuPerGbit'))
    .filter(({ slowdown }) => slowdown > 1)
    .sort((a, b) => b.slowdown - a.slowdown)
  return { title: 'Where flannelette is slower than the kernel', rows: [HEADING, ...rows.map(({ cells }) => cells)] }
}

function profileSections({ profiles }: BenchResult): ReportSection[] {
  if (profiles === undefined) return []
  const cases = Object.values(profiles)
  const rows = Object.keys(cases[0]!).map((part) => [part, ...cases.map((shares) => String(shares[part]))])
  return [{ title: 'Profile', rows: [['% of all cores', ...Object.keys(profiles)], ...rows] }]
}

/** Returns the generated parts by the names of their markers. */
export function benchmarkBlocks(result: BenchResult): Record<string, string> {
  const sections = resultSections(result)
  const first = sections.filter(({ title }) => ['Run', 'Targets'].includes(title)).toReversed()
  const headline = IN_README.flatMap((name) => againstKernel(result, name)).map(({ cells }) => cells)
  const rows = [HEADING, ...headline.filter(([title]) => title!.startsWith('wire'))]
  const table = sectionsMarkdown([{ title: '', rows }]).replace(/^#.*\n\n/, '')
  return {
    summary: sectionsMarkdown([slowerSection(result), ...first]),
    profile: sectionsMarkdown(profileSections(result)),
    figures: sectionsMarkdown(sections.filter((section) => !first.includes(section))),
    readme: `${table}\n${wrapLines(runFacts(result).join(' '), 120).join('\n')}\n`,
  }
}

/** Replaces what stands between `<!-- bench: NAME -->` and `<!-- /bench -->`. */
export function withBlocks(page: string, parts: Readonly<Record<string, string>>): string {
  return page.replace(
    /(<!-- bench: (\w+) -->\n).*?(?=<!-- \/bench -->)/gs,
    (_, marker, name) => `${marker}${parts[name]}\n`,
  )
}
