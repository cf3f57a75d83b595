// The files of `bench --save`. A result that is less complete than the saved one goes beside it.
import { existsSync, readFileSync, rmSync } from 'node:fs'
import { writeFileAtomically } from '../../base/atomic-file.ts'
import { parseJsonObject } from '../../base/json-object.ts'
import { jsonText } from '../../base/text.ts'
import { resultChart } from '../../lab/bench/chart.ts'
import { resultSections } from '../../lab/bench/report.ts'
import type { BenchResult } from '../../lab/bench/result.ts'
import { sectionsMarkdown } from '../../lab/bench/sections.ts'

export class ResultFiles {
  readonly #path: string
  readonly #earlier: 'none' | 'partial' | 'whole'
  /** The files that this run has written last. */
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
  try {
    return parseJsonObject(readFileSync(file, 'utf8'))?.partial === true ? 'partial' : 'whole'
  } catch {
    // A file that cannot be read may hold a whole result.
    return 'whole'
  }
}
