// Lets a real shell split a printed command. A stub takes the place of every program, so the command has no effect.
import { execFileSync } from 'node:child_process'
import { temporaryDirectory } from '../host/temporary-directory.ts'

/** Names that Linux accepts for an interface, and that a shell would not read as one word. */
export const AWKWARD_DEVICES = ['a;b', "it's", 'a"b', '$(x)', '`x`', 'a|b&c', 'a>b', '#a', '{a,b}', 'a\\b']
/** The same for files and other names, which may also hold blanks and control characters. */
export const AWKWARD_NAMES = [...AWKWARD_DEVICES, 'a b', '~', 'a\nb', 'größe']

/** bash calls this function for a program that it does not find. Descriptor 3 bypasses pipes and substitutions. */
const STUB = `exec 3>&1; PATH=/nonexistent; command_not_found_handle() { printf '%s\\0' "$@" $'\\1' >&3; }`

/** Returns the words of each program that bash starts for the line. */
export function callsOf(line: string): string[][] {
  const printed = execFileSync('bash', ['-c', `${STUB}\n${line}`], { encoding: 'utf8', cwd: temporaryDirectory() })
  const calls = printed.split('\u0001\0').slice(0, -1)
  return calls.map((call) => call.split('\0').slice(0, -1))
}
