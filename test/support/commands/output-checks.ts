// Checks for the output of commands: its width, and a reader that is late.
import { expect } from 'vitest'

/** Fails if a line of `text` is longer than `columns`, or if it has a word that the `unlimited` text lacks. */
export function expectToFit(text: string, columns: number, unlimited: string): void {
  expect(text.split('\n').filter(({ length }) => length > columns)).toEqual([])
  const wordsOf = (lines: string) => lines.match(/[^\s,\\]+/g) ?? []
  const whole = new Set<string>(wordsOf(unlimited))
  expect(wordsOf(text).filter((word) => !whole.has(word))).toEqual([])
}

/** The capacity of a pipe, pipe(7). */
const PIPE_BYTES = 65_536

/** Returns a command that runs `argv` with its output into a pipe that is full and stays unread for `seconds`. */
export function withSlowReader(argv: readonly string[], seconds: number): string[] {
  const script = `{ head -c ${PIPE_BYTES} /dev/zero; "$@"; } | { sleep ${seconds}; tail -c +${PIPE_BYTES + 1}; }`
  return ['bash', '-o', 'pipefail', '-c', script, 'bash', ...argv]
}
