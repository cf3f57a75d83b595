// The outputs of a running node: status.json, the local socket, probes and metrics over HTTP, systemd. All of them render
// the same status and the same conditions; none changes the node.
import { join } from 'node:path'
import type { Clock } from '../base/clock.ts'
import type { Log } from '../base/log.ts'
import { Reconciler } from '../base/reconciler.ts'
import type { ListenAddress, RunOptions } from '../config/options.ts'
import type { NodeReport } from '../node/node-report.ts'
import { API_SOCKET } from '../state/state-directory.ts'
import type { DaemonStatus } from '../status/daemon-status.ts'
import { PeerWatch } from '../status/peer-watch.ts'
import { statusLine } from '../status/status-line.ts'
import type { MeteredStore } from '../store/metered-store.ts'
import { ApiServer } from './api-server.ts'
import { HealthWatch, LoopLag } from './health.ts'
import type { MetricSources, metricsPage } from './metrics.ts'
import { listenersOf, ProbeServer } from './probe-server.ts'
import { StatusFile, statusOf } from './status-file.ts'
import { SystemdNotifier } from './systemd.ts'

/** Interval at which systemd receives the status line, milliseconds. */
const STATUS_LINE_MS = 1000

export interface OperationsOptions {
  readonly report: () => NodeReport
  readonly store: MeteredStore
  readonly clock: Clock
  readonly log: Log
  readonly run: Pick<
    RunOptions,
    'stateDirectory' | 'apiSocket' | 'healthzIp' | 'healthzPort' | 'metricsAddress' | 'metricsPeers'
  >
}

export class Operations {
  readonly #options: OperationsOptions
  readonly #lag = new LoopLag()
  readonly #health: HealthWatch
  readonly #watch = new PeerWatch()
  readonly #file: StatusFile
  readonly #api: ApiServer
  readonly #probes: ProbeServer
  #metricsPage: typeof metricsPage | null = null
  #systemd: SystemdNotifier | null = null
  #statusLine: Reconciler | null = null

  constructor(options: OperationsOptions) {
    const { report, clock, log, run } = options
    this.#options = options
    this.#health = new HealthWatch(report, () => this.#lag.lagMs, log)
    this.#file = new StatusFile(run.stateDirectory, clock, () => this.#status())
    this.#api = new ApiServer({
      path: run.apiSocket ?? join(run.stateDirectory, API_SOCKET),
      tracer: () => report().backend.tracer,
      status: () => this.#status(),
    })
    const health: ListenAddress | null = run.healthzPort === 0 ? null : { host: run.healthzIp, port: run.healthzPort }
    this.#probes = new ProbeServer({
      listeners: listenersOf(health, run.metricsAddress ?? null),
      health: () => this.#health.check(),
      metrics: () => this.#metricsPage!(this.#metricSources()),
    })
  }

  /** Called before the node starts, so that probes and clients see the start. @throws FlanneletteError `port-busy`, `usage` */
  async start(): Promise<void> {
    const { run, log, clock } = this.#options
    this.#lag.start()
    // Loaded now: at the first scrape the daemon may be out of file descriptors, or its package may have been upgraded.
    if (run.metricsAddress !== undefined) this.#metricsPage = (await import('./metrics.ts')).metricsPage
    await this.#probes.start()
    await this.#api.start()
    this.#systemd = await SystemdNotifier.fromEnvironment(process.env, log)
    await this.#file.start()
    this.#sendStatusLine()
    if (this.#systemd === null) return
    const check = async () => this.#sendStatusLine()
    this.#statusLine = new Reconciler({ clock, check, intervalMs: STATUS_LINE_MS })
  }

  /** Called when the node forwards packets. */
  ready(): void {
    this.#file.write()
    this.#sendStatusLine()
    this.#systemd?.ready()
  }

  stopping(): void {
    this.#sendStatusLine()
    this.#systemd?.stopping()
  }

  stop(): void {
    void this.#statusLine?.stop()
    this.#lag.stop()
    this.#probes.stop()
    this.#api.stop()
    this.#file.stop()
    this.#systemd?.close()
  }

  #status(report = this.#health.report()): DaemonStatus {
    return statusOf(report, { clock: this.#options.clock, watch: this.#watch, health: this.#health })
  }

  #metricSources(): MetricSources {
    const { run, store } = this.#options
    const report = this.#health.report()
    return { report, status: this.#status(report), store, lostSteps: this.#api.lostSteps, perPeer: run.metricsPeers }
  }

  /** A failure is ignored: the next line follows within a second. */
  #sendStatusLine(): true {
    try {
      this.#systemd?.status(statusLine(this.#status()))
    } catch {
      // The kernel's counters cannot be read while the process has no file descriptor left.
    }
    return true
  }
}
