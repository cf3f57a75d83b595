// The question that a command asks before it changes something.
import { readFileSync } from 'node:fs'
import { createInterface } from 'node:readline/promises'
import { usageError } from '../base/errors.ts'

const YES = /^y(es)?$/i
const OBJECTION_SECONDS = 10
const NO_CONTROLLING_TERMINAL = '-1'

/** Asks on the terminal; resolves with whether the operator agrees. */
export async function confirm(question: string): Promise<boolean> {
  // The kernel edits the line: standard error does not pass the cursor movements of readline.
  const prompt = createInterface({ input: process.stdin, output: process.stderr, terminal: false })
  try {
    return YES.test((await prompt.question(`${question} [y/N] `)).trim())
  } finally {
    prompt.close()
  }
}

/**
 * Asks, and takes silence or the end of the input for a yes. This suits a command that was released without a question:
 * a script may run it on a terminal, as `ssh -t` does.
 */
export async function confirmUnlessRefused(question: string, signal: AbortSignal): Promise<boolean> {
  const prompt = createInterface({ input: process.stdin, terminal: false, signal })
  process.stderr.write(`${question} Without an answer, this goes on in ${OBJECTION_SECONDS} s. [y/N] `)
  const timer = setTimeout(() => prompt.close(), OBJECTION_SECONDS * 1000)
  try {
    for await (const answer of prompt) return YES.test(answer.trim())
    process.stderr.write('\n')
    return !signal.aborted
  } finally {
    clearTimeout(timer)
    prompt.close()
  }
}

/** Returns whether standard input is a terminal that this process may read. In the background, as under `timeout`, a read stops it. */
export function canReadTerminal(): boolean {
  if (process.stdin.isTTY !== true) return false
  // proc_pid_stat(5): the fields after the program's name, which may contain any character.
  const stat = readFileSync('/proc/self/stat', 'latin1')
  const [, , group, , , foregroundGroup] = stat.slice(stat.lastIndexOf(')') + 2).split(' ')
  return foregroundGroup === group || foregroundGroup === NO_CONTROLLING_TERMINAL
}

/**
 * Returns a function that asks on the terminal, unless `--yes` is given.
 * @param asking begins the error without a terminal: `leave asks before it changes anything`
 */
export function agreement(asking: string, hasYes: boolean | undefined, remedy = 'Add --yes to confirm.') {
  return async (question: string): Promise<boolean> => {
    if (hasYes) return true
    if (process.stdin.isTTY) return confirm(question)
    throw usageError(`${asking}, and there is no terminal`, remedy)
  }
}
