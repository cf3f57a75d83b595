// `flannelette extcap`: lists daemons and labs among Wireshark's interfaces, and captures from them (extcap(4)).
// Wireshark calls it through the script that `trace --install-wireshark-profile` writes.

import { spawn } from 'node:child_process'
import { addAbortListener, once } from 'node:events'
import { openSync } from 'node:fs'
import { text } from 'node:stream/consumers'
import { EXIT, usageError } from '../../base/errors.ts'
import { withOwnProgram } from '../../base/own-program.ts'
import { sh, step } from '../../base/remedy.ts'
import { packageVersion } from '../../base/version.ts'
import { CliCommand } from '../../command/command.ts'
import { interruption } from '../../command/interruption.ts'
import type { Writers } from '../../command/result.ts'
import { inNamespace, isInstalled, MissingProgramError } from '../../host/command.ts'
import { labNames, readLabState } from '../../learn/lab/lab-state.ts'
import { listInstances } from '../../model/instances/registry.ts'

interface ExtcapFlags {
  readonly extcapInterfaces?: boolean
  readonly extcapInterface?: string
  readonly extcapDlts?: boolean
  readonly extcapConfig?: boolean
  readonly extcapCaptureFilter?: string
  readonly fifo?: string
  readonly drops?: boolean
  readonly sudo?: boolean
}

interface ExtcapInterface {
  readonly name: string
  readonly display: string
  readonly argv: readonly string[]
}

const LINK_TYPES = 'dlt {number=1}{name=EN10MB}{display=Ethernet}\n'
const SETTINGS =
  'arg {number=0}{call=--drops}{display=Only dropped packets}{type=boolflag}\n' +
  'arg {number=1}{call=--sudo}{display=Use sudo}{type=boolflag}{tooltip=Needs sudo without a password}\n'

export function extcapCommand(output: Writers, exit: (code: number) => void): CliCommand {
  return new CliCommand('extcap')
    .description("serve Wireshark's extcap interface")
    .option('--extcap-interfaces', 'list the interfaces')
    .option('--extcap-interface <name>', 'the interface to capture from')
    .option('--extcap-dlts', 'list the link types')
    .option('--extcap-config', 'list the settings')
    .option('--extcap-capture-filter <filter>', 'pcap-filter(7) expression for the inner packet')
    .option('--fifo <path>', 'capture into this pipe')
    .option('--drops', 'only dropped packets')
    .option('--sudo', 'run the trace with sudo')
    .allowUnknownOption() // each version of Wireshark adds some
    .allowExcessArguments()
    .action(async (flags: ExtcapFlags) => {
      if (flags.extcapInterfaces) output.out(interfaceList(await findInterfaces()))
      else if (flags.extcapDlts) output.out(LINK_TYPES)
      else if (flags.extcapConfig) output.out(SETTINGS)
      else if (flags.fifo !== undefined) exit(await capture(flags.fifo, flags, output))
      // Wireshark also asks whether a filter is valid; a failure means that only the capture can tell.
      else
        throw usageError(
          'extcap is meant to be called by Wireshark',
          step('Set up Wireshark to use it.', sh`flannelette trace --install-wireshark-profile`),
        )
    })
}

function interfaceList(interfaces: readonly ExtcapInterface[]): string {
  const lines = interfaces.map(({ name, display }) => `interface {value=${name}}{display=flannelette: ${display}}\n`)
  return `extcap {version=${packageVersion()}}\n${lines.join('')}`
}

async function findInterfaces(): Promise<ExtcapInterface[]> {
  const trace = withOwnProgram(['flannelette', 'trace'])
  const found = (await listInstances()).map(({ number, stateDirectory, resources }) => ({
    name: `flannelette${number}`,
    display: ['this node', ...(resources?.devices ?? [])].join(', '),
    argv: [...trace, '--state-dir', stateDirectory],
  }))
  for (const lab of labNames()) {
    const hosts = readLabState(lab)?.hosts.filter(({ dataplane }) => dataplane === 'userspace') ?? []
    if (hosts.length > 0)
      found.push({ name: `flannelette-${lab}`, display: `all hosts of ${lab}`, argv: [...trace, '--lab', lab] })
    for (const { name, namespace } of hosts) {
      found.push({
        name: `flannelette-${lab}.${name}`,
        display: `${name} of ${lab}`,
        argv: inNamespace(namespace, trace),
      })
    }
  }
  return found
}

/** Resolves with the exit code. The trace is a separate process, so that it alone runs under sudo. */
async function capture(fifo: string, flags: ExtcapFlags, output: Writers): Promise<number> {
  // Wireshark waits until the pipe has been opened, even for a failure.
  const fd = openSync(fifo, 'w')
  const chosen = (await findInterfaces()).find(({ name }) => name === flags.extcapInterface)
  if (chosen === undefined)
    throw usageError(`${flags.extcapInterface} does not run`, 'Refresh the list of interfaces in Wireshark.')
  if (flags.sudo && !isInstalled('sudo')) throw new MissingProgramError('sudo')
  const [program, ...words] = flags.sudo ? ['sudo', '-n', ...chosen.argv] : chosen.argv
  words.push('--pcapng', '-', ...(flags.drops ? ['--drops'] : []), '--', flags.extcapCaptureFilter ?? '')
  const child = spawn(program!, words, { stdio: ['ignore', fd, 'pipe'] })
  const interrupted = interruption()
  addAbortListener(interrupted, () => child.kill())
  const [messages] = await Promise.all([text(child.stderr!), once(child, 'exit')])
  if (interrupted.aborted || child.exitCode === EXIT.ok || child.exitCode === EXIT.interrupted) return EXIT.ok
  // Wireshark shows any text on standard error as a failure.
  output.err(messages)
  return child.exitCode ?? EXIT.failed
}
