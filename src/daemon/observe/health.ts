// Whether this node is alive and whether it is ready, rendered from its conditions: for probes, for status, for systemd. An
// unreachable store does not make a node unready: forwarding continues, and a restart would not help.
import { type Log, silentLog } from '../../base/log.ts'
import { nameOf } from '../../model/lease/lease.ts'
import { condition, messageOf } from '../../model/status/conditions.ts'
import type { Health, HealthCheck } from '../../model/status/daemon-status.ts'
import {
  failedCheck,
  HEALTH_CHECKS,
  type HealthCheckName,
  isNodeLive,
  isReady,
  needsAttention,
} from '../../model/status/node-state.ts'
import { ConditionLog } from '../condition-log.ts'
import type { NodeReport } from '../node/node-report.ts'

/** The process is not live when its event loop was late by so many milliseconds within the last {@link LAG_WINDOW_MS}. */
export const LONGEST_LAG_MS = 5000
const LAG_WINDOW_MS = 10_000
/** Smaller delays are reported as this one, so that the jitter of timers does not rewrite status.json. */
const USUAL_LAG_MS = 50
const TICK_MS = 1000
/** Interval of the ticks of an idle daemon, milliseconds; the next tick finds a block by the time that the loop was busy. */
const IDLE_TICK_MS = 5000

interface LoopLagOptions {
  readonly nowMs?: () => number
  /** The time that the event loop has spent outside its wait for events, milliseconds. */
  readonly busyMs?: () => number
  readonly isIdle?: () => boolean
  /** Called after a delay of LONGEST_LAG_MS or more. */
  readonly onLate?: () => void
}

/** Delay of the event loop. A suspended machine causes none: its timers are suspended too. */
export class LoopLag {
  readonly #options: LoopLagOptions
  readonly #nowMs: () => number
  readonly #busyMs: () => number
  #expectedMs = 0
  #busyAtTickMs = 0
  #worst: { readonly lagMs: number; readonly atMs: number } | null = null
  #timer: NodeJS.Timeout | null = null

  constructor(options: LoopLagOptions = {}) {
    this.#options = options
    this.#nowMs = options.nowMs ?? (() => performance.now())
    this.#busyMs = options.busyMs ?? (() => performance.eventLoopUtilization().active)
  }

  start(): void {
    const delayMs = this.#options.isIdle?.() ? IDLE_TICK_MS : TICK_MS
    this.#expectedMs = this.#nowMs() + delayMs
    this.#busyAtTickMs = this.#busyMs()
    this.stop()
    this.#timer = setTimeout(() => this.tick(), delayMs).unref()
  }

  stop(): void {
    if (this.#timer !== null) clearTimeout(this.#timer)
  }

  tick(): void {
    const nowMs = this.#nowMs()
    // The delay of the tick lacks the part of a block that came before the tick was due.
    const busyMs = this.#busyMs() - this.#busyAtTickMs
    const lagMs = Math.max(0, nowMs - this.#expectedMs, busyMs >= LONGEST_LAG_MS ? busyMs : 0)
    const isOld = this.#worst === null || nowMs - this.#worst.atMs > LAG_WINDOW_MS
    if (isOld || lagMs > (this.#worst?.lagMs ?? 0)) this.#worst = { lagMs, atMs: nowMs }
    if (lagMs >= LONGEST_LAG_MS) this.#options.onLate?.()
    this.start()
  }

  /** Largest delay of the last ten seconds, including the current one, milliseconds. */
  get lagMs(): number {
    const nowMs = this.#nowMs()
    const worstMs = this.#worst !== null && nowMs - this.#worst.atMs <= LAG_WINDOW_MS ? this.#worst.lagMs : 0
    return this.#timer === null ? worstMs : Math.max(worstMs, nowMs - this.#expectedMs)
  }
}

/** The health of a node: of the daemon's process, and of what the node reports. */
export class HealthWatch {
  readonly #report: () => NodeReport
  readonly #lagMs: () => number
  readonly #conditionLog: ConditionLog

  constructor(report: () => NodeReport, lagMs = () => 0, log: Log = silentLog) {
    this.#report = report
    this.#lagMs = lagMs
    this.#conditionLog = new ConditionLog(log, 'derived')
  }

  /** The report of the node, with the conditions of the process. Logs the conditions that no other code logs. */
  report(): NodeReport {
    const report = this.#report()
    const lagMs = Math.round(this.#lagMs())
    const late = lagMs < LONGEST_LAG_MS ? [] : [condition('event-loop-late', 'event loop', { lagMs })]
    const conditions = [...late, ...report.conditions]
    this.#conditionLog.replace(conditions)
    return { ...report, conditions }
  }

  /** @param report result of {@link report}, if the caller has it */
  check(report = this.report()): Health {
    const { conditions } = report
    const checks = HEALTH_CHECKS.map((name): HealthCheck => {
      const failed = conditions.find((one) => failedCheck(one) === name)
      const about = failed === undefined ? this.#passed(name, report) : messageOf(failed)
      return { name, ok: failed === undefined, about }
    })
    const notes = conditions.filter((one) => needsAttention(one) && failedCheck(one) === null).map(messageOf)
    return { live: isNodeLive(conditions), ready: isReady(conditions), checks, notes }
  }

  /** Text of a check that passed. */
  #passed(name: HealthCheckName, { lease, node, peers }: NodeReport): string {
    if (name === 'event-loop')
      return `late by ${Math.max(USUAL_LAG_MS, Math.round(this.#lagMs()))} ms at most in the last 10 s`
    if (name === 'start') return 'subnet.env is written'
    if (name === 'device') {
      const device = node?.tunnels[0].deviceName
      return device === '' ? 'the backend needs no device' : `${device} is up`
    }
    if (name === 'peers') {
      const { pendingCount, changedWallMs } = peers
      return `${peers.peers.length} known, ${pendingCount} pending${since('last change', changedWallMs)}`
    }
    if (lease === null) return ''
    const unconfirmed = lease.state === 'suspect' ? ', not confirmed by the store' : ''
    return `${nameOf(lease.lease)} is held${since('renewed', lease.renewedWallMs)}${unconfirmed}`
  }
}

function since(what: string, wallMs: number | null): string {
  return wallMs === null ? '' : `, ${what} ${new Date(wallMs).toISOString()}`
}
