// The question that a command asks before it changes something.
import { createInterface } from 'node:readline/promises'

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
