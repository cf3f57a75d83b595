// Command lines that put an operator into a member of a lab: its network, its hostname, and a prompt that names it.
import { writeFileAtomically } from '../base/atomic-file.ts'
import { withOwnProgram } from '../base/own-program.ts'
import { shellCommand } from '../base/shell-command.ts'
import { inNamespace } from '../host/command.ts'
import { labFiles } from './lab-state.ts'
import type { Endpoint } from './ping.ts'

/** Runs in a new UTS namespace, with the hostname as `$0`. Only the machine's root may write the file in /proc. */
const SET_HOSTNAME =
  'if command -v hostname >/dev/null; then hostname "$0"; else echo "$0" >/proc/sys/kernel/hostname; fi && ' +
  'export HOSTNAME="$0" && exec "$@"'

/** Returns the command line that runs `words` in a member. */
export function inMember({ name, namespace }: Omit<Endpoint, 'address'>, words: readonly string[]): string[] {
  return inNamespace(namespace, ['unshare', '--uts', 'sh', '-c', SET_HOSTNAME, name, ...words])
}

/** Writes the start-up file of a lab's shells, and returns the command line of a shell in which `flannelette` is this build. */
export function interactiveShell(lab: string): string[] {
  const path = `${labFiles(lab).directory}/bashrc`
  const program = shellCommand(...withOwnProgram(['flannelette']))
  const lines = [
    `function flannelette { ${program} "$@"; }`,
    '[[ $- == *i* ]] || return 0',
    '[ -r ~/.bashrc ] && . ~/.bashrc',
    'unset PROMPT_COMMAND',
    // \H, because \h ends at the dot of pod1.1.
    `PS1='(${lab}) \\u@\\H:\\w\\$ '`,
  ]
  writeFileAtomically(path, `${lines.join('\n')}\n`, { mode: 0o644, durable: false })
  // Without a terminal bash reads BASH_ENV only.
  return ['env', `BASH_ENV=${path}`, 'bash', '--rcfile', path]
}
