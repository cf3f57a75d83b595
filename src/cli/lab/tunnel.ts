// `flannelette lab tunnel`: runs the tunnel in one file on this terminal, in place of a host's daemon.

import { addAbortListener } from 'node:events'
import { FlanneletteError, usageError } from '../../base/errors.ts'
import { sh, step } from '../../base/remedy.ts'
import { CliCommand } from '../../command/command.ts'
import { interruption } from '../../command/interruption.ts'
import { endProcesses } from '../../host/process.ts'
import { Lab } from '../../learn/lab/lab.ts'
import { DAEMON_GRACE_MS, impliedLab } from '../../learn/lab/lifecycle.ts'
import { compileTunnel, exampleTunnelFile, findTypeErrors, readTunnelSource } from '../../learn/lab/tunnel/program.ts'

interface TunnelFlags {
  readonly name?: string
  readonly print?: true
  readonly verbose?: true
}

export function tunnelCommand(): CliCommand {
  return new CliCommand('tunnel')
    .description("run a tunnel of one short TypeScript file in place of a host's daemon, until Ctrl-C")
    .example('flannelette lab tunnel host1', 'run the example')
    .example('flannelette lab tunnel --print > tunnel.ts', 'copy the example')
    .example('flannelette lab tunnel host1 tunnel.ts -v', 'run your copy, and see its packets')
    .note(
      "A copy may import Node's modules and flannelette's library, but no other file. Its types are checked only in a clone.",
    )
    .argument('[host]', 'host1, host2, …')
    .argument('[file]', 'your copy of the example (default: the example itself)')
    .option('--name <lab>', 'name of the lab; needed only if several are up')
    .option('--print', 'print the source of the example, and run nothing')
    .option('-v, --verbose', 'print a line for each packet, not only for each drop')
    .action(async (host: string | undefined, file: string | undefined, flags: TunnelFlags) => {
      if (flags.print) {
        if (host !== undefined) throw usageError('--print takes no host and no file', 'Use --print without arguments.')
        process.stdout.write(readTunnelSource(exampleTunnelFile()))
        return
      }
      if (host === undefined)
        throw usageError(
          'the tunnel needs a host',
          step('Give the host to run it on, as in this example.', sh`flannelette lab tunnel host1`),
        )
      await runTunnel(Lab.enter(flags.name ?? impliedLab()), host, file ?? exampleTunnelFile(), flags)
    })
}

async function runTunnel(lab: Lab, host: string, file: string, { verbose }: TunnelFlags): Promise<void> {
  const program = await compileTunnel(file)
  const typeErrors = file === exampleTunnelFile() ? '' : await findTypeErrors(file)
  if (typeErrors !== '') process.stderr.write(`${typeErrors}the tunnel starts in spite of these errors\n`)
  const interrupted = interruption()
  const tunnel = await lab.startTunnel(host, { ...program, flags: verbose ? ['--verbose'] : [] })
  process.stderr.write(`${file} runs in place of the daemon of ${host}; press Ctrl-C to stop\n`)
  addAbortListener(interrupted, () => void endProcesses([tunnel.process], DAEMON_GRACE_MS))
  const { exitCode, signal } = await tunnel.ended

  // The terminal sends Ctrl-C to both processes, and the tunnel may get it first.
  const isInterrupted = interrupted.aborted || signal === 'SIGINT'
  if (!isInterrupted && (signal === 'SIGTERM' || signal === 'SIGKILL')) {
    // A new daemon would undo the work of `lab down` or `lab fault crash`.
    const remedy = step(
      'If the host still needs a daemon, start it.',
      sh`flannelette lab heal ${host} --name ${lab.name}`,
    )
    throw new FlanneletteError('lab-state', `another process has stopped the tunnel of ${host}`, { remedy })
  }
  await lab.stopAndStart(host)
  process.stderr.write(`the daemon of ${host} runs again\n`)
  if (isInterrupted || exitCode === 0) return
  throw new FlanneletteError(
    'host-command',
    `${file} ${signal ? `was killed by ${signal}` : `exited with code ${exitCode}`}`,
    {
      remedy: 'Correct the error that is printed above.',
    },
  )
}
