// What the commands `init` and `join` share: flags, exit codes, the result, and the time in the foreground.

import { Option } from 'commander'
import { sh, step, steps } from '../../base/remedy.ts'
import { terminalOf } from '../../base/terminal.ts'
import { paragraph } from '../../base/wrap.ts'
import type { CliCommand } from '../../command/command.ts'
import { interruption, surviveLostOutput } from '../../command/interruption.ts'
import { collect, parseDuration } from '../../command/option-values.ts'
import { type OutputForm, resultText, type Writers } from '../../command/result.ts'
import { ENGINE_CHOICES, type SetupChoices } from '../../model/state/setup-choices.ts'
import { isForwarding } from '../../model/status/status-line.ts'
import { NodeOptions } from '../../setup/changes/node-options.ts'
import type { ReadyNode, SetupRequest } from '../../setup/node/host-setup.ts'
import { serviceFailure } from '../../setup/node/readiness.ts'
import { unitStartOf } from '../start-flags.ts'
import { containerUsage } from './container-usage.ts'
import { type Progress, printedProgress } from './progress.ts'
import { systemTools } from './system-tools.ts'

export interface NewNodeFlags {
  readonly iface?: string
  readonly publicIp?: string
  readonly foreground?: boolean
  readonly sameHost?: boolean
  readonly engine?: SetupChoices['engine']
  readonly firewall?: boolean
  readonly timeout: number
  readonly ignoreCheck?: readonly string[]
  readonly output: OutputForm
}

export const DEFAULT_TIMEOUT_MS = 120_000

type Request = SetupRequest & { readonly report: Progress }

/**
 * @param defaultInterface the end of the help of `--iface`
 * @param lasting what the command does not undo after a failure
 */
export function addNewNodeFlags(command: CliCommand, defaultInterface: string, lasting: string): CliCommand {
  const undone = `all changes are undone, except ${lasting}`
  const timeout = new Option('--timeout <duration>', 'longest wait for a service to become ready')
  return command
    .exitCodes({
      ok: 'the node is ready, even if it is degraded; in the foreground: it was stopped',
      failed: `refused or failed; ${undone}`,
      timeout: `not ready within --timeout; ${undone}`,
      notPermitted: 'not run as root',
      interrupted: `interrupted; ${undone}`,
    })
    .option('--iface <name|address>', `underlay interface (default: ${defaultInterface})`)
    .option('--public-ip <address>', 'IPv4 address that other hosts send to (default: that of the interface)')
    .addOption(
      new Option(
        '--engine <name>',
        'container engine that gets a network and names; by default Docker if it runs, and otherwise Podman',
      ).choices(ENGINE_CHOICES),
    )
    .option(
      '--firewall',
      'add the rules of this node to ufw or firewalld, and keep them current (default for a new node)',
    )
    .option('--no-firewall', 'leave the rules of ufw and firewalld to the operator')
    .option('--same-host', 'keep the subnet after a change of the disk, of the hardware, or of the store')
    .option('--foreground', 'run in the foreground until Ctrl-C, as on a host without systemd')
    .addOption(timeout.argParser(parseDuration).default(DEFAULT_TIMEOUT_MS, '2m'))
    .option('--ignore-check <check>', 'continue even if this doctor check fails (repeatable)', collect)
    .outputForms()
}

export function setupRequestOf(flags: NewNodeFlags, { err }: Writers): Request {
  const { iface, publicIp } = flags
  return {
    ...systemTools(),
    flags: { ...(iface === undefined ? {} : { iface }), ...(publicIp === undefined ? {} : { 'public-ip': publicIp }) },
    foreground: flags.foreground === true,
    isSameHost: flags.sameHost === true,
    engine: flags.engine,
    firewall: flags.firewall,
    timeoutMs: flags.timeout,
    ignoredChecks: flags.ignoreCheck ?? [],
    signal: interruption(),
    report: printedProgress(err),
    readUnitStart: unitStartOf,
  }
}

interface Ending {
  readonly command: 'init' | 'join'
  readonly form: OutputForm
  /** Further fields of the result, and further text. */
  readonly data?: Readonly<Record<string, unknown>>
  readonly text?: string
  /** True if no packet passes the tunnel, although the daemon is ready. */
  readonly isCutOff?: boolean
}

/** Prints the result. In the foreground it then runs the services until they are stopped. */
export async function finishSetup(node: ReadyNode, { report, signal }: Request, { out }: Writers, ending: Ending) {
  const { command, form, data, text = '', isCutOff = false } = ending
  const faults = node.status.conditions.filter(({ severity }) => severity === 'degraded' || severity === 'not-ready')
  for (const { message, remedy } of faults) report.warn(steps(message, remedy))
  const { changes, warnings } = report
  const { lease, node: facts } = node.status
  const summary = {
    network: facts?.network,
    subnet: lease?.subnet,
    backend: lease?.backendType,
    publicIp: lease?.publicIp,
  }
  const result = { ...summary, state: node.status.state, changes, warnings, ...data }
  let health = faults.length > 0 ? 'forwards, but is degraded' : 'is ready'
  if (!isForwarding(node.status)) health = 'runs, but is not ready'
  const verdict = isCutOff ? 'runs, but no packet passes its tunnel' : health
  const state = `${verdict}: it has ${result.subnet} of ${result.network} (${result.backend}), at ${result.publicIp}.`
  const sentence =
    changes.length > 0 ? `This node ${state}` : `Nothing was changed. This node already exists and ${state}`
  const usage = await containerUsage(new NodeOptions(unitStartOf).run.stateDirectory)
  out(resultText(form, result, paragraph(sentence, terminalOf(process.stdout)) + text + usage))
  if (node.foreground === null) return
  surviveLostOutput()
  report.note(
    steps(
      'running in the foreground',
      step('Ctrl-C stops the node. You can start it again later.', sh`flannelette ${command}`),
    ),
  )
  const failed = await node.foreground.runToEnd(signal)
  if (failed !== null) throw await serviceFailure(failed, node.foreground, report)
}
