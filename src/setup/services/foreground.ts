// Runs the services of a host without systemd, as children of `init` or `join`. A file in /run names the process of each,
// by which `leave` in another terminal ends it.
import { type ChildProcess, spawn } from 'node:child_process'
import { addAbortListener } from 'node:events'
import { existsSync } from 'node:fs'
import { createInterface } from 'node:readline'
import { writeFileAtomically } from '../../base/atomic-file.ts'
import type { Clock } from '../../base/clock.ts'
import { parseJsonObject } from '../../base/json-object.ts'
import { readOwnFileIfPresent, removeOwnFile } from '../../base/own-file.ts'
import { withoutFlagVariables } from '../../config/flag-values.ts'
import { endingWithParent } from '../../host/command.ts'
import { endProcesses, identify, isAlive, type ProcessIdentity } from '../../host/process.ts'
import { MAX_LOG_LINES, NODE_SERVICE, type Service, type ServiceManager, STORE_SERVICE } from './service.ts'

/** As `TimeoutStopSec` of the unit. */
const STOP_LIMIT_MS = 10_000
/** As `RestartSec` of the units. */
const RESTART_MS = 1000

const LABELS: Readonly<Record<string, string>> = { [NODE_SERVICE]: 'the daemon', [STORE_SERVICE]: 'etcd' }

const processFile = (name: string): string => `/run/${name}.foreground`

interface Child {
  readonly service: Service
  /** Resolves when the process has ended and its output is read. */
  readonly ended: Promise<void>
  readonly lines: string[]
  hasEnded: boolean
  hasFailed: boolean
}

/** Work of this process that runs until its signal. */
type Task = (signal: AbortSignal) => Promise<void>

interface RunningTask {
  readonly controller: AbortController
  readonly ended: Promise<void>
}

export class Foreground implements ServiceManager {
  readonly #clock: Clock
  /** In the order of their starts. */
  readonly #children = new Map<string, Child>()
  /** Children whose end stops nothing. */
  readonly #auxiliaries = new Map<string, Child>()
  /** By the names of the children that they accompany. */
  readonly #tasks = new Map<string, RunningTask>()
  /** Settles when the last restart has ended. */
  #restarted: Promise<void> = Promise.resolve()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** False if another process runs the services. */
  get hasChildren(): boolean {
    return this.#children.size > 0
  }

  isChild(name: string): boolean {
    return this.#children.has(name)
  }

  label(name: string): string {
    return LABELS[name] ?? name
  }

  async isEnabled(): Promise<boolean> {
    return false
  }

  async isRunning(name: string): Promise<boolean> {
    return processOf(name) !== null
  }

  async start(service: Service): Promise<void> {
    const { name, argv, variables, user } = service
    const [program = '', ...rest] = argv
    const [file, ...args] = endingWithParent([program, ...rest])
    // A unit sees no variable of this shell either, such as the token, or one of etcd that contradicts its config.
    const inherited = Object.entries(withoutFlagVariables(process.env)).filter(([key]) => !/^(ETCD|NOTIFY)_/.test(key))
    const spawned = spawn(file, args, {
      env: { ...Object.fromEntries(inherited), ...variables },
      cwd: '/',
      // Ctrl-C reaches only this process, which stops the daemon before its store.
      detached: true,
      stdio: ['ignore', 'ignore', name === STORE_SERVICE ? 'pipe' : 'inherit'],
      ...(user === null ? {} : { uid: user.uid, gid: user.gid }),
    })
    const child = follow(service, spawned)
    if (service.isAuxiliary) this.#keepRunning(child)
    else this.#children.set(name, child)
    const identity = spawned.pid === undefined ? null : identify(spawned.pid)
    if (identity === null) return
    writeFileAtomically(processFile(name), `${JSON.stringify(identity)}\n`, { mode: 0o644, durable: false })
  }

  /** A stop by another command removes the file of the process. */
  #keepRunning(child: Child): void {
    const { name } = child.service
    this.#auxiliaries.set(name, child)
    const isDue = () => child.hasFailed && this.#auxiliaries.get(name) === child && existsSync(processFile(name))
    const restart = (): void => {
      if (isDue()) void this.start(child.service)
    }
    void child.ended.then(() => {
      if (isDue()) this.#clock.after(RESTART_MS, restart)
    })
  }

  async stop(name: string): Promise<void> {
    this.#auxiliaries.delete(name)
    await this.#endTask(name)
    await endService(name)
  }

  async #endTask(name: string): Promise<void> {
    const task = this.#tasks.get(name)
    this.#tasks.delete(name)
    task?.controller.abort()
    await task?.ended
  }

  /** A child that has ended stays so: another command has stopped it. */
  restart(name: string): Promise<void> {
    const restartChild = async (): Promise<void> => {
      const child = this.#children.get(name)
      if (child === undefined || child.hasEnded) return
      await endService(name)
      await child.ended
      await this.start(child.service)
    }
    this.#restarted = this.#restarted.then(restartChild)
    return this.#restarted
  }

  /** Runs a task for as long as the service is a child of this process. */
  accompany(name: string, task: Task): void {
    if (!this.#children.has(name) || this.#tasks.has(name)) return
    const controller = new AbortController()
    this.#tasks.set(name, { controller, ended: task(controller.signal) })
  }

  async hasFailed(name: string): Promise<boolean> {
    return (this.#children.get(name) ?? this.#auxiliaries.get(name))?.hasFailed === true
  }

  async lastLines(name: string): Promise<string[]> {
    return this.#children.get(name)?.lines ?? []
  }

  /**
   * Waits for `signal`, for a failure, or until another process has stopped all children; then stops the others.
   * Resolves with the name of the service that has failed, else `null`.
   */
  async runToEnd(signal: AbortSignal): Promise<string | null> {
    const aborted = new Promise<void>((resolve) => addAbortListener(signal, () => resolve()))
    let failed: Child | undefined
    for (;;) {
      await this.#restarted
      const children = [...this.#children.values()]
      const running = children.filter(({ hasEnded }) => !hasEnded)
      failed = children.find(({ hasFailed }) => hasFailed)
      if (signal.aborted || failed !== undefined || running.length === 0) break
      for (const [name, { controller }] of this.#tasks) {
        if (this.#children.get(name)?.hasEnded) controller.abort()
      }
      await Promise.race([aborted, ...running.map(({ ended }) => ended)])
    }
    for (const name of [...this.#tasks.keys()]) await this.#endTask(name)
    // The daemon ends before its store. A service whose child has ended may run under another command now.
    for (const name of [...this.#auxiliaries.keys(), NODE_SERVICE, STORE_SERVICE]) {
      const child = this.#children.get(name) ?? this.#auxiliaries.get(name)
      const isOfAnotherCommand = child?.hasEnded && processOf(name) !== null
      if (child !== undefined && !isOfAnotherCommand) await this.stop(name)
    }
    this.#auxiliaries.clear()
    return failed?.service.name ?? null
  }
}

async function endService(name: string): Promise<void> {
  const identity = processOf(name)
  if (identity !== null) await endProcesses([identity], STOP_LIMIT_MS)
  // Another command may have started the service meanwhile.
  if (processOf(name) === null) removeOwnFile(processFile(name))
}

function follow(service: Service, spawned: ChildProcess): Child {
  const lines: string[] = []
  const keep = (line: string) => {
    lines.push(line)
    if (lines.length > MAX_LOG_LINES) lines.shift()
  }
  if (spawned.stderr !== null) createInterface({ input: spawned.stderr }).on('line', keep)
  const ended = new Promise<void>((resolve) => {
    spawned.on('error', ({ message }) => keep(message))
    spawned.on('close', (code, signal) => {
      // etcd answers SIGTERM by a clean stop, and then ends by that signal.
      child.hasFailed = code !== 0 && signal !== 'SIGTERM'
      child.hasEnded = true
      resolve()
    })
  })
  const child: Child = { service, ended, lines, hasEnded: false, hasFailed: false }
  return child
}

/** Returns `null` unless the process runs. */
function processOf(name: string): ProcessIdentity | null {
  const text = readOwnFileIfPresent(processFile(name))
  const { pid, startTicks } = (text === null ? null : parseJsonObject(text)) ?? {}
  if (typeof pid !== 'number' || typeof startTicks !== 'number') return null
  return isAlive({ pid, startTicks }) ? { pid, startTicks } : null
}
