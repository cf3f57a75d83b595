// The question that a command asks before it changes something.
import { createInterface } from 'node:readline/promises'
import { usageError } from '../base/errors.ts'

/** Asks on the terminal; resolves with whether the operator agrees. */
export async function confirm(question: string): Promise<boolean> {
  // The kernel edits the line: standard error does not pass the cursor movements of readline.
  const prompt = createInterface({ input: process.stdin, output: process.stderr, terminal: false })
  try {
    return /^y(es)?$/i.test((await prompt.question(`${question} [y/N] `)).trim())
  } finally {
    prompt.close()
  }
}

/**
 * Returns a function that asks on the terminal, unless `--yes` is given.
 * @param asking begins the error without a terminal: `leave asks before it changes anything`
 */
export function agreement(asking: string, hasYes: boolean | undefined, remedy = 'use --yes') {
  return async (question: string): Promise<boolean> => {
    if (hasYes) return true
    if (process.stdin.isTTY) return confirm(question)
    throw usageError(`${asking}, and there is no terminal`, remedy)
  }
}
