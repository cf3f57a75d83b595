// Commands that are printed for an operator, who runs them as root. Names of devices, files and nodes come from outside,
// so a command is a list of words, and only this file turns the list into text.
import { shellWord } from './text.ts'

/** A shell reads such a first word as the assignment of a variable, and runs the second word. */
const ASSIGNMENT = /^\w+\+?=/

/**
 * Returns the line that a POSIX shell splits into exactly these words. A word is quoted only if it needs that. Syntax
 * of the shell, such as `|`, `>` or `NAME=value`, belongs in the text around the result.
 */
export function shellCommand(...words: readonly (string | number)[]): string {
  const quoted = words.map((word) => shellWord(String(word)))
  if (ASSIGNMENT.test(quoted[0] ?? '')) quoted[0] = `'${quoted[0]}'`
  return quoted.join(' ')
}

/** Returns a path in a form that no program takes for an option. */
export function pathOperand(path: string): string {
  return path.startsWith('-') ? `./${path}` : path
}

/** Returns a name that is no path, such as a key or a unit, after `--` if a program would take it for an option. */
export function nameOperand(name: string): string[] {
  return name.startsWith('-') ? ['--', name] : [name]
}

/**
 * Returns the words that select a device in `ip link`, which takes a name such as `br` or `up` for one of its keywords.
 * No keyword has a digit, or starts as flannel's devices do.
 */
export function linkOperand(name: string): string[] {
  return /^(?!flannel)[a-z_-]+$/.test(name) ? ['dev', name] : [name]
}
