// The question before `remove-node` and `token --disable`.
import { usageError } from '../../base/errors.ts'
import { confirm } from '../confirm.ts'

/** Returns a function that asks on the terminal, unless `--yes` is given. */
export function agreement(command: string, hasYes: boolean | undefined): (question: string) => Promise<boolean> {
  return async (question) => {
    if (hasYes) return true
    if (process.stdin.isTTY) return confirm(question)
    throw usageError(`${command} asks before it removes anything, and there is no terminal`, 'use --yes')
  }
}
