#!/usr/bin/env node
// Maps argv to a command and an exit code. A failure is one line on stderr, never a stack trace.
import { realpathSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { CommanderError } from 'commander'
import { systemClock } from './base/clock.ts'
import { EXIT, FlanneletteError } from './base/errors.ts'
import { readerOf } from './base/log-line.ts'
import { sh, step } from './base/remedy.ts'
import { escapeWrites } from './base/standard-streams.ts'
import { type Terminal, terminalOf } from './base/terminal.ts'
import { packageVersion } from './base/version.ts'
import { addCommands } from './cli/command-table.ts'
import { classifyFailure, type Failure, type FailureForm, failureFormOf, failureLine } from './cli/failure-line.ts'
import { findStrayCharacter } from './cli/stray-characters.ts'
import { CliCommand } from './command/command.ts'
import { helpText } from './command/help.ts'
import { drain, interrupt, interruption, outputLoss } from './command/interruption.ts'
import type { Writers } from './command/result.ts'
import { fromGoFlags } from './config/flag-values.ts'
import { addSbinToPath } from './host/search-path.ts'

/** Milliseconds for which a daemon, or an interrupted command, waits for a reader that has stalled. */
const DRAIN_LIMIT_MS = 1000

export interface Output extends Writers {
  /** Format of the line about a failure; default: for operators. */
  readonly form?: FailureForm
  /** A likely cause in the command line, which the line about a failure adds. */
  readonly hint?: string | null
  /** Absent if a failure must be one line, as in a log. */
  readonly terminal?: Terminal
}

/**
 * Returns the tree of commands: the part that `argv` needs, by default all of it. `exit` receives the exit code of a
 * command that sets one.
 */
export async function program(
  output: Output,
  exit: (code: number) => void,
  argv: readonly string[] = [],
): Promise<CliCommand> {
  const root = new CliCommand('flannelette')
    .description('flannel with a userspace dataplane')
    .version(packageVersion(), '-V, --version', 'print the version')
    .example('flannelette lab demo', 'try it on this machine: three hosts with pods')
    .example('flannelette init', 'start a network, and print the command for the other hosts')
    .example('flannelette run --etcd-endpoints http://192.0.2.10:2379', 'join a flannel cluster')
    .exitCodes({
      failed: 'failed',
      usage: 'wrong usage or configuration',
      timeout: 'time limit reached',
      unreachable: 'daemon not reachable',
      notPermitted: 'not permitted',
      interrupted: 'interrupted',
    })
  await addCommands(root, argv, output, exit)
  for (const command of withSubcommands(root)) {
    command
      .exitOverride()
      .helpOption('-h, --help', 'print this help')
      .configureHelp({ formatHelp: () => helpText(command, terminalOf(process.stdout)) })
      .showSuggestionAfterError(true)
      .configureOutput({
        writeOut: output.out,
        writeErr: output.err,
        outputError: (text) => printFailure(usageFailure(text, command), output),
      })
  }
  return root
}

/** Runs one command line. Resolves with the exit code, or `undefined` when the command leaves it as it is. */
export async function main(argv: readonly string[], writers: Output): Promise<number | undefined> {
  const output = { ...writers, hint: findStrayCharacter(argv, process.env) }
  let code: number | undefined
  const exit = (given: number) => {
    code = given
  }
  try {
    const root = await program(output, exit, argv)
    if (argv.length === 0) {
      output.err(root.helpInformation())
      return EXIT.usage
    }
    await root.parseAsync(normalizeFlags(argv), { from: 'user' })
    return code
  } catch (error) {
    return report(error, output)
  }
}

const WITH_FLANNEL_FLAGS = [['run'], ['config', 'show'], ['config', 'check'], ['migrate', 'etcd-v2']]

/** Commands with flannel's flags accept them in Go's form. */
export function normalizeFlags(argv: readonly string[]): string[] {
  const named = WITH_FLANNEL_FLAGS.find((words) => words.every((word, index) => argv[index] === word))
  const commands = (named ?? argv).length
  return [...argv.slice(0, commands), ...fromGoFlags(argv.slice(commands))]
}

function report(thrown: unknown, output: Output): number {
  const error = classifyFailure(thrown)
  // Commander has already written its line; a request for help or the version is not a failure.
  if (error instanceof CommanderError) return error.exitCode === 0 ? EXIT.ok : EXIT.usage
  if (error instanceof FlanneletteError) {
    printFailure(error, output)
    return error.exitCode
  }
  const remedy = 'Please report this error, together with the command that you ran.'
  printFailure({ code: 'unexpected', message: `unexpected: ${(error as Error).message}`, remedy }, output)
  return EXIT.failed
}

function printFailure(failure: Failure, { err, form = 'plain', hint, terminal }: Output): void {
  const message = hint ? `${failure.message} (${hint})` : failure.message
  err(failureLine({ ...failure, message }, form, systemClock().wallMs(), terminal))
}

/** Converts Commander's error to our format: `error: unknown option '--x'` gets our name and a remedy. */
function usageFailure(text: string, command: CliCommand): Failure {
  const remedy = step('See the help.', sh`${command.path} --help`)
  return { code: 'usage', message: text.replace(/^error: /, '').replace(/[.\s]+$/, ''), remedy }
}

function withSubcommands(command: CliCommand): CliCommand[] {
  return [command, ...command.commands.flatMap(withSubcommands)]
}

/** Runs the command line of this process to its end; an interrupted command cleans up. */
export async function start(): Promise<void> {
  addSbinToPath()
  escapeWrites([process.stdout, process.stderr])
  /** The exit code when a signal or a closed output ended the command, whatever the command returns. */
  let ended: number | null = null
  const end = (code: number, reason: unknown) => {
    if (ended !== null) return
    ended = code
    process.exitCode = code
    if (!interrupt(reason)) process.exit(code)
  }
  // systemd reads a priority in front of a line: a failed start is logged as an error.
  const reader = readerOf(process.stderr, process.env.JOURNAL_STREAM)
  const priority = reader === 'journal' ? '<3>' : ''
  const argv = process.argv.slice(2)
  const isLog = reader === 'journal' || (argv[0] === 'run' && !process.stderr.isTTY)
  const output: Output = {
    ...(!isLog && { terminal: terminalOf(process.stderr) }),
    form: failureFormOf(argv, process.env, reader),
    out: (text) => process.stdout.write(text),
    // A command that was interrupted has printed its line already.
    err: (text) => void (ended === null && process.stderr.write(priority + text)),
  }
  for (const [name, stream] of [
    ['output', process.stdout],
    ['error', process.stderr],
  ] as const) {
    stream.on('error', (error) => {
      const line = outputLoss(name, error)
      const reason = new FlanneletteError('interrupted', line ?? 'its output was closed')
      if (line !== null) report(reason, output)
      end(line === null ? EXIT.interrupted : EXIT.failed, reason)
    })
  }
  for (const event of ['uncaughtException', 'unhandledRejection'] as const) {
    process.on(event, (error: unknown) => end(report(error, output), error))
  }
  if (['run', 'multicast', 'names'].includes(argv[0] ?? '')) {
    const { limitHeapGrowth, returnCompilerMemory } = await import('./base/heap-limits.ts')
    limitHeapGrowth()
    if (argv[0] !== 'multicast') returnCompilerMemory()
  }
  const code = await main(argv, output)
  // A daemon writes only to standard error; `run --help` and `run --version` wait for their reader.
  const isDaemon = argv[0] === 'run' && process.stdout.writableLength === 0
  const isUrgent = isDaemon || code === EXIT.interrupted
  const giveUp = isUrgent ? AbortSignal.timeout(DRAIN_LIMIT_MS) : interruption()
  if (!(await drain([process.stdout, process.stderr], giveUp)) && !isUrgent) ended ??= EXIT.interrupted
  // A daemon may still have timers and a worker.
  process.exit(ended ?? code ?? process.exitCode)
}

const script = process.argv[1]
if (script !== undefined && realpathSync(script) === fileURLToPath(import.meta.url)) await start()
