// The parts of docs/benchmarks.md and README.md that are made from a result of `flannelette bench`.
import { wrapLines } from '../../../src/base/wrap.ts'
import { MEASURES, type MeasureName } from '../../../src/lab/bench/measures.ts'
import {
  entriesWith,
  figureText,
  type ReportSection,
  ratioText,
  resultSections,
  runFacts,
  sectionsMarkdown,
} from '../../../src/lab/bench/report.ts'
import { type BenchResult, entryRatio, FIGURES } from '../../../src/lab/bench/result.ts'

const HEADING = ['measure', 'kernel VXLAN', 'flannelette', 'ratio']
const IN_README: readonly MeasureName[] = ['tcp', 'udp-64', 'sockperf', 'rtt-bulk']

/** Returns a row for each setting in which both flannelette and the kernel have the measure. */
function againstKernel(result: BenchResult, name: MeasureName): string[][] {
  const { title, figure } = MEASURES[name]
  return entriesWith(result, name).flatMap(({ entry, baseline }) => {
    const ratio = entryRatio(entry, baseline, name, figure)
    if (entry.contestant !== 'ours' || baseline.contestant !== 'kernel' || typeof ratio === 'string') return []
    const medians = [baseline, entry].map(({ measures }) => figureText(measures[name]![figure]!.median))
    return [[`${entry.setting}: ${title}, ${FIGURES[figure]}`, ...medians, ratioText(ratio)]]
  })
}

function profileSections({ profiles }: BenchResult): ReportSection[] {
  if (profiles === undefined) return []
  const cases = Object.values(profiles)
  const rows = Object.keys(cases[0]!).map((part) => [part, ...cases.map((shares) => String(shares[part]))])
  return [{ title: 'Profile', rows: [['% of all cores', ...Object.keys(profiles)], ...rows] }]
}

/** Returns the generated parts by the names of their markers. */
export function benchmarkBlocks(result: BenchResult): Record<string, string> {
  const headline = IN_README.flatMap((name) => againstKernel(result, name))
  const rows = [HEADING, ...headline.filter(([title]) => title!.startsWith('wire'))]
  const table = sectionsMarkdown([{ title: '', rows }]).replace(/^#.*\n\n/, '')
  return {
    profile: sectionsMarkdown(profileSections(result)),
    figures: sectionsMarkdown(resultSections(result)),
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
