// Log lines of conditions: one when a condition begins, one when it ends. The code that raises conditions passes each new
// set of them to a ConditionLog, which keeps it, and logs the differences from the previous set.
import type { Log } from '../base/log.ts'
import type { LogLevel } from '../base/log-line.ts'
import { aboutOf, type Condition, type ConditionLines, logLinesOf, traitsOf } from '../model/status/conditions.ts'
import { needsAttention } from '../model/status/node-state.ts'

/** Most lines of one event for one new set; the rest is counted, so that thousands of peers do not fill a disk. */
const MAX_LINES = 20

type Line = readonly [level: LogLevel, event: string, sentence: string]

interface Logged {
  readonly condition: Condition
  readonly lines: ConditionLines
}

export class ConditionLog {
  readonly #log: Log
  readonly #isDerived: boolean
  #conditions: readonly Condition[] = []
  /** By event and subject: a condition whose reason changes has not ended. */
  #known: ReadonlyMap<string, Logged> = new Map()

  /** `derived`: logs the conditions whose rows say `isDerived`; `raised`: logs all other conditions. */
  constructor(log: Log, kind: 'raised' | 'derived' = 'raised') {
    this.#log = log
    this.#isDerived = kind === 'derived'
  }

  /** The last set. */
  get conditions(): readonly Condition[] {
    return this.#conditions
  }

  /**
   * @param found all conditions that hold now; `null` stands for one that does not
   * @param isPeer returns whether a subnet still belongs to a peer; no end is logged for a peer that left
   */
  replace(found: readonly (Condition | null)[], isPeer: (subnet: string) => boolean = () => true): void {
    const conditions = found.filter((condition) => condition !== null)
    this.#conditions = conditions
    const before = this.#known
    const now = new Map<string, Logged>()
    const pending = new Set(conditions.filter(needsAttention).map(({ subject }) => subject))
    for (const condition of conditions) {
      const { isDerived = false } = traitsOf(condition.code)
      const lines = isDerived === this.#isDerived ? logLinesOf(condition) : null
      if (lines?.isPending) pending.add(condition.subject)
      if (lines !== null) now.set(`${lines.begins[0]} ${condition.subject}`, { condition, lines })
    }
    this.#known = now
    const begun = [...now].filter(([key, { lines }]) => before.get(key)?.lines.begins[1] !== lines.begins[1])
    const ended = [...before].filter(([key, { condition, lines }]) => {
      if (now.has(key) || (lines.isPending && pending.has(condition.subject))) return false
      return aboutOf(condition) !== 'peer' || isPeer(condition.subject)
    })
    this.#write(begun.map(([, { lines }]): Line => [lines.level ?? 'warn', ...lines.begins]))
    this.#write(ended.flatMap(([, { lines }]): Line[] => (lines.ends === null ? [] : [['info', ...lines.ends]])))
  }

  #write(lines: readonly Line[]): void {
    const written = new Map<string, number>()
    for (const [level, event, sentence] of lines) {
      const count = (written.get(event) ?? 0) + 1
      written.set(event, count)
      if (count <= MAX_LINES) this.#log[level](event, sentence)
    }
    for (const [event, count] of written) {
      const level = lines.find(([, name]) => name === event)?.[0] ?? 'info'
      if (count > MAX_LINES) this.#log[level](event, `and ${count - MAX_LINES} more: flannelette status -o wide`)
    }
  }
}
