// Formats log lines, and chooses the format by the reader of the stream.
import { fstatSync } from 'node:fs'
import { escapeControls } from './text.ts'

/** What `JSON.stringify` writes without loss: it refuses a bigint, and shows nothing of an Error. */
type LogValue = string | number | boolean | null | undefined | readonly LogValue[] | LogFields
export type LogFields = { readonly [name: string]: LogValue }
export type LogLevel = 'debug' | 'info' | 'warn' | 'error'
export type LogFormat = 'auto' | 'text' | 'json' | 'klog'

export interface LogEntry {
  /** `fatal`: the last line before the process ends. */
  readonly level: LogLevel | 'fatal'
  /** Milliseconds since the epoch. */
  readonly wallMs: number
  readonly event: string
  readonly message: string
  readonly fields: LogFields
}

/** `terminal`: an operator. `journal`: systemd, which adds the time and reads priorities in front of lines. */
export type LogReader = 'terminal' | 'journal' | 'other'

/**
 * Returns the reader of a stream of this process: systemd writes device and inode of its stream into JOURNAL_STREAM.
 */
export function readerOf(stream: { readonly fd: number; readonly isTTY?: boolean }, journalStream?: string): LogReader {
  if (stream.isTTY === true) return 'terminal'
  if (journalStream === undefined) return 'other'
  const { dev, ino } = fstatSync(stream.fd)
  return journalStream === `${dev}:${ino}` ? 'journal' : 'other'
}

/** Returns the format of lines; `auto` depends on the reader. */
export function logFormOf(format: LogFormat, reader: LogReader): 'text' | 'priority' | 'klog' | 'json' {
  if (format !== 'auto') return format
  return ({ terminal: 'text', journal: 'priority', other: 'json' } as const)[reader]
}

/** For operators: `2026-01-01T00:00:00.000Z INFO  ready ready, forwarding packets mtu=1450`. */
export function textLine(entry: LogEntry): string {
  const time = new Date(entry.wallMs).toISOString()
  return `${time} ${entry.level.toUpperCase().padEnd(5)} ${entry.event} ${messageOf(entry)}\n`
}

/** For programs: `{"level":"info","time":"2026-01-01T00:00:00.000Z","event":"ready","mtu":1450,"msg":"ready, …"}`. */
export function jsonLine({ level, wallMs, event, message, fields }: LogEntry): string {
  return `${JSON.stringify({ level, time: new Date(wallMs).toISOString(), event, ...fields, msg: message })}\n`
}

/** syslog(3). */
const PRIORITIES = { debug: 7, info: 6, warn: 4, error: 3, fatal: 3 } as const

/** For systemd, sd-daemon(3): `<6>ready ready, forwarding packets mtu=1450`. */
export function priorityLine(entry: LogEntry): string {
  return `<${PRIORITIES[entry.level]}>${entry.event} ${messageOf(entry)}\n`
}

const LETTERS = { debug: 'I', info: 'I', warn: 'W', error: 'E', fatal: 'F' } as const

/**
 * In the format of flannel's log library: `I0101 00:00:00.000000    4711 ready:1] ready, forwarding packets mtu=1450`, in
 * local time. The event stands where klog writes the source file.
 */
export function klogLine(entry: LogEntry): string {
  const at = new Date(entry.wallMs)
  const two = (value: number) => String(value).padStart(2, '0')
  const day = `${two(at.getMonth() + 1)}${two(at.getDate())}`
  const clock = [at.getHours(), at.getMinutes(), at.getSeconds()].map(two).join(':')
  const micros = `${String(at.getMilliseconds()).padStart(3, '0')}000`
  const pid = String(process.pid).padStart(7)
  return `${LETTERS[entry.level]}${day} ${clock}.${micros} ${pid} ${entry.event}:1] ${messageOf(entry)}\n`
}

function messageOf({ message, fields }: LogEntry): string {
  const given = Object.entries(fields).filter(([, value]) => value !== undefined)
  return escapeControls([message, ...given.map(([name, value]) => `${name}=${formatValue(value)}`)].join(' '))
}

function formatValue(value: unknown): string {
  const text = typeof value === 'string' ? value : JSON.stringify(value)
  return /^[^\s"=]+$/.test(text) ? text : JSON.stringify(text)
}
