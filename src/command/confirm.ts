// The question that a command asks before it changes something.
import { createInterface } from 'node:readline'
import { usageError } from '../base/errors.ts'

const YES = /^y(es)?$/i

/** Asks on the terminal; resolves with whether the operator agrees. The end of the input and the signal are a no. */
export async function confirm(question: string, signal?: AbortSignal): Promise<boolean> {
  // The kernel edits the line: standard error does not pass the cursor movements of readline.
  const prompt = createInterface({ input: process.stdin, terminal: false, signal })
  process.stderr.write(`${question} [y/N] `)
  try {
    for await (const answer of prompt) return YES.test(answer.trim())
    process.stderr.write('\n')
    return false
  } finally {
    prompt.close()
  }
}

/**
 * Returns a function that asks on the terminal, unless `--yes` is given.
 * @param asking begins the error without a terminal: `leave asks before it changes anything`
 */
export function agreement(asking: string, hasYes: boolean | undefined, remedy = 'Add --yes to confirm.') {
  return async (question: string, signal?: AbortSignal): Promise<boolean> => {
    if (hasYes) return true
    if (process.stdin.isTTY) return confirm(question, signal)
    throw usageError(`${asking}, and there is no terminal`, remedy)
  }
}
