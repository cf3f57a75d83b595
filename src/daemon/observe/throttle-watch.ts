// Raises `cpu-throttled` while a CPU limit stops the daemon. The kernel stops all threads of a cgroup that has used up its
// time until the next period begins, usually 100 ms later, and every packet of the userspace dataplane waits that long.
import type { Clock } from '../../base/clock.ts'
import { type CheckResult, Reconciler, type Watch } from '../../base/reconciler.ts'
import { type CpuLimit, cpuLimitReader } from '../../host/cpu-limits.ts'
import { type Condition, condition } from '../../model/status/conditions.ts'
import type { Launch } from '../../model/status/launch.ts'
import type { NodeReport } from '../node/node-report.ts'

const SAMPLE_MS = 5000
/** Interval at which a daemon without a limit looks for a new one, milliseconds. */
const UNLIMITED_SAMPLE_MS = 30_000
/** A sample counts if the cgroup was stopped in this share of its periods. */
const MIN_PERCENT = 5
/**
 * The condition begins with so many samples that count within the window, and ends when the window has none. A single
 * burst, such as that of the start, raises nothing, and a load that comes and goes raises it once.
 */
const MIN_SAMPLES = 2
const WINDOW_MS = 60_000

/** What is known of one cgroup with a limit. */
interface Observed {
  readonly limit: CpuLimit
  readonly readMs: number
  /** The samples of the window that count. */
  readonly samples: readonly { readonly atMs: number; readonly percent: number }[]
  readonly isThrottled: boolean
}

export class ThrottleWatch {
  readonly #clock: Clock
  readonly #startedBy: Launch['by']
  readonly #readLimits: () => readonly CpuLimit[]
  #observed: readonly Observed[] = []
  #loop: Watch | null = null

  constructor(clock: Clock, startedBy: Launch['by'], readLimits = cpuLimitReader('self')) {
    this.#clock = clock
    this.#startedBy = startedBy
    this.#readLimits = readLimits
  }

  /** Limits are read at each sample, because systemd and the kubelet change them while the daemon runs. */
  start(onThrottled = () => {}): void {
    const check = async (): Promise<CheckResult> => {
      this.#sample()
      if (this.#observed.some(({ isThrottled }) => isThrottled)) onThrottled()
      return this.#observed.length > 0 ? 'in-sync' : { retryInMs: UNLIMITED_SAMPLE_MS }
    }
    this.#sample()
    this.#loop ??= new Reconciler({ clock: this.#clock, check, intervalMs: SAMPLE_MS })
  }

  stop(): void {
    this.#loop?.stop()
  }

  /** Returns the report with the conditions of this watch. Without the userspace dataplane, no packet waits for the daemon. */
  addTo(report: NodeReport): NodeReport {
    if (report.backend.dataplane !== 'userspace') return report
    return { ...report, conditions: [...report.conditions, ...this.#conditions()] }
  }

  #conditions(): Condition[] {
    return this.#observed
      .filter(({ isThrottled }) => isThrottled)
      .map(({ limit: { cgroup, millicores }, samples }) => {
        const percent = Math.max(...samples.map((sample) => sample.percent))
        return condition('cpu-throttled', cgroup, { millicores, percent, startedBy: this.#startedBy })
      })
  }

  #sample(): void {
    const nowMs = this.#clock.bootMs()
    const earlier = (cgroup: string) => this.#observed.find(({ limit }) => limit.cgroup === cgroup)
    try {
      this.#observed = this.#readLimits().map((limit) => observe(limit, nowMs, earlier(limit.cgroup)))
    } catch {
      // The condition ends with its evidence. doctor reads the same files, and reports why they cannot be read.
      this.#observed = []
    }
  }
}

function observe(limit: CpuLimit, nowMs: number, before: Observed | undefined): Observed {
  // Samples under another limit say nothing about this one.
  if (before?.limit.millicores !== limit.millicores) return { limit, readMs: nowMs, samples: [], isThrottled: false }
  // The kernel counts no periods while the cgroup is idle, so they are computed from the time.
  const periods = (nowMs - before.readMs) / limit.periodMs
  const percent = Math.min(100, Math.round((100 * (limit.throttledPeriods - before.limit.throttledPeriods)) / periods))
  const samples = before.samples.filter(({ atMs }) => nowMs - atMs < WINDOW_MS)
  if (percent >= MIN_PERCENT) samples.push({ atMs: nowMs, percent })
  return { limit, readMs: nowMs, samples, isThrottled: samples.length >= (before.isThrottled ? 1 : MIN_SAMPLES) }
}
