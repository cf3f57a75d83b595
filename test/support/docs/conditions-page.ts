// Generates docs/conditions.md from the table of conditions.
import {
  aboutOf,
  CONDITION_CODES,
  CONDITIONS,
  type Condition,
  type ConditionSeverity,
  messageOf,
  remedyOf,
  severityOf,
} from '../../../src/model/status/conditions.ts'
import type { SourceFile } from '../rules/source-tree.ts'

/** The example of each condition, for the page and for tests that go through the whole table. */
export const CONDITION_EXAMPLES: readonly Condition[] = CONDITION_CODES.map((code) => {
  const [subject, data] = CONDITIONS[code].example
  return { code, subject, data } as Condition
})

const SEVERITIES: Readonly<Record<ConditionSeverity, readonly [title: string, text: string]>> = {
  'not-ready': [
    'Not ready',
    'Packets of pods do not go where they should: `/readyz` answers 503, and the state is `degraded` once the start is over.',
  ],
  degraded: ['Degraded', 'Packets are forwarded, but the node needs attention: its state is `degraded`.'],
  notice: ['Notices', 'Worth knowing. They change neither the state nor an exit code.'],
  normal: [
    'Reasons of paths',
    'Why packets to a peer take their path, in `ways` of `status -o json`. Nothing is wrong, and `conditions` does not list them.',
  ],
}

const cell = (text: string) => text.replaceAll('|', '\\|')

function row(one: Condition): string {
  const remedy = remedyOf(one)
  const columns = [aboutOf(one), messageOf(one), remedy === null ? '–' : remedy]
  return `| <a id="${one.code}"></a>\`${one.code}\` | ${columns.map(cell).join(' | ')} |`
}

function section(severity: ConditionSeverity): string {
  const [title, text] = SEVERITIES[severity]
  const rows = CONDITION_EXAMPLES.filter((one) => severityOf(one) === severity).map(row)
  const table = ['| code | about | message, as an example | remedy |', '|---|---|---|---|', ...rows].join('\n')
  return [`## ${title}`, text, table].join('\n\n')
}

/** The whole page. */
export function conditionsPage(): string {
  const introduction = [
    'Generated from the table in `src/model/status/conditions.ts` by `npm run vitest -- run test/conditions-page.test.ts -u`; do not edit it.',
    'Each condition has a code, which programs compare, and a subject (a device, an address, a subnet of a peer). `flannelette status -o json` and',
    '`status.json` list those that hold under `conditions`, the most severe first and 100 at most; `moreConditions` counts the rest. The metric',
    '`flannelette_condition{code,severity}` is 1 while one holds for the node. The log has a line when a condition begins, and one when it ends.',
  ].join('\n')
  const severities = Object.keys(SEVERITIES) as ConditionSeverity[]
  return `${['# Conditions', introduction, ...severities.map(section)].join('\n\n')}\n`
}

/** Codes of conditions that no line of `src` ever raises. */
export function unusedConditions(codes: readonly string[], files: readonly SourceFile[]): string[] {
  const code = files.filter(
    ({ path }) => path.startsWith('src/') && !/^src\/model\/status\/condition[\w/-]*\.ts$/.test(path),
  )
  return codes.filter((name) => !code.some(({ text }) => text.includes(`'${name}'`)))
}
