// Notifies systemd by the protocol of sd_notify(3): lines in a datagram to the socket that NOTIFY_SOCKET names. Does
// nothing without that variable. Failures are logged only.
//
// READY=1 is sent even if a peer is pending: it cannot be taken back, and one peer must not block the units that wait.

import { LONGEST_TIMER_MS } from '../../base/clock.ts'
import type { Log } from '../../base/log.ts'
import type { DatagramSender } from '../unix/datagram-sender.native.ts'
import { Liveness } from './liveness.ts'

/** What systemd tells the main process of a unit (systemd.exec(5)). A successor learns it from the running daemon. */
export type ServiceVariables = Readonly<Record<'NOTIFY_SOCKET' | 'WATCHDOG_USEC' | 'INVOCATION_ID', string | undefined>>

/** Removes the variables of sd_notify from `env`: programs that the daemon starts must not notify in its place. */
export function takeServiceVariables(env: NodeJS.ProcessEnv): ServiceVariables {
  const { NOTIFY_SOCKET, WATCHDOG_USEC, INVOCATION_ID, WATCHDOG_PID: pid = process.pid } = env
  for (const name of ['NOTIFY_SOCKET', 'WATCHDOG_USEC', 'WATCHDOG_PID']) delete env[name]
  return { NOTIFY_SOCKET, INVOCATION_ID, WATCHDOG_USEC: Number(pid) === process.pid ? WATCHDOG_USEC : undefined }
}

/**
 * The period of the watchdog during a start, milliseconds. The first beat arms the watchdog, also before READY=1, and a slow
 * host may then load code for longer than the period of the unit.
 */
const START_PERIOD_MS = 120_000

const IDLE_BEAT_MS = 5000
/** The time that a busy host has to catch up with a beat. */
const SLACK_MS = 6000

/** Returns a quarter of the watchdog's period, but lets an idle daemon sleep if the period has room for that. */
export function beatIntervalMs(periodMs: number): number {
  return Math.min(LONGEST_TIMER_MS, Math.max(periodMs / 4, Math.min(IDLE_BEAT_MS, periodMs - SLACK_MS)))
}

export class SystemdNotifier {
  readonly #sender: DatagramSender
  readonly #log: Log
  #status = ''
  #failed = false
  /** The period of the unit, milliseconds; `null` without a watchdog. */
  #periodMs: number | null = null
  #stopWatchdog: (() => void) | null = null

  private constructor(sender: DatagramSender, log: Log) {
    this.#sender = sender
    this.#log = log
  }

  /** Resolves with `null` when NOTIFY_SOCKET names no socket. */
  static async open(service: ServiceVariables, log: Log, liveness = new Liveness()): Promise<SystemdNotifier | null> {
    const { NOTIFY_SOCKET: path = '', WATCHDOG_USEC: period = '' } = service
    if (!/^[/@]./.test(path)) return null
    const { openSender } = await import('../unix/datagram-sender.native.ts')
    const sender = openSender(path)
    if (typeof sender === 'number') {
      log.warn('systemd-unreachable', `cannot open a socket to notify systemd (errno ${sender})`)
      return null
    }
    const notifier = new SystemdNotifier(sender, log)
    notifier.#watch(Number(period) / 1000, liveness)
    return notifier
  }

  /** Reports that the start is complete. */
  ready(): void {
    this.#send('READY=1')
    if (this.#periodMs !== null) this.#setPeriod(this.#periodMs)
  }

  /** Sends the line that `systemctl status` shows, if it changed. */
  status(line: string): void {
    if (line === this.#status) return
    this.#status = line
    this.#send(`STATUS=${line.replaceAll('\n', ' ')}`)
  }

  /** Names the unit's new main process, and gives it a whole period of the watchdog. */
  handOver(pid: number): void {
    this.#send(`MAINPID=${pid}\nWATCHDOG=1`)
  }

  stopping(): void {
    this.#send('STOPPING=1')
  }

  close(): void {
    this.#stopWatchdog?.()
    this.#sender.close()
  }

  #watch(periodMs: number, liveness: Liveness): void {
    if (!(periodMs >= 2)) return
    this.#periodMs = periodMs
    this.#setPeriod(Math.max(periodMs, START_PERIOD_MS))
    this.#stopWatchdog = liveness.every(beatIntervalMs(periodMs), () => this.#send('WATCHDOG=1'))
  }

  #setPeriod(periodMs: number): void {
    this.#send(`WATCHDOG_USEC=${Math.round(periodMs * 1000)}`)
  }

  #send(line: string): void {
    const errno = this.#sender.send(line)
    if (errno !== 0 && !this.#failed) this.#log.warn('systemd-unreachable', `cannot notify systemd (errno ${errno})`)
    this.#failed = errno !== 0
  }
}
