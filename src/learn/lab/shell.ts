// Command lines that put an operator into a member of a lab: its network, its hostname, its files, and a prompt that names it.

import { dirname } from 'node:path'
import { writeFileAtomically } from '../../base/atomic-file.ts'
import { mainProgram, withOwnProgram } from '../../base/own-program.ts'
import { shellCommand } from '../../base/shell-command.ts'
import { inNamespace, isInstalled } from '../../host/command.ts'
import { prepareHostPaths } from './host-paths.ts'
import type { Lab } from './lab.ts'
import { labFiles } from './lab-state.ts'

/** Runs in a new UTS namespace, with the hostname as `$0`. Only the machine's root may write the file in /proc. */
const SET_HOSTNAME =
  'if command -v hostname >/dev/null; then hostname "$0"; else echo "$0" >/proc/sys/kernel/hostname; fi && ' +
  'export HOSTNAME="$0" && exec "$@"'

export function inMember(lab: Lab, member: string, words: readonly string[]): string[] {
  const { name, namespace } = lab.member(member)
  const isHost = lab.hosts.some((host) => host.name === name)
  const pods = lab.pods.filter(({ host }) => host === name)
  // The mounts stay in the mount namespace that `ip netns exec` makes for each program.
  const mounts = isHost && isInstalled('mount') ? prepareHostPaths(lab.name, name, pods) : []
  const script = [...mounts, SET_HOSTNAME].join('\n')
  return inNamespace(namespace, ['unshare', '--uts', 'sh', '-c', script, name, ...lab.command(words)])
}

/** Writes the start-up file of a lab's shells, and returns the command line of a shell in which `flannelette` is this build. */
export function interactiveShell(lab: string): string[] {
  const path = `${labFiles(lab).directory}/bashrc`
  const program = shellCommand(...withOwnProgram(['flannelette']))
  const plugin = shellCommand(process.execPath, `${dirname(mainProgram())}/flannelette-cni.cjs`)
  const lines = [
    `function flannelette { ${program} "$@"; }`,
    `function flannelette-cni { ${plugin} "$@"; }`,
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
