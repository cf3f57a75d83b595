// Follows the containers of this host: reads them after each burst of the engine's events.

import { systemClock } from '../base/clock.ts'
import { inOneLine, usageError } from '../base/errors.ts'
import type { Log } from '../base/log.ts'
import { type CheckResult, Reconciler, SAFETY_CHECK_MS, type Watch } from '../base/reconciler.ts'
import { sh, step, steps } from '../base/remedy.ts'
import { DEFAULT_STATE_DIRECTORY } from '../config/flag-table.ts'
import { type ContainerEngine, DOCKER, DormantEngineError, PODMAN, recordedEngine } from '../host/container-engine.ts'
import { ContainerReader } from './container-reader.ts'
import type { Container } from './containers.ts'
import { type ContainerEvent, watchEvents } from './engine-events.ts'
import { watchFiles } from './file-watch.ts'

const CHECKS = { restMs: 200, retryMs: 500, intervalMs: 10_000, idleMs: SAFETY_CHECK_MS }
/** The events of Podman pass through the journal, which may discard them. So its containers are also read this often. */
const PODMAN_CHECK_MS = 20_000
/** dockerd creates these when it starts. */
const DOCKER_FILES = ['/run/docker.pid', '/run/docker.sock']
/** Pause before the events are asked for again. Where Podman keeps no events, this is how often the containers are read. */
const REOPEN_MS = 5000

/** The commands that create the network record it in the usual directory, unless they are given the daemon's. */
const recordDirectories = (stateDirectory: string): string[] => [DEFAULT_STATE_DIRECTORY, stateDirectory]

export function findEngine(stateDirectory: string): ContainerEngine | null {
  return (
    recordDirectories(stateDirectory)
      .map(recordedEngine)
      .find((found) => found !== null) ?? null
  )
}

/** Both are times of `Clock.bootMs`. */
export interface ReadingTimes {
  readonly beganAtMs: number
  /** Until when the previous reading is known to have held: the first event since it began, or else its beginning. 0 without one. */
  readonly unchangedUntilMs: number
}

export interface EngineListener {
  /** Is called when an engine has appeared or restarted, perhaps with another version. */
  readonly onEngine: (engine: ContainerEngine) => Promise<void>
  /** Is called before the containers are read, which may take seconds. `null` stands for the end of the events. */
  readonly onEvent: (event: ContainerEvent | null) => void
  /** The outsiders are the containers that have nothing to do with our network. */
  readonly onContainers: (
    containers: readonly Container[],
    times: ReadingTimes,
    outsiders: readonly Container[],
  ) => Promise<void>
}

export class EngineWatch {
  readonly #stateDirectory: string
  readonly #listener: EngineListener
  readonly #log: Log
  readonly #checks: Reconciler
  #events: { readonly engine: ContainerEngine; readonly watch: Watch } | null = null
  #reader: { readonly engine: ContainerEngine; readonly reader: ContainerReader } | null = null
  #problem = ''
  /** The last reading that has succeeded, and the one under way. */
  #readings: { readonly beganAtMs: number; firstEventAtMs?: number }[] = [{ beganAtMs: 0, firstEventAtMs: 0 }]

  constructor(stateDirectory: string, listener: EngineListener, log: Log) {
    this.#stateDirectory = stateDirectory
    this.#listener = listener
    this.#log = log
    const records = recordDirectories(stateDirectory).flatMap((directory) =>
      [DOCKER, PODMAN].map((engine) => engine.recordFile(directory)),
    )
    const watch = (kick: () => void) => watchFiles([...DOCKER_FILES, ...records], kick, log)
    this.#checks = new Reconciler({ ...CHECKS, clock: systemClock(), check: () => this.#check(), watch })
    this.#checks.kick()
  }

  /** Causes a reading soon. */
  read(): void {
    this.#checks.kick()
  }

  /** Does not wait for a call of the engine, which may hang. */
  stop(): void {
    void this.#checks.stop()
    this.#events?.watch.stop()
  }

  async #check(): Promise<CheckResult> {
    try {
      const engine = findEngine(this.#stateDirectory)
      if (engine === null) {
        throw usageError(
          'neither Podman nor Docker has the network flannelette',
          steps(
            step('For Podman, create the network.', sh`flannelette podman-network`),
            step('Or create it for Docker.', sh`flannelette docker-network`),
          ),
        )
      }
      if (this.#events?.engine !== engine) {
        await this.#openEvents(engine)
        await this.#listener.onEngine(engine)
      }
      await this.#readContainers(engine)
      this.#problem = ''
      return engine === PODMAN ? { retryInMs: PODMAN_CHECK_MS } : 'in-sync'
    } catch (error) {
      const problem = inOneLine(error)
      if (problem !== this.#problem) this.#log.warn('names-waiting', `waiting for the container engine: ${problem}`)
      this.#problem = problem
      if (!(error instanceof DormantEngineError)) return 'retry'
      // A Docker that stops waits for its clients.
      this.#events?.watch.stop()
      return error.isStarting ? { retryInMs: CHECKS.retryMs } : 'retry'
    }
  }

  async #readContainers(engine: ContainerEngine): Promise<void> {
    const [previous, current] = [this.#readings[0]!, { beganAtMs: systemClock().bootMs() }]
    this.#readings = [previous, current]
    if (this.#reader?.engine !== engine) this.#reader = { engine, reader: new ContainerReader(engine) }
    const { containers, outsiders } = await this.#reader.reader.read()
    this.#readings = [current]
    const unchangedUntilMs = previous.firstEventAtMs ?? previous.beganAtMs
    await this.#listener.onContainers(containers, { beganAtMs: current.beganAtMs, unchangedUntilMs }, outsiders)
  }

  #noteEvent(event: ContainerEvent): void {
    for (const reading of this.#readings) reading.firstEventAtMs ??= systemClock().bootMs()
    this.#reader?.reader.noteChange(event.id)
    this.#listener.onEvent(event)
    this.#checks.kick()
  }

  async #openEvents(engine: ContainerEngine): Promise<void> {
    this.#events?.watch.stop()
    const onEnd = (): void => {
      if (this.#events?.watch === watch) this.#events = null
      this.#listener.onEvent(null)
      // While the engine fails, the back-off of the checks applies.
      setTimeout(() => this.#problem === '' && this.#checks.kick(), REOPEN_MS).unref()
    }
    const watch = await watchEvents(engine, (event) => this.#noteEvent(event), onEnd)
    this.#events = { engine, watch }
  }
}
