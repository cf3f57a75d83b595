// `flannelette config`: checks a network config, and prints the values of this node's flags and variables.

import { EXIT, FlanneletteError, usageError } from '../base/errors.ts'
import { orNull } from '../base/or-null.ts'
import { fileProblem } from '../base/own-file.ts'
import { steps } from '../base/remedy.ts'
import { table } from '../base/table.ts'
import { type Terminal, terminalOf } from '../base/terminal.ts'
import { readDescriptor, readFileBytes } from '../base/text-input.ts'
import { paragraph } from '../base/wrap.ts'
import { CliCommand } from '../command/command.ts'
import { type OutputForm, resultText } from '../command/result.ts'
import { type ConfigReport, checkConfigFile } from '../config/check-network-config.ts'
import { flagNames } from '../config/flag-table.ts'
import { FlagValues, shownValues } from '../config/flag-values.ts'
import { type RunOptions, runOptions } from '../config/options.ts'
import { instanceOf } from '../model/instances/registry.ts'
import type { HostChoice } from '../model/status/start-facts.ts'
import { flagsSetIn, readDaemonFlags } from './daemon-flags.ts'
import { acceptOtherRunFlags, addRunFlags, FLAG_NOTES, givenFlags } from './run.ts'

const VALUE = { title: 'VALUE', wrap: true }

/** The command with its subcommands; `write` receives standard output. */
export function configCommand(write: (text: string) => void, exit: (code: number) => void): CliCommand {
  return new CliCommand('config')
    .description('check and print configuration; nothing is changed')
    .example('flannelette config check net-conf.json', 'check a network config before it goes into the store')
    .example('flannelette config show', 'print the settings that a daemon would start with')
    .addCommand(checkCommand(write, exit))
    .addCommand(showCommand(write))
}

/** The flags of `run` on which the choice of the underlay depends. */
const HOST_FLAGS = flagNames(/^(iface|public-ip|state-dir$|subnet-file$|store$|etcd-|kube)/)
const WITHOUT_HOST =
  'not checked: whether a node has a usable interface and MTU, and whether the pod network overlaps its addresses and routes. To check that too, add --host on a node.'

/** The choice on this host, or the error with which a start would end. */
type HostResult = HostChoice | { readonly error: Pick<FlanneletteError, 'code' | 'message' | 'remedy'> }

function checkCommand(write: (text: string) => void, exit: (code: number) => void): CliCommand {
  const command = new CliCommand('check')
    .description('print the derived values of a network config, and all its errors')
    .argument('<file>', 'the config as JSON; - for standard input')
    .option('--host', 'also check it against this host, and print the interface that a start would choose')
    .outputForms()
    .example('flannelette config check /etc/kube-flannel/net-conf.json', 'check a file')
    .example('flannelette config check --host --iface eth1 net-conf.json', 'check it on a node')
    .example(
      'etcdctl get --print-value-only /coreos.com/network/config | flannelette config check -',
      'check the config in etcd',
    )
    .exitCodes({ ok: 'valid, possibly with warnings', usage: 'a node would not start with it, or wrong usage' })
  acceptOtherRunFlags(addRunFlags(command, HOST_FLAGS), '--host')
  return command.action(async (file: string, flags: { output: OutputForm; host?: true }) => {
    const given = givenFlags(command)
    const [unused] = flags.host ? [] : given.keys()
    if (unused !== undefined) throw usageError(`--${unused} has no effect without --host`, 'Add --host.')
    const start = flags.host ? await hostStart(new FlagValues(given, process.env)) : null
    const bytes = readBytes(file)
    const alone = checkConfigFile(bytes)
    const host = start === null || alone.derived === null ? null : await hostResult(alone.text, start)
    const { findings, derived } = host === null || 'error' in host ? alone : checkConfigFile(bytes, host.backend)
    const valid = derived !== null && !(host !== null && 'error' in host)
    const name = file === '-' ? 'standard input' : file
    const terminal = terminalOf(process.stdout)
    const text =
      checkText(name, { findings, derived }, terminal) + (derived === null ? '' : `\n${hostText(host, terminal)}`)
    write(resultText(flags.output, { file: name, valid, findings, derived, host }, text))
    exit(valid ? EXIT.ok : EXIT.usage)
  })
}

interface HostStart {
  readonly options: RunOptions
  /** The pid of the running daemon, if the options have its flags. */
  readonly daemon: number | null
}

/** Adds the flags of a running daemon: all of them, or, if the operator describes another start, those beside store and underlay. */
async function hostStart(values: FlagValues): Promise<HostStart> {
  const alone = { options: runOptions(values), daemon: null }
  const daemon = process.geteuid?.() === 0 ? (await instanceOf(alone.options.stateDirectory))?.pid : undefined
  const ofDaemon = daemon === undefined ? null : readDaemonFlags(daemon)
  if (daemon === undefined || ofDaemon === null) return alone
  const given = flagsSetIn(values)
  const isOtherStart = [...given.keys()].some((name) => name !== 'state-dir' && HOST_FLAGS.includes(name))
  const added = [...ofDaemon].filter(([name]) => !isOtherStart || !HOST_FLAGS.includes(name))
  // The daemon's flags may contradict the given ones, which then count alone.
  const options = orNull(() => runOptions(new FlagValues(new Map([...added, ...given]), process.env)))
  return options === null ? alone : { options, daemon }
}

async function hostResult(rawConfig: string, { options, daemon }: HostStart): Promise<HostResult> {
  const { openStore } = await import('../daemon/daemon.ts')
  const { changesRunningNode, checkStart } = await import('../daemon/check-start.ts')
  try {
    const isChange = changesRunningNode(rawConfig, options, daemon)
    return await checkStart(rawConfig, { options, openStore, isChange, triesBackend: true })
  } catch (error) {
    if (!(error instanceof FlanneletteError)) throw error
    return { error: { code: error.code, message: error.message, remedy: error.remedy } }
  }
}

function hostText(host: HostResult | null, terminal: Terminal): string {
  if (host === null) return paragraph(WITHOUT_HOST, terminal)
  if ('error' in host) return paragraph(steps(`this host: error: ${host.error.message}`, host.error.remedy), terminal)
  const rows = [
    ['interface', host.interface],
    ['address', host.addresses.join(', ')],
    ['public IP', host.publicIp],
    ['chosen by', host.how],
    ['MTU', `underlay ${host.underlayMtu}, overlay ${host.overlayMtu}`],
  ]
  const warnings = host.warnings.map((sentence) => paragraph(`this host: warning: ${sentence}`, terminal))
  return table(['THIS HOST', VALUE], rows, terminal) + warnings.join('')
}

function readBytes(file: string): Buffer {
  try {
    return file === '-' ? readDescriptor(0, 'standard input', 'networkConfig') : readFileBytes(file, 'networkConfig')
  } catch (cause) {
    if (cause instanceof FlanneletteError) throw cause
    throw new FlanneletteError('usage', `${file} cannot be read: ${fileProblem(cause)}`, { cause })
  }
}

function checkText(name: string, { findings, derived }: ConfigReport, terminal: Terminal): string {
  const lines = findings.map(({ severity, line, column, message, remedy }) => {
    return paragraph(steps(`${name}:${line}:${column}: ${severity}: ${message}`, remedy), terminal)
  })
  const meaning = derived === null ? '' : table(['NAME', VALUE], Object.entries(derived), terminal)
  return lines.join('') + meaning
}

function showCommand(write: (text: string) => void): CliCommand {
  const command = new CliCommand('show')
    .description('print the value of every flag of `run`; it takes the same flags and reads the same environment')
    .option('--origin', 'print the source of each value', false)
    .outputForms()
    .note(FLAG_NOTES)
    .example('flannelette config show --origin', 'find the variable that sets a value')
    .example('flannelette config show -iface=eth1 --ip-masq', "check flanneld's flags without starting a daemon")
  return addRunFlags(command).action(({ origin, output }: { origin: boolean; output: OutputForm }) => {
    const values = new FlagValues(givenFlags(command), process.env)
    runOptions(values)
    write(resultText(output, asData(values), asTable(values, origin, terminalOf(process.stdout))))
  })
}

function asTable({ settings, notices }: FlagValues, withOrigin: boolean, terminal: Terminal): string {
  const rows = settings.map((setting) => {
    const cells = [setting.flag.name, shownValues(setting).join(' ') || '-']
    return withOrigin ? [...cells, setting.source] : cells
  })
  const heading = withOrigin ? ['FLAG', VALUE, 'ORIGIN'] : ['FLAG', VALUE]
  return table(heading, rows, terminal) + notices.map((notice) => paragraph(notice, terminal, 'note: ')).join('')
}

function asData({ settings, notices }: FlagValues) {
  const flags = settings.map((setting) => {
    const { flag, origin, source } = setting
    const values = shownValues(setting)
    return { name: flag.name, value: flag.kind === 'list' ? values : (values[0] ?? ''), origin, source }
  })
  return { flags, notices }
}
