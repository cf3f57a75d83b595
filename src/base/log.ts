// The log: one event per line on stderr, each with a fixed `event` name; log-line.ts formats the lines. A warning or
// error that repeats is written once and then counted, so that a broken store cannot fill a disk. It is written again
// once the opposite event was written in between. A pair of events that alternates all the time is counted as well.
import type { Clock, Timer } from './clock.ts'
import {
  jsonLine,
  klogLine,
  type LogFields,
  type LogFormat,
  type LogLevel,
  type LogReader,
  logFormOf,
  priorityLine,
  textLine,
} from './log-line.ts'

/** `event` is a fixed kebab-case name for programs, `message` a sentence for operators, `fields` the values in it. */
export interface Log {
  debug(event: string, message: string, fields?: LogFields): void
  info(event: string, message: string, fields?: LogFields): void
  warn(event: string, message: string, fields?: LogFields): void
  error(event: string, message: string, fields?: LogFields): void
}

/** Milliseconds for which repetitions of a line are counted and not written. */
export const REPEAT_WINDOW_MS = 60_000

/** The count of a line that keeps repeating is written after twice as many windows each time, up to this many. */
const MAX_COUNTED_WINDOWS = 60

/** Most lines whose repetitions are counted at the same time: messages contain addresses and other free text. */
const MAX_TRACKED = 256

type Opposites = readonly (readonly [string, string])[]

/** Pairs of opposite events about the node itself, not about a peer. */
const OPPOSITES_OF_THE_NODE: Opposites = [
  ['underlay-lost', 'underlay-back'],
  ['device-lost', 'device-restored'],
  ['store-disconnected', 'store-connected'],
  ['config-changed', 'config-back'],
  ['config-refused', 'config-refused-ended'],
]

/** Pairs of opposite events: after one of them, the other is not a repetition. */
export const OPPOSITES: Opposites = [
  ...OPPOSITES_OF_THE_NODE,
  ['peer-pending', 'peer-programmed'],
  ['peers-not-replaced', 'peers-replaced'],
]
const OPPOSITE_OF = new Map(OPPOSITES.flatMap(([one, other]) => [[one, other] as const, [other, one] as const]))

/** Only the node's pairs are limited: many peers may change at the same time. A pair is named by its first event. */
const NODE_PAIR_OF = new Map(OPPOSITES_OF_THE_NODE.flatMap((pair) => pair.map((event) => [event, pair[0]])))

/** Most lines of one pair of the node within {@link REPEAT_WINDOW_MS}; the last line is always written. */
export const MAX_ALTERNATIONS = 5

export const silentLog: Log = { debug() {}, info() {}, warn() {}, error() {} }

export interface LogOptions {
  readonly format: LogFormat
  readonly level: LogLevel
  readonly clock: Clock
  /** Each call carries one whole line with its line feed. */
  readonly sink: { write(line: string): void }
  /** Determines the format for `auto`. */
  readonly reader: LogReader
}

export interface ClosableLog extends Log {
  /** Writes the counts that are still pending, then the last line if one is given. Later lines are dropped. */
  close(last?: readonly [event: string, message: string]): void
}

export function createLog(options: LogOptions): ClosableLog {
  let write: Emit | null = emitterOf(options)
  const emit: Emit = (...line) => write?.(...line)
  const limiter = new RepeatLimiter(options.clock, emit)
  return {
    debug: (event, message, fields) => emit('debug', event, message, fields),
    info: (event, message, fields) => limiter.writeAlways('info', event, message, fields),
    warn: (event, message, fields) => limiter.writeOnce('warn', event, message, fields),
    error: (event, message, fields) => limiter.writeOnce('error', event, message, fields),
    close: (last) => {
      limiter.close()
      if (last !== undefined) emit('info', ...last)
      write = null
    },
  }
}

type Emit = (level: LogLevel, event: string, message: string, fields?: LogFields) => void

const LEVELS: readonly LogLevel[] = ['debug', 'info', 'warn', 'error']
const FORMS = { text: textLine, priority: priorityLine, klog: klogLine, json: jsonLine } as const

function emitterOf({ format, level: least, clock, sink, reader }: LogOptions): Emit {
  const formatLine = FORMS[logFormOf(format, reader)]
  return (level, event, message, fields = {}) => {
    if (LEVELS.indexOf(level) < LEVELS.indexOf(least)) return
    sink.write(formatLine({ level, wallMs: clock.wallMs(), event, message, fields }))
  }
}

interface Repetition {
  readonly event: string
  /** Repetitions that are not written yet. */
  count: number
  /** Windows over which they have been counted, including the present one. */
  windows: number
  timer?: Timer
  writeCount(): void
}

/** Lines of one pair of opposite events within a window. */
interface Alternation {
  written: number
  unwritten: number
  /** Writes the latest line that was held back. */
  writeLast: () => void
  readonly timer: Timer
}

/** Writes the first of equal lines, and at the end of the window the number of repetitions. */
class RepeatLimiter {
  readonly #clock: Clock
  readonly #emit: Emit
  readonly #repetitions = new Map<string, Repetition>()
  /** By the name of the pair. */
  readonly #alternations = new Map<string, Alternation>()

  constructor(clock: Clock, emit: Emit) {
    this.#clock = clock
    this.#emit = emit
  }

  /** Writes a line unless it repeats an earlier one of this window. */
  writeOnce(level: 'warn' | 'error', event: string, message: string, fields?: LogFields): void {
    this.#endOpposite(event)
    const key = `${level} ${event} ${message}`
    const known = this.#repetitions.get(key)
    if (known !== undefined) {
      known.count++
      return
    }
    this.#write(level, event, message, fields)
    if (this.#repetitions.size >= MAX_TRACKED) return
    const writeCount = () => {
      if (entry.count === 0) return
      const times = `${entry.count} more times within ${(entry.windows * REPEAT_WINDOW_MS) / 1000} s`
      this.#write(level, event, `${message} (${times})`, { ...fields, repeated: entry.count })
    }
    const entry: Repetition = { event, count: 0, windows: 0, writeCount }
    this.#repetitions.set(key, entry)
    this.#countWindow(key, entry, 1)
  }

  /** Counts until a window has no repetition. Each line costs a write to the disk, and an outage may last for days. */
  #countWindow(key: string, entry: Repetition, dueWindows: number): void {
    const countBefore = entry.count
    entry.windows++
    entry.timer = this.#clock.after(REPEAT_WINDOW_MS, () => {
      if (entry.count === countBefore) {
        this.#repetitions.delete(key)
        entry.writeCount()
      } else if (entry.windows < dueWindows) {
        this.#countWindow(key, entry, dueWindows)
      } else {
        entry.writeCount()
        entry.count = 0
        entry.windows = 0
        this.#countWindow(key, entry, Math.min(2 * dueWindows, MAX_COUNTED_WINDOWS))
      }
    })
  }

  /** Writes a line that may repeat. */
  writeAlways(level: LogLevel, event: string, message: string, fields?: LogFields): void {
    this.#endOpposite(event)
    this.#write(level, event, message, fields)
  }

  /** Holds back an alternating pair after its first few lines; the last line follows when the window ends. */
  #write(level: LogLevel, event: string, message: string, fields?: LogFields): void {
    const pair = NODE_PAIR_OF.get(event)
    const recent = pair === undefined ? null : (this.#alternations.get(pair) ?? this.#begin(pair))
    if (recent === null || recent.written < MAX_ALTERNATIONS) {
      if (recent !== null) recent.written++
      this.#emit(level, event, message, fields)
      return
    }
    recent.unwritten++
    recent.writeLast = () => {
      const times = `the last of ${recent.unwritten} more changes within ${REPEAT_WINDOW_MS / 1000} s`
      this.#emit(level, event, `${message} (${times})`, { ...fields, unwritten: recent.unwritten })
    }
  }

  #begin(pair: string): Alternation {
    const timer = this.#clock.after(REPEAT_WINDOW_MS, () => this.#end(pair))
    const recent = { written: 0, unwritten: 0, writeLast: () => {}, timer }
    this.#alternations.set(pair, recent)
    return recent
  }

  #end(pair: string): void {
    const recent = this.#alternations.get(pair)
    this.#alternations.delete(pair)
    recent?.timer.cancel()
    recent?.writeLast()
  }

  /** Writes the counts of the opposite event, and stops counting it. */
  #endOpposite(event: string): void {
    const opposite = OPPOSITE_OF.get(event)
    if (opposite !== undefined) this.#flush((entry) => entry.event === opposite)
  }

  close(): void {
    this.#flush(() => true)
    for (const pair of [...this.#alternations.keys()]) this.#end(pair)
  }

  #flush(isOver: (entry: Repetition) => boolean): void {
    for (const [key, entry] of [...this.#repetitions]) {
      if (!isOver(entry)) continue
      entry.timer?.cancel()
      this.#repetitions.delete(key)
      entry.writeCount()
    }
  }
}
