// The commands in the numbered steps of pages, for a test that follows them.

import { textOf } from '../rules/source-tree.ts'
import { codeBlocks } from './code-blocks.ts'
import { expectShown, shownOutputs } from './shown-output.ts'

export class TaskPage {
  /** The commands of each step that has some, by `TITLE NUMBER`. */
  readonly #steps = new Map<string, string>()
  /** The output that each step shows, by the same keys. */
  readonly #samples = new Map<string, string>()
  readonly #used = new Set<string>()

  constructor(...paths: string[]) {
    for (const section of paths.flatMap((path) => textOf(path).split(/^## /m).slice(1))) {
      const [title] = section.split('\n')
      for (const step of section.split(/^(?=\d+\. )/m).slice(1)) {
        const [commands] = codeBlocks(step.replace(/^ {3}/gm, ''), 'sh')
        const key = `${title} ${Number.parseInt(step, 10)}`
        if (commands !== undefined) this.#steps.set(key, commands.trim())
        this.#samples.set(key, shownOutputs(step).join(''))
      }
    }
  }

  /** The steps whose commands were not asked for. */
  get unused(): string[] {
    return [...this.#steps.keys()].filter((step) => !this.#used.has(step))
  }

  commands(title: string, number: number): string {
    const step = `${title} ${number}`
    const commands = this.#steps.get(step)
    if (commands === undefined) throw new Error(`the page has no commands in the step "${step}"`)
    this.#used.add(step)
    return commands
  }

  /** Fails unless the output of a step's commands has the lines that the step shows. */
  expectOutput(title: string, number: number, output: string): void {
    expectShown(output, this.#samples.get(`${title} ${number}`) ?? '')
  }
}
