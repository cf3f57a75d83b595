// What `flannelette bench` prints and saves, during a run and at its end.

import { existsSync, readFileSync, rmSync } from 'node:fs'
import { writeFileAtomically } from '../../base/atomic-file.ts'
import { inOneLine } from '../../base/errors.ts'
import { parseJsonObject } from '../../base/json-object.ts'
import { orNull } from '../../base/or-null.ts'
import { eraseLine } from '../../base/standard-streams.ts'
import { terminalOf } from '../../base/terminal.ts'
import { jsonText } from '../../base/text.ts'
import { type OutputForm, type ResultData, resultText, type Writers } from '../../command/result.ts'
import { resultChart } from '../chart.ts'
import type { MeasureName } from '../measures.ts'
import { measureSection, resultSections } from '../report.ts'
import type { BenchEntry, BenchResult } from '../result.ts'
import { type ReportSection, sectionsMarkdown, sectionsText } from '../sections.ts'

export type BenchForm = OutputForm | 'markdown'

/** Without a terminal, progress is one line in this time. */
const PROGRESS_MS = 10_000

export function formatReport(form: BenchForm, data: ResultData, sections: readonly ReportSection[]): string {
  if (form === 'markdown') return sectionsMarkdown(sections)
  return resultText(form, data, sectionsText(sections, terminalOf(process.stdout)))
}

export class RunOutput {
  readonly #writers: Writers
  readonly #form: BenchForm
  readonly #files: ResultFiles | null
  /** A terminal gets one line of progress that is rewritten. */
  readonly #isRewritten = process.stderr.isTTY && process.env.TERM !== 'dumb'
  #progressAtMs = -Infinity

  /** @param path of the files, without their endings */
  constructor(writers: Writers, form: BenchForm, path: string | false) {
    this.#writers = writers
    this.#form = form
    this.#files = path === false ? null : new ResultFiles(path)
  }

  progress(line: string): void {
    this.clearProgress()
    if (this.#isRewritten) {
      this.#writers.err(line.slice(0, (process.stderr.columns || 80) - 1))
    } else if (performance.now() - this.#progressAtMs >= PROGRESS_MS) {
      this.#progressAtMs = performance.now()
      this.#writers.err(`${line}\n`)
    }
  }

  clearProgress(): void {
    if (this.#isRewritten) eraseLine(process.stderr)
  }

  warn(line: string): void {
    this.clearProgress()
    this.#writers.err(`${line}\n`)
  }

  /** Saves the result so far, which then outlasts a SIGKILL. The forms other than text are one document, printed at the end. */
  measured(name: MeasureName, entries: readonly BenchEntry[], result: BenchResult): void {
    try {
      this.#files?.save(result, false)
    } catch (error) {
      this.warn(`cannot save the result so far: ${inOneLine(error)}`)
    }
    if (this.#form !== 'text') return
    this.clearProgress()
    this.#writers.out(`${sectionsText([measureSection({ entries }, name)], terminalOf(process.stdout))}\n`)
  }

  /** Prints the report also if the files cannot be written. */
  finish(result: BenchResult, hasRunToEnd: boolean): void {
    try {
      const path = this.#files?.save(result, hasRunToEnd)
      if (path !== undefined) this.warn(`wrote ${path}.json, .md and .svg${result.partial ? ' (partial)' : ''}`)
    } finally {
      const sections = this.#form === 'text' ? resultSections(result, []) : resultSections(result)
      this.#writers.out(formatReport(this.#form, result, sections))
    }
  }
}

/** The files of `bench --save`. A result that is less complete than the saved one goes beside it. */
export class ResultFiles {
  readonly #path: string
  readonly #earlier: 'none' | 'partial' | 'whole'
  #written: string[] = []

  /** @param path of the files, without their endings */
  constructor(path: string) {
    this.#path = path
    this.#earlier = savedState(`${path}.json`)
  }

  /**
   * Returns the path that it has used.
   * @param hasRunToEnd such a result is still partial if a contestant has failed, as `kernel` always does without vxlan
   */
  save(result: BenchResult, hasRunToEnd: boolean): string {
    const mayReplace = this.#earlier === 'none' || (hasRunToEnd && (!result.partial || this.#earlier === 'partial'))
    const path = mayReplace ? this.#path : `${this.#path}.partial`
    const files = new Map([
      [`${path}.json`, jsonText(result)],
      [`${path}.md`, sectionsMarkdown(resultSections(result))],
      [`${path}.svg`, resultChart(result)],
    ])
    for (const [file, content] of files) writeFileAtomically(file, content, { mode: 0o644, durable: false })
    for (const file of this.#written) if (!files.has(file)) rmSync(file, { force: true })
    this.#written = [...files.keys()]
    return path
  }
}

function savedState(file: string): 'none' | 'partial' | 'whole' {
  if (!existsSync(file)) return 'none'
  // A file that cannot be read may hold a whole result.
  return orNull(() => parseJsonObject(readFileSync(file, 'utf8')))?.partial === true ? 'partial' : 'whole'
}
