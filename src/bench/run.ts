// Runs a plan. The contestants of a setting are measured in turn, so that a slow minute of the machine affects all.
import { loadavg } from 'node:os'
import { FlanneletteError, inOneLine } from '../base/errors.ts'
import { formatSpan } from '../base/text.ts'
import type { OpenContestant } from './contestants.ts'
import { describeMachine, sampleBusyPercent, watchCpu } from './machine.ts'
import { MEASURE_NAMES, MEASURES, type MeasureName } from './measures.ts'
import type { BenchPlan, PlannedEntry } from './plan.ts'
import { busyWarning } from './report.ts'
import { type BenchEntry, type BenchMachine, type BenchResult, type RoundFigures, summarizeRounds } from './result.ts'
import { endOfShareMs, expectedSecondsOf, type PlannedRound, type RoundSchedule, roundsOf } from './schedule.ts'

export interface BenchOptions extends RoundSchedule, Pick<BenchResult, 'command' | 'congestion'> {
  /** Ends the run with a partial result; the labs are removed. */
  readonly signal: AbortSignal
  /** How many contestants may be up at once, at least 2. Default: all. */
  readonly maxOpen?: number | undefined
  /** Resolves with the percent of the other machine's cores that are in use. */
  sampleServer?(): Promise<number>
  /** Receives the current step with the time left. */
  progress(line: string): void
  warn(line: string): void
  /** Called when a measure ends, with the entries that took part, and with all that is measured so far. */
  onMeasured?(name: MeasureName, entries: readonly BenchEntry[], result: BenchResult): void
}

interface Running extends PlannedEntry {
  readonly setting: string
  readonly path: OpenContestant
  readonly samples: Map<MeasureName, RoundFigures[]>
  /** Present once the path is closed. */
  features?: string[]
}

type StartFacts = Pick<BenchResult, 'at' | 'busyPercent'> & { readonly machine: BenchMachine }

/** About what a contestant takes to start. */
const START_SECONDS = 2

/**
 * Measures a plan. A contestant or a measure that fails is listed in `failures`, and the run continues.
 * @throws FlanneletteError `not-permitted` until a contestant has started, `host-command` without iperf3
 */
export async function runBench(plan: BenchPlan, options: BenchOptions): Promise<BenchResult> {
  const at = new Date().toISOString()
  const machine = await describeMachine()
  const busyPercent = Math.max(...(await Promise.all([sampleBusyPercent(), options.sampleServer?.() ?? 0])))
  for (const line of busyWarning(busyPercent)) options.warn(line)
  return new Run(plan, options, { at, machine, busyPercent }).all()
}

class Run {
  readonly #plan: BenchPlan
  readonly #options: BenchOptions
  readonly #start: StartFacts
  readonly #timeLeft: TimeLeft
  readonly #started: Running[] = []
  readonly #failures: string[] = []

  constructor(plan: BenchPlan, options: BenchOptions, start: StartFacts) {
    this.#plan = plan
    this.#options = options
    this.#start = start
    const seconds = [...plan.values()]
      .flat()
      .map(({ measures }) => START_SECONDS + expectedSecondsOf(options, measures))
    this.#timeLeft = new TimeLeft(seconds.reduce((sum, planned) => sum + planned, 0))
  }

  async all(): Promise<BenchResult> {
    const { signal } = this.#options
    try {
      for (const [setting, planned] of this.#plan) await this.#setting(setting, planned)
    } catch (error) {
      if (!signal.aborted) throw error
      this.#failures.push(`the rest of the run: ${inOneLine(signal.reason)}`)
    }
    return this.#result(this.#failures.length > 0)
  }

  #result(partial: boolean): BenchResult {
    const { command, rounds, seconds, congestion, set } = this.#options
    const { at, machine, busyPercent } = this.#start
    const otherMachine = this.#started[0]?.path.machine
    const machines = otherMachine === undefined ? [machine] : [machine, otherMachine]
    const outcome = { partial, entries: this.#started.map(entryOf), failures: [...this.#failures] }
    return { version: 1, at, command, machines, busyPercent, rounds, seconds, congestion, set, ...outcome }
  }

  /** Contestants that cannot all be up at once run in groups. The baseline stays, and takes turns with each group. */
  async #setting(setting: string, planned: readonly PlannedEntry[]): Promise<void> {
    const { maxOpen = Infinity } = this.#options
    const waiting = [...planned]
    let group: Running[] = []
    try {
      while (waiting.length > 0) {
        const kept = group.length
        while (waiting.length > 0 && group.length < maxOpen)
          group.push(...(await this.#open(setting, waiting.shift()!)))
        const wanted = group.slice(kept).flatMap(({ measures }) => measures)
        const names = MEASURE_NAMES.filter((name) => wanted.includes(name))
        this.#timeLeft.replan(kept * expectedSecondsOf(this.#options, names))
        await this.#group(group, names, waiting.length > 0)
        group = group.slice(0, 1)
      }
    } finally {
      await this.#close(group)
    }
  }

  /** Resolves with no entry if the contestant does not start. */
  async #open(setting: string, planned: PlannedEntry): Promise<Running[]> {
    const label = `${setting}, start of ${planned.contestant}`
    const path = await this.#step(label, START_SECONDS, () => planned.open(this.#options.signal))
    if (path === null) {
      this.#timeLeft.replan(-expectedSecondsOf(this.#options, planned.measures))
      return []
    }
    this.#started.push({ ...planned, setting, path, samples: new Map() })
    return this.#started.slice(-1)
  }

  async #group(group: readonly Running[], names: readonly MeasureName[], keepsBaseline: boolean): Promise<void> {
    for (const [index, name] of names.entries()) {
      const entries = group.filter(({ measures }) => measures.includes(name))
      try {
        await this.#inTurn(name, entries, endOfShareMs(this.#options, names.slice(index)))
      } finally {
        const isMeasured = entries.some(({ samples }) => samples.has(name))
        if (isMeasured) this.#options.onMeasured?.(name, entries.map(entryOf), this.#result(true))
      }
      // Idle daemons take CPU time from the other measures.
      const isDone = ({ measures }: Running) => !names.slice(index + 1).some((later) => measures.includes(later))
      await this.#close(group.slice(keepsBaseline ? 1 : 0).filter(isDone))
    }
  }

  /** Each round starts with another contestant, and counts once it is whole. A contestant that fails loses these rounds. */
  async #inTurn(name: MeasureName, entries: readonly Running[], endMs: number): Promise<void> {
    const samples = new Map(entries.map((entry) => [entry, [] as RoundFigures[]]))
    let wholeRounds = 0
    let lastRoundMs = 0
    try {
      for (const round of roundsOf(this.#options, name)) {
        const startMs = performance.now()
        const hasTime = wholeRounds === 0 || startMs + lastRoundMs < endMs
        const rotated = entries.map((_, turn) => entries[(round.number + turn) % entries.length]!)
        const turns = hasTime ? rotated.filter((entry) => samples.has(entry)) : []
        this.#timeLeft.replan((turns.length - entries.length) * round.expectedSeconds)
        if (!hasTime) continue
        for (const entry of turns) {
          const figures = await this.#turn(entry, name, round)
          if (figures === null) samples.delete(entry)
          else if (round.number > 0) samples.get(entry)?.push(figures)
        }
        wholeRounds = round.number
        lastRoundMs = performance.now() - startMs
      }
    } finally {
      for (const [entry, rounds] of samples) addRounds(entry, name, rounds.slice(0, wholeRounds))
    }
  }

  #turn({ setting, contestant, path }: Running, name: MeasureName, round: PlannedRound): Promise<RoundFigures | null> {
    const label = `${setting}, ${name} of ${contestant}, ${round.number === 0 ? 'warm-up' : `round ${round.number}`}`
    return this.#step(label, round.expectedSeconds, async () => {
      const readCpu = watchCpu()
      const figures = await MEASURES[name].round(path, round.seconds)
      // Ctrl-C also reaches the programs of the load, which may then report a part of a round.
      this.#options.signal.throwIfAborted()
      return { ...figures, stealPercent: readCpu().stealPercent, loadAverage: loadavg()[0]! }
    })
  }

  /** Returns `null` after a failure that leaves the other steps possible. */
  async #step<T>(label: string, expectedSeconds: number, action: () => Promise<T>): Promise<T | null> {
    const { signal, progress, deadlineMs = Infinity } = this.#options
    signal.throwIfAborted()
    const leftMs = Math.min(this.#timeLeft.milliseconds, deadlineMs - performance.now())
    progress(`${leftMs < 0 ? 'overdue' : `${formatSpan(leftMs)} left`}: ${label}`)
    try {
      return await action()
    } catch (error) {
      signal.throwIfAborted()
      if (this.#started.length === 0 && error instanceof FlanneletteError && error.code === 'not-permitted') throw error
      this.#fail(label, error)
      return null
    } finally {
      this.#timeLeft.finish(expectedSeconds)
    }
  }

  async #close(entries: readonly Running[]): Promise<void> {
    const close = (entry: Running) =>
      closeOnce(entry).catch((error) => this.#fail(`${entry.setting}, end of ${entry.contestant}`, error))
    await Promise.all(entries.map(close))
  }

  #fail(label: string, error: unknown): void {
    const line = `${label}: ${inOneLine(error)}`
    this.#failures.push(line)
    this.#options.warn(line)
  }
}

function addRounds({ samples }: Running, name: MeasureName, rounds: readonly RoundFigures[]): void {
  if (rounds.length > 0) samples.set(name, [...(samples.get(name) ?? []), ...rounds])
}

function entryOf({ setting, contestant, path, features = [], samples }: Running): BenchEntry {
  const { about, links, dataplanes } = path
  const measures = Object.fromEntries([...samples].map(([name, rounds]) => [name, summarizeRounds(rounds)]))
  return { setting, contestant, about, links, dataplanes, features, measures }
}

/** Records the features in use and closes the path, once. */
async function closeOnce(entry: Running): Promise<void> {
  if (entry.features !== undefined) return
  entry.features = await entry.path.features().catch(() => []) // a daemon that has ended is in the failures
  await entry.path.close()
}

/** So many seconds at the planned pace count as observed, so that one slow step at the start does not multiply the estimate. */
const ASSUMED_SECONDS = 20

/** Estimates the rest of a run: the planned seconds of the steps that remain, at the pace that the clock has shown so far. */
class TimeLeft {
  readonly #startMs = performance.now()
  #plannedSeconds: number
  #doneSeconds = 0

  constructor(plannedSeconds: number) {
    this.#plannedSeconds = plannedSeconds
  }

  get milliseconds(): number {
    const elapsedSeconds = (performance.now() - this.#startMs) / 1000
    const pace = (elapsedSeconds + ASSUMED_SECONDS) / (this.#doneSeconds + ASSUMED_SECONDS)
    return Math.max(0, this.#plannedSeconds - this.#doneSeconds) * pace * 1000
  }

  /** Counts a step that was planned to take so long. */
  finish(seconds: number): void {
    this.#doneSeconds += seconds
  }

  /** Adds steps to the plan, or with a negative time takes them out. */
  replan(seconds: number): void {
    this.#plannedSeconds += seconds
  }
}
