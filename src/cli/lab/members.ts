// The commands for single members of a lab: `exec`, `shell`, `restart` and `logs`.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { constants } from 'node:os'
import { setTimeout as pause } from 'node:timers/promises'
import { withOwnProgram } from '../../base/own-program.ts'
import type { CliCommand } from '../../command/command.ts'
import { wholeNumber } from '../../command/option-values.ts'
import { cloudFiles } from '../../learn/lab/cloud/vpc-file.ts'
import { Lab } from '../../learn/lab/lab.ts'
import { hostFiles } from '../../learn/lab/lab-state.ts'
import { type HostLogLine, LabLogs } from '../../learn/lab/logs.ts'
import { inMember, interactiveShell } from '../../learn/lab/shell.ts'
import { type LabFlags, labSubcommand, printResult } from './subcommand.ts'

const FOLLOW_MS = 200

export function execCommand(): CliCommand {
  return labSubcommand('exec', 'run a program in a host, a pod or the switch')
    .example('flannelette lab exec pod1.1 -- ip route', 'print the routes of a pod')
    .example('flannelette lab exec host1 -- flannelette status', 'check the node of a host')
    .note('Once the program has started, its exit code is returned.')
    .argument('<member>', 'host1, pod1.1, switch, …')
    .argument('<command...>', 'the program and its arguments, after --')
    .action((member: string, words: string[], flags: LabFlags) => {
      const lab = Lab.enter(flags.name)
      return runOnTerminal(inMember(lab, member, withOwnProgram(words)), 'SIGTERM')
    })
}

export function labShellCommand(): CliCommand {
  return labSubcommand('shell', 'open bash in a host, a pod or the switch, with its hostname and prompt')
    .example('flannelette lab shell host1', 'work on a node: flannelette status, tcpdump, ip')
    .example('flannelette lab shell pod1.1', 'work in a pod')
    .note(
      'The shell has the network and hostname of the host or pod. On a host, it also has its own /run/flannel, /etc/cni and /var/lib/cni. All other files and processes belong to this machine.',
    )
    .note('Once the program has started, its exit code is returned.')
    .argument('<member>', 'host1, pod1.1, switch, …')
    .action((member: string, flags: LabFlags) => {
      const lab = Lab.enter(flags.name)
      // An interactive bash ignores SIGTERM; at SIGHUP it ends with its jobs.
      return runOnTerminal(inMember(lab, member, interactiveShell(lab.name)), 'SIGHUP')
    })
}

/** Runs a program on this terminal, and takes over its exit code. SIGTERM reaches it as `stop`. */
async function runOnTerminal([program = '', ...words]: readonly string[], stop: NodeJS.Signals): Promise<void> {
  process.on('SIGTERM', () => child.kill(stop))
  const child = spawn(program, words, { stdio: 'inherit' })
  process.on('SIGINT', () => {}) // the terminal sends it to the program as well, which handles it
  const [code, signal] = (await once(child, 'exit')) as [number | null, NodeJS.Signals]
  process.exitCode = code ?? 128 + constants.signals[signal]
}

export function restartCommand(): CliCommand {
  return labSubcommand('restart', "stop a host's daemon and start it again, as a service manager would")
    .outputForms()
    .example('flannelette lab restart host2', 'let a daemon read its network config again')
    .example('flannelette lab restart host2 --name demo', 'do the same in the lab named demo')
    .argument('<host>', 'host1, host2, …')
    .action(async (host: string, flags: LabFlags) => {
      const lab = Lab.enter(flags.name)
      const before = lab.host(host).subnet
      await lab.stopAndStart(host)
      const { daemonPid, subnet } = lab.host(host)
      const moved = subnet === before ? '' : `moved its pods from ${before} to ${subnet}\n`
      printResult(flags, { host, daemonPid }, `restarted the daemon of ${host}: pid ${daemonPid}\n${moved}`)
    })
}

interface LogsFlags extends LabFlags {
  readonly follow?: boolean
  readonly count?: number
}

export function logsCommand(): CliCommand {
  return labSubcommand('logs', 'print the logs of the daemons, merged by time')
    .outputForms()
    .example('flannelette lab logs host3 -c 20', 'print the last lines of one daemon')
    .example('flannelette lab logs --follow', 'watch all daemons')
    .argument('[host...]', 'host names, or cloud for the log of the cloud API (default: all hosts)')
    .option('-f, --follow', 'print new lines until Ctrl-C, or until the lab is taken down')
    .option('-c, --count <n>', 'print only the last n lines', wholeNumber)
    .action(async (names: string[], flags: LogsFlags) => {
      const lab = Lab.open(flags.name)
      const hosts = names.length === 0 ? lab.hosts.map(({ name }) => name) : names
      const logOf = (name: string) =>
        (name === 'cloud' && lab.hasCloud ? cloudFiles(lab.name) : hostFiles(lab.name, lab.host(name).name)).log
      const logs = new LabLogs(new Map(hosts.map((name) => [name, logOf(name)])))
      const print = (lines: readonly HostLogLine[]) => {
        const text = lines.map(({ host, text }) => (hosts.length > 1 ? `${host} ${text}\n` : `${text}\n`)).join('')
        printResult(flags, { lines }, text)
      }
      const written = logs.read()
      print(written.slice(Math.max(0, written.length - (flags.count ?? Infinity))))
      while (flags.follow === true && logs.exist) {
        await pause(FOLLOW_MS)
        const lines = logs.read()
        if (lines.length > 0) print(lines)
      }
    })
}
