// Runs programs of the host, with namespace, standard input and time limit, and converts their failures to errors. The
// other files of this folder are thin wrappers around it.

import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { constants } from 'node:os'
import { FlanneletteError } from '../base/errors.ts'
import { memoizeLast } from '../base/memoize.ts'
import { orNull } from '../base/or-null.ts'
import type { Remedy } from '../base/remedy.ts'
import { shellCommand } from '../base/shell-command.ts'
import { installStep } from './packages.ts'
import { PROGRAMS } from './programs.ts'
import { withOwnNamespaces } from './user-namespace.ts'

export interface CommandOptions {
  /** Name (`ip netns`) or absolute path of the network namespace to run in; default: that of this process. */
  readonly namespace?: string | undefined
  /** Written to the program's standard input. */
  readonly input?: string | undefined
  /** Milliseconds until the program is killed; default 20 000. */
  readonly timeoutMs?: number | undefined
  /** The program gets SIGTERM once it has printed more characters than this. Default: no limit. */
  readonly maxOutput?: number | undefined
  /** Only the lines of the output that match are kept. Default: all output. */
  readonly onlyLines?: RegExp | undefined
  /** Kills the program when it fires. */
  readonly signal?: AbortSignal | undefined
}

/** Network namespace in which a wrapper of a program works; `{}`: that of this process. */
export type InNamespace = Pick<CommandOptions, 'namespace'>

export interface CommandResult {
  /** 0-255; 128 + signal number when a signal ended the program, as shells count. */
  readonly exitCode: number
  readonly stdout: string
  readonly stderr: string
}

const DEFAULT_TIMEOUT_MS = 20_000

/** BusyBox prints this line above its usage when an applet lacks an option. */
const BUSYBOX_BANNER = /^BusyBox v\d.* multi-call binary/m

/** Returns whether a program is in PATH, or exists if it is given as a path. */
export function isInstalled(program: string): boolean {
  if (program.includes('/')) return existsSync(program)
  return (process.env.PATH ?? '').split(':').some((directory) => existsSync(`${directory}/${program}`))
}

/**
 * The argument vector that runs `argv` in a namespace (`ip netns exec` replaces itself, so the process id is the
 * program's).
 */
export function inNamespace(namespace: string | undefined, argv: readonly string[]): string[] {
  if (namespace === undefined) return [...argv]
  const enter = namespace.startsWith('/') ? ['nsenter', `--net=${namespace}`] : ['ip', 'netns', 'exec', namespace]
  return withOwnNamespaces([...enter, ...argv])
}

/** BusyBox's setpriv and that of util-linux before 2.33 lack the option. The argument only keys the cache. */
const hasParentDeathSignal = memoizeLast(
  (_path: string | undefined) =>
    spawnSync('setpriv', ['--help'], { encoding: 'utf8' }).stdout?.includes('--pdeathsig') === true,
)

/**
 * The argument vector that runs a monitor which ends with this process, even after SIGKILL. Without a suitable `setpriv`
 * the monitor ends later: by SIGPIPE, when it prints its next line.
 */
export function endingWithParent(argv: readonly [string, ...string[]]): readonly [string, ...string[]] {
  return hasParentDeathSignal(process.env.PATH) ? ['setpriv', '--pdeathsig', 'KILL', ...argv] : argv
}

/**
 * Runs a program to its end and returns its exit code.
 * @throws FlanneletteError `host-command` when it cannot be started, is an unsuitable applet of BusyBox, or exceeds the time limit
 */
export function attempt(argv: readonly string[], options: CommandOptions = {}): Promise<CommandResult> {
  const [program = '', ...args] = inNamespace(options.namespace, argv)
  return new Promise((resolve, reject) => {
    // Without free file descriptors the child has no streams, and fails a moment later.
    const child: ChildProcess = spawn(program, args, {
      env: { ...process.env, LC_ALL: 'C' },
      stdio: [options.input === undefined ? 'ignore' : 'pipe', 'pipe', 'pipe'],
      timeout: options.timeoutMs ?? DEFAULT_TIMEOUT_MS,
      killSignal: 'SIGKILL',
      ...(options.signal === undefined ? {} : { signal: options.signal }),
    })
    child.on('error', (cause) => reject(startFailure(program, argv, cause)))
    let stdout = ''
    let stderr = ''
    const select = options.onlyLines === undefined ? (text: string) => text : lineSelector(options.onlyLines)
    child.stdout?.setEncoding('utf8').on('data', (text: string) => {
      stdout += select(text)
      if (stdout.length > (options.maxOutput ?? Number.POSITIVE_INFINITY)) child.kill('SIGTERM')
    })
    child.stderr?.setEncoding('utf8').on('data', (text: string) => {
      stderr += text
    })
    child.stdin?.on('error', () => {}) // a program that does not read its input is not a failure
    child.on('close', (code, signal) => {
      if (signal === 'SIGKILL' && child.killed) reject(new TimeLimitError(argv, options.namespace))
      else if (code !== 0 && BUSYBOX_BANNER.test(stderr) && PROGRAMS.has(program))
        reject(new BusyBoxAppletError(program))
      else resolve({ exitCode: code ?? 128 + (signal === null ? 0 : constants.signals[signal]), stdout, stderr })
    })
    child.stdin?.end(options.input)
  })
}

/** Returns a function that takes the pieces of a text, and returns the complete lines that match. */
function lineSelector(pattern: RegExp): (piece: string) => string {
  let unfinished = ''
  return (piece) => {
    const lines = (unfinished + piece).split('\n')
    unfinished = lines.pop()!
    return lines.flatMap((line) => (pattern.test(line) ? `${line}\n` : [])).join('')
  }
}

/**
 * Runs a program that must succeed and returns its standard output.
 * @throws FlanneletteError `host-command` with the command and the program's first error line
 */
export async function run(argv: readonly string[], options: CommandOptions = {}): Promise<string> {
  const result = await attempt(argv, options)
  if (result.exitCode !== 0) throw commandFailure(argv, result, options.namespace)
  return result.stdout
}

/** Returns the error for a program with an exit code other than 0; `code` and `remedy` are derived from its output. */
export function commandFailure(argv: readonly string[], result: CommandResult, namespace?: string): FlanneletteError {
  const cause = firstLine(result.stderr) || `exit code ${result.exitCode}`
  // The message that `ip netns exec` prints about a missing program.
  const missing = /^exec of "([^"]+)" failed: No such file/.exec(cause)?.[1]
  if (missing !== undefined) return new MissingProgramError(missing)
  const notPermitted = /operation not permitted|permission denied/i.test(cause)
  return new FlanneletteError(
    notPermitted ? 'not-permitted' : 'host-command',
    failureInWords(argv, cause, namespace),
    notPermitted ? { remedy: 'Run flannelette as root, or with CAP_NET_ADMIN.' } : {},
  )
}

function failureInWords(argv: readonly string[], cause: string, namespace: string | undefined): string {
  const where = namespace === undefined ? '' : ` (in namespace ${namespace})`
  return `\`${shellCommand(...argv)}\` failed${where}: ${cause}`
}

/** A program was killed at its time limit. */
export class TimeLimitError extends FlanneletteError {
  constructor(argv: readonly string[], namespace: string | undefined) {
    super('host-command', failureInWords(argv, 'did not end within the time limit', namespace))
  }
}

function startFailure(program: string, argv: readonly string[], cause: Error): FlanneletteError {
  const { code } = cause as NodeJS.ErrnoException
  if (code === 'ENOENT') return new MissingProgramError(program)
  const remedy =
    code === 'EACCES'
      ? `Check that this user may execute the program ${program}, and may enter each directory in PATH.`
      : 'Check that this host is not out of memory, processes or file descriptors.'
  const message = `\`${shellCommand(...argv)}\` could not run: ${cause.message}`
  return new FlanneletteError('host-command', message, { remedy, cause })
}

/** A program is not in PATH. */
export class MissingProgramError extends FlanneletteError {
  readonly program: string

  constructor(program: string, predicate = 'is missing', remedy = installRemedy(program)) {
    super('host-command', `the program \`${program}\` ${predicate}`, remedy === null ? {} : { remedy })
    this.program = program
  }
}

/** Returns `null` for a program whose package is not known. */
export function installRemedy(program: string): Remedy | null {
  const debianPackage = PROGRAMS.get(program)?.debianPackage
  return debianPackage === undefined ? null : installStep(`Install ${program}.`, [debianPackage])
}

/** The program in PATH is BusyBox's reduced version, so the full one is missing. */
class BusyBoxAppletError extends MissingProgramError {
  constructor(program: string) {
    const remedy = `Install the package ${PROGRAMS.get(program)?.debianPackage}, and put its directory before BusyBox's in PATH.`
    super(program, "is BusyBox's, which lacks options that flannelette needs", remedy)
  }
}

/** Parses the JSON of iproute2 or nft, which copy most control characters of names and aliases without escaping them. */
export function parseToolJson<T>(text: string): T {
  // Most listings need no repair, and some are megabytes long.
  const plain = orNull((): T => JSON.parse(text))
  if (plain !== null) return plain
  const escaped = (character: string) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`
  // Line feeds stand between values only. Older versions also write \' for an apostrophe, which JSON does not have.
  return JSON.parse(
    text.replace(/\\.|[^\P{Cc}\n]/gu, (found) => (found === "\\'" ? "'" : found.length === 1 ? escaped(found) : found)),
  )
}

/** First line with a message, without the prefixes of the tools. */
export function firstLine(stderr: string): string {
  for (const line of stderr.split('\n')) {
    const text = line.replace(/^(RTNETLINK answers|Error): /, '').trim()
    if (text !== '' && !text.startsWith('Command failed')) return text
  }
  return ''
}

/** Reasons for which this process cannot read its host, by error code. */
export interface HostFailure {
  /** `files-exhausted`: the process cannot open more files. `not-permitted`: a program or a file may not be opened. */
  readonly failure: 'program-missing' | 'files-exhausted' | 'not-permitted' | 'other'
  /** The missing program, else `null`. */
  readonly program: string | null
  /** The reason as one clause. */
  readonly cause: string
}

const FAILURES: Readonly<Record<string, HostFailure['failure']>> = {
  EMFILE: 'files-exhausted',
  ENFILE: 'files-exhausted',
  EACCES: 'not-permitted',
  EPERM: 'not-permitted',
}

export function hostFailureOf(error: unknown): HostFailure {
  const cause = error instanceof Error ? error.message : String(error)
  if (error instanceof MissingProgramError) return { failure: 'program-missing', program: error.program, cause }
  // The error of a program that could not be started is the cause of the error that contains the command.
  const codes = [error, (error as Error).cause].map((one) => (one as NodeJS.ErrnoException | undefined)?.code ?? '')
  const failure = codes.map((code) => FAILURES[code]).find((one) => one !== undefined)
  return { failure: failure ?? 'other', program: null, cause }
}
