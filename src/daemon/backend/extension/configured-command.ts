// Runs a command of the network config. Without a shell, as in flannel: the text is split at white space, and `$NAME` and
// `${NAME}` in each word are replaced by the variable's value, which is never split, so that no value can become a word, an
// option or a command. With a shell the text is passed to it unchanged, and values reach it by the environment only.
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { constants } from 'node:os'
import { setTimeout as pause } from 'node:timers/promises'
import { killGroup } from '../../../host/process.ts'

export interface ConfiguredCommand {
  readonly text: string
  /** `/bin/sh -c` reads it. */
  readonly shell: boolean
}

export interface CommandRun {
  /** Added to `environment`. */
  readonly variables: Readonly<Record<string, string>>
  /** Environment of the process, without secrets. */
  readonly environment: Readonly<Record<string, string | undefined>>
  readonly input: string
  /** Milliseconds until the command is killed, with all processes that it has started. */
  readonly limitMs: number
}

export interface ExtensionResult {
  /** Standard output and error, interleaved and trimmed, at most 64 KiB. */
  readonly output: string
  /** `null` for exit code 0, else the failure as a phrase. */
  readonly failure: string | null
  /** The output was longer. */
  readonly isTruncated?: true
}

const LARGEST_OUTPUT = 65_536
const running = new Set<ChildProcess>()
/** Milliseconds for which output is read after the command has ended: processes that it started may keep its pipes open. */
const DRAIN_MS = 200

export function wordsOfCommand(text: string, variables: Readonly<Record<string, string | undefined>>): string[] {
  return text
    .split(/\s+/)
    .filter((word) => word !== '')
    .map((word) => expand(word, variables))
}

/** Replaces `$NAME` and `${NAME}`; an unset variable is empty, a `$` before anything else stays. */
function expand(word: string, variables: Readonly<Record<string, string | undefined>>): string {
  return word.replace(/\$(?:\{(\w+)\}|(\w+))/g, (_, braced?: string, bare?: string) => {
    return variables[braced ?? bare ?? ''] ?? ''
  })
}

/** Commands end with this process, which would kill them at their time limit. */
export function killRunningCommands(): void {
  for (const child of running) killGroup(child)
}

/** Never rejects: every failure is in the outcome. */
export async function runConfigured({ text, shell }: ConfiguredCommand, run: CommandRun): Promise<ExtensionResult> {
  const environment = { ...run.environment, ...run.variables }
  const [program = '', ...words] = shell ? ['/bin/sh', '-c', text] : wordsOfCommand(text, environment)
  let child: ChildProcess
  try {
    // In a separate process group, so that the processes that it has started can be killed with it.
    // Without free file descriptors the child has no streams, and fails a moment later.
    child = spawn(program, words, { env: environment, detached: true })
  } catch (error) {
    // The text has a NUL character, or is longer than the kernel accepts.
    return { output: '', failure: startFailure(program, error as Error) }
  }
  if (!process.listeners('exit').includes(killRunningCommands)) process.once('exit', killRunningCommands)
  running.add(child)
  const output = collect(child)
  child.stdin?.on('error', () => {}) // a command need not read its input
  child.stdin?.end(run.input)
  const failure = await waitForEnd(child, run.limitMs).catch((error) => startFailure(program, error))
  running.delete(child)
  child.stdout?.destroy()
  child.stderr?.destroy()
  return { ...output(), failure }
}

/** Resolves with the failure, `null` for exit code 0. Rejects when the program could not be started. */
async function waitForEnd(child: ChildProcess, limitMs: number): Promise<string | null> {
  let isLate = false
  const deadline = setTimeout(() => {
    isLate = true
    killGroup(child)
  }, limitMs)
  const closed = new Promise((resolve) => child.once('close', resolve))
  const [code, signal] = await once(child, 'exit').finally(() => clearTimeout(deadline))
  await Promise.race([closed, pause(DRAIN_MS)])
  return isLate ? `did not exit within ${limitMs / 1000} s, killed` : endFailure(code, signal)
}

function collect(child: ChildProcess): () => Omit<ExtensionResult, 'failure'> {
  let text = ''
  let isTruncated = false
  for (const stream of [child.stdout, child.stderr]) {
    stream?.setEncoding('utf8').on('data', (more: string) => {
      isTruncated ||= text.length + more.length > LARGEST_OUTPUT
      if (text.length < LARGEST_OUTPUT) text = (text + more).slice(0, LARGEST_OUTPUT)
    })
  }
  return () => ({ output: text.trim(), ...(isTruncated ? { isTruncated } : {}) })
}

function startFailure(program: string, error: Error): string {
  const { code } = error as NodeJS.ErrnoException
  if (code === 'ENOENT') return `the program ${program} is missing`
  if (code === 'EACCES') return `${program} may not be run`
  return `${program.slice(0, 200)} could not be started: ${error.message.slice(0, 200)}`
}

function endFailure(code: number | null, signal: NodeJS.Signals | null): string | null {
  if (code === 0) return null
  return signal === null ? `exit code ${code}` : `killed by ${signal} (${constants.signals[signal]})`
}
