// A host of the test cluster: new network, mount, PID, UTS and IPC namespaces. The end of its process 1 is a power cut:
// the kernel kills all its processes and drops its mounts. It also ends with the process that started it.
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { closeSync, openSync, readFileSync } from 'node:fs'
import { attempt, type CommandResult, endingWithParent } from '../../../src/host/command.ts'
import { PATIENCE_MS, until } from './until.ts'

const NAMESPACES = ['--net', '--mount', '--pid', '--uts', '--ipc']

export class Host {
  /** The machine's id of process 1. */
  readonly pid: number
  readonly #ended: Promise<unknown>
  readonly #environment: readonly string[]

  private constructor(pid: number, ended: Promise<unknown>, environment: readonly string[]) {
    this.pid = pid
    this.#ended = ended
    this.#environment = environment
  }

  /** The programs of the host get no variable but those of `environment`, so no proxy setting of the machine. */
  static async boot(init: readonly string[], environment: readonly string[], log: string): Promise<Host> {
    const unshare = ['unshare', ...NAMESPACES, '--fork', '--kill-child', '--mount-proc'] as const
    const child = spawnLogged(endingWithParent([...unshare, 'env', '-i', ...environment, ...init]), log)
    const ended = once(child, 'exit')
    const children = () => readFileSync(`/proc/${child.pid}/task/${child.pid}/children`, 'utf8').trim()
    const pid = await Promise.race([
      until('process 1 of a host', () => child.exitCode !== null || children(), 20),
      ended,
    ])
    if (typeof pid !== 'string') throw new Error(`a host ended at its start: ${readFileSync(log, 'utf8')}`)
    return new Host(Number(pid), ended, environment)
  }

  /** Runs a program to its end. Process ids in its arguments and output are those of the host. */
  attempt(argv: readonly string[], input?: string): Promise<CommandResult> {
    return attempt(this.#inside(argv), { input, timeoutMs: PATIENCE_MS })
  }

  /** Starts a program that ends with the host. */
  start(argv: readonly string[], log: string): void {
    // Process 1 must become its parent: nsenter stops with a stopped child, and the host could then not end.
    spawnLogged(this.#inside(['setsid', '--fork', ...argv]), log)
  }

  async powerOff(): Promise<void> {
    // Once unshare has ended, the id may belong to another process.
    const hasEnded = await Promise.race([this.#ended, false])
    if (hasEnded === false) process.kill(this.pid, 'SIGKILL')
    await this.#ended
  }

  #inside(argv: readonly string[]): string[] {
    const enter = ['nsenter', `--target=${this.pid}`, ...NAMESPACES]
    return [...enter, 'env', '-i', ...this.#environment, ...argv]
  }
}

function spawnLogged([program, ...words]: readonly string[], log: string): ChildProcess {
  const output = openSync(log, 'a')
  const child = spawn(program!, words, { stdio: ['ignore', output, output] })
  closeSync(output)
  return child
}
