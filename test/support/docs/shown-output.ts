// Compares the lines of output that a page shows below a command with what the command has printed.
import { expect } from 'vitest'
import { codeBlocks } from './code-blocks.ts'

/** Numbers and the width of blanks may differ, and `…` stands for any text. */
function patternOf(line: string): RegExp {
  const literal = line.trim().replace(/[\\^$.*+?()[\]{}|]/g, '\\$&')
  return new RegExp(`^${literal.replace(/\d+/g, '\\d+').replace(/ +/g, '\\s+').replaceAll('…', '.*')}$`)
}

/** Returns the shown lines that the output lacks, or has in another order. */
export function missingLines(output: string, shown: string): string[] {
  const printed = output.split('\n').map((line) => line.trim())
  const missing: string[] = []
  for (const line of shown.split('\n').filter((text) => !/^[\s…]*$/.test(text))) {
    const pattern = patternOf(line)
    const index = printed.findIndex((text) => pattern.test(text))
    if (index < 0) missing.push(line)
    else printed.splice(0, index + 1)
  }
  return missing
}

/** Returns the `text` blocks of a part of a page, also those in a numbered step. */
export function shownOutputs(markdown: string): string[] {
  return codeBlocks(markdown.replace(/^ {3}/gm, ''), 'text')
}

export function expectShown(output: string, shown: string): void {
  expect(missingLines(output, shown), `the page shows lines that are not in this output:\n${output}\n`).toEqual([])
}
