// Runs a plan. The contestants of a setting are measured in turn, so that a slow minute of the machine affects all.
import { loadavg } from 'node:os'
import { setTimeout as pause } from 'node:timers/promises'
import { FlanneletteError, inOneLine } from '../../base/errors.ts'
import { formatSpan } from '../../base/text.ts'
import type { OpenContestant } from './contestants.ts'
import { describeMachine, watchCpu } from './machine.ts'
import { MEASURE_NAMES, MEASURES, type MeasureName } from './measures.ts'
import type { BenchPlan, PlannedEntry } from './plan.ts'
import { busyWarning } from './report.ts'
import {
  type BenchEntry,
  type BenchMachine,
  type BenchResult,
  type MeasureSeries,
  type RoundFigures,
  summarizeRounds,
} from './result.ts'

export interface BenchOptions extends Pick<BenchResult, 'rounds' | 'seconds' | 'command' | 'congestion'> {
  /** Ends the run; the labs are removed. */
  readonly signal: AbortSignal
  /** Receives the current step with the time left. */
  progress(line: string): void
  warn(line: string): void
}

interface Running extends PlannedEntry {
  readonly path: OpenContestant
  readonly series: Record<string, MeasureSeries>
  /** Present once the path is closed. */
  features?: string[]
}

const IDLE_CHECK_MS = 500
const WARM_UP_SECONDS = 1
/** About what a round takes in addition, to start and end its programs. */
const OVERHEAD_SECONDS = 0.2

/**
 * Measures a plan. A contestant or a measure that fails is listed in `failures`, and the run continues.
 * @throws FlanneletteError `not-permitted` until a contestant has started, `host-command` without iperf3; the reason of
 *   the signal
 */
export function runBench(plan: BenchPlan, options: BenchOptions): Promise<BenchResult> {
  return new Run(options).all(plan)
}

class Run {
  readonly #options: BenchOptions
  readonly #failures: string[] = []
  #otherMachine: BenchMachine | undefined
  #secondsLeft = 0
  #hasStarted = false

  constructor(options: BenchOptions) {
    this.#options = options
  }

  async all(plan: BenchPlan): Promise<BenchResult> {
    const { command, rounds, seconds, congestion, warn } = this.#options
    const at = new Date().toISOString()
    const machine = await describeMachine()
    const readCpu = watchCpu()
    await pause(IDLE_CHECK_MS)
    const busyPercent = Math.round(readCpu().busyPercent)
    for (const line of busyWarning(busyPercent)) warn(line)
    const entries: BenchEntry[] = []
    for (const [index, [setting, planned]] of [...plan].entries()) {
      const left = [...plan.values()]
        .slice(index)
        .flat()
        .flatMap(({ measures }) => measures)
      this.#secondsLeft = left.reduce(
        (sum, name) => sum + expected(name, WARM_UP_SECONDS) + rounds * expected(name, seconds),
        0,
      )
      entries.push(...(await this.#setting(setting, planned)))
    }
    const machines = this.#otherMachine === undefined ? [machine] : [machine, this.#otherMachine]
    const failures = this.#failures
    return { version: 1, at, command, machines, busyPercent, rounds, seconds, congestion, entries, failures }
  }

  async #setting(setting: string, planned: readonly PlannedEntry[]): Promise<BenchEntry[]> {
    const running: Running[] = []
    const finish = (entry: Running) =>
      closeOnce(entry).catch((error) => this.#fail(`${setting}, end of ${entry.contestant}`, error))
    try {
      for (const entry of planned) {
        const path = await this.#step(`${setting}, start of ${entry.contestant}`, () =>
          entry.open(this.#options.signal),
        )
        if (path !== null) running.push({ ...entry, path, series: {} })
        this.#hasStarted ||= path !== null
        this.#otherMachine ??= path?.machine
      }
      for (const [index, name] of MEASURE_NAMES.entries()) {
        const entries = running.filter(({ measures }) => measures.includes(name))
        await this.#inTurn(setting, name, entries)
        // Idle daemons take CPU time from the other measures.
        const later = MEASURE_NAMES.slice(index + 1)
        await Promise.all(entries.filter(({ measures }) => !measures.some((one) => later.includes(one))).map(finish))
      }
      return running.map(({ contestant, path: { about, links }, features = [], series }) => ({
        setting,
        contestant,
        about,
        links,
        features,
        measures: series,
      }))
    } finally {
      await Promise.all(running.map(finish))
    }
  }

  /** Round 0 is the warm-up. Each round starts with another contestant. One that fails has no figures at all. */
  async #inTurn(setting: string, name: MeasureName, running: readonly Running[]): Promise<void> {
    const samples = new Map(running.map((entry) => [entry, [] as RoundFigures[]]))
    for (let round = 0; round <= this.#options.rounds; round++) {
      const seconds = round === 0 ? WARM_UP_SECONDS : this.#options.seconds
      for (const entry of running.map((_, turn) => running[(round + turn) % running.length]!)) {
        if (samples.has(entry)) {
          const label = `${setting}, ${name} of ${entry.contestant}, ${round === 0 ? 'warm-up' : `round ${round}`}`
          const readCpu = watchCpu()
          const figures = await this.#step(label, () => MEASURES[name].round(entry.path, seconds))
          if (figures === null) samples.delete(entry)
          samples.get(entry)?.push({ ...figures, stealPercent: readCpu().stealPercent, loadAverage: loadavg()[0]! })
        }
        this.#secondsLeft -= expected(name, seconds)
      }
    }
    for (const [entry, [, ...counted]] of samples) entry.series[name] = summarizeRounds(counted)
  }

  /** Returns `null` after a failure that leaves the other steps possible. */
  async #step<T>(label: string, action: () => Promise<T>): Promise<T | null> {
    const { signal, progress } = this.#options
    signal.throwIfAborted()
    progress(`${formatSpan(this.#secondsLeft * 1000)} left: ${label}`)
    try {
      return await action()
    } catch (error) {
      signal.throwIfAborted()
      if (!this.#hasStarted && error instanceof FlanneletteError && error.code === 'not-permitted') throw error
      this.#fail(label, error)
      return null
    }
  }

  #fail(label: string, error: unknown): void {
    const line = `${label}: ${inOneLine(error)}`
    this.#failures.push(line)
    this.#options.warn(line)
  }
}

function expected(name: MeasureName, seconds: number): number {
  return (MEASURES[name].length ?? 1) * (seconds + OVERHEAD_SECONDS)
}

/** Records the features in use and closes the path, once. */
async function closeOnce(entry: Running): Promise<void> {
  if (entry.features !== undefined) return
  entry.features = await entry.path.features().catch(() => []) // a daemon that has ended is in the failures
  await entry.path.close()
}
