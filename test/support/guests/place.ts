// Runs programs in the same way in a guest and in a network namespace of the machine.
import { type ChildProcessByStdio, spawn } from 'node:child_process'
import { once } from 'node:events'
import type { Readable } from 'node:stream'
import { type CommandResult, inNamespace } from '../../../src/host/command.ts'
import { GUEST_LIMIT_MS } from './machine-process.ts'

/** Exit code of a program that was killed, or whose exit code is unknown. */
export const UNKNOWN_EXIT_CODE = 255

export interface RunningProgram {
  /** Its output; `exitCode` is `null` while it runs. */
  readonly output: { stdout: string; stderr: string; exitCode: number | null }
  /** Rejects with the text of the console if the program's guest panics. */
  readonly ended: Promise<CommandResult>
  kill(): void
}

/** Where programs run. */
export interface Place {
  start(argv: readonly string[]): RunningProgram
}

/** Runs a program to its end. @throws Error when it does not end in time */
export async function runIn(place: Place, argv: readonly string[]): Promise<CommandResult> {
  const program = place.start(argv)
  const limit = AbortSignal.timeout(GUEST_LIMIT_MS)
  limit.addEventListener('abort', () => program.kill())
  const result = await program.ended
  if (limit.aborted) throw new Error(`did not end within the time limit: ${argv.join(' ')}`)
  return result
}

/** Runs a program that must succeed, and returns its standard output. */
export async function mustRunIn(place: Place, argv: readonly string[]): Promise<string> {
  const { exitCode, stdout, stderr } = await runIn(place, argv)
  if (exitCode !== 0) throw new Error(`${argv.join(' ')}: exit ${exitCode}: ${stderr}`)
  return stdout
}

export function startInNamespace(namespace: string, argv: readonly string[]): RunningProgram {
  const child = spawnInNamespace(namespace, argv)
  const output: RunningProgram['output'] = { stdout: '', stderr: '', exitCode: null }
  for (const name of ['stdout', 'stderr'] as const) {
    child[name].setEncoding('utf8').on('data', (text: string) => {
      output[name] += text
    })
  }
  const ended = once(child, 'close').then(() => {
    output.exitCode = child.exitCode ?? UNKNOWN_EXIT_CODE
    return { ...output, exitCode: output.exitCode }
  })
  return { output, ended, kill: () => void child.kill('SIGKILL') }
}

export function spawnInNamespace(
  namespace: string,
  argv: readonly string[],
): ChildProcessByStdio<null, Readable, Readable> {
  const [program = '', ...args] = inNamespace(namespace, argv)
  return spawn(program, args, { stdio: ['ignore', 'pipe', 'pipe'] })
}
