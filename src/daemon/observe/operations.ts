// The outputs of a running node: status.json, the local socket, probes and metrics over HTTP, systemd. All of them render
// the same status and the same conditions; none changes the node.

import { join } from 'node:path'
import { writeFileAtomically } from '../../base/atomic-file.ts'
import type { ChangeSignal } from '../../base/change-signal.ts'
import type { Clock } from '../../base/clock.ts'
import type { Log } from '../../base/log.ts'
import { orNull } from '../../base/or-null.ts'
import { fileProblem, removeOwnFile } from '../../base/own-file.ts'
import type { Watch } from '../../base/reconciler.ts'
import type { SharedDescriptors } from '../../base/shared-descriptors.ts'
import { watchPath } from '../../base/watch-path.ts'
import type { ListenAddress, RunOptions } from '../../config/options.ts'
import { enginesToJson } from '../../model/api/daemon-tables.ts'
import { readStatusFile } from '../../model/instances/status-source.ts'
import type { PageServer, ServePage } from '../../model/page-server.ts'
import { apiSocketPath, WEB_URL_FILE } from '../../model/state/file-names.ts'
import { readSetupRole } from '../../model/state/setup-record.ts'
import type { DaemonStatus } from '../../model/status/daemon-status.ts'
import { PeerWatch } from '../../model/status/peer-watch.ts'
import type { SetupRole } from '../../model/status/setup-role.ts'
import { statusLine } from '../../model/status/status-line.ts'
import type { NodeReport } from '../node/node-report.ts'
import { ownLaunch } from '../own-launch.ts'
import type { MeteredStore } from '../store/metered-store.ts'
import { type ApiOptions, ApiServer } from './api-server.ts'
import { FirewallRequests, readFirewallHost } from './firewall-requests.ts'
import { HealthWatch, LoopLag } from './health.ts'
import { OnDemandKeepalive, startKeepalive } from './keepalive.ts'
import type { Liveness } from './liveness.ts'
import type { MetricSources, metricsPage } from './metrics.ts'
import { listenersOf, ProbeServer } from './probe-server.ts'
import { StatusFile, statusOf } from './status-file.ts'
import { type ServiceVariables, SystemdNotifier } from './systemd.ts'
import { ThrottleWatch } from './throttle-watch.ts'

export interface OperationsOptions {
  readonly servePage?: ServePage
  readonly report: () => NodeReport
  readonly store: MeteredStore
  readonly clock: Clock
  readonly log: Log
  readonly descriptors: SharedDescriptors
  readonly service: ServiceVariables
  /** Signals that the report may have changed. Default: it is polled. */
  readonly changes?: ChangeSignal
  /** Starts a watch over the host, of which the report reads addresses and settings. */
  readonly watchHost?: (onChange: () => void) => Watch
  /** Default: only the main thread is watched. */
  readonly liveness?: Liveness
  /** True if a port of the probes that is in use is tried again later. Default: it fails the start. */
  readonly awaitsPorts?: boolean
  readonly onTakeover: NonNullable<ApiOptions['onTakeover']>
  readonly run: Pick<
    RunOptions,
    | 'stateDirectory'
    | 'subnetFile'
    | 'apiSocket'
    | 'healthzIp'
    | 'healthzPort'
    | 'metricsAddress'
    | 'webListen'
    | 'metricsPeers'
    | 'httpAllowHosts'
    | 'peerKeepaliveSeconds'
    | 'probesSilentPeers'
  >
}

export class Operations {
  readonly #options: OperationsOptions
  readonly #lag: LoopLag
  readonly #throttling: ThrottleWatch
  readonly #health: HealthWatch
  readonly #watch: PeerWatch
  readonly #launch = ownLaunch()
  readonly #setupRole: SetupRole | null
  readonly #lastRun: string | null
  readonly #file: StatusFile
  readonly #firewall: FirewallRequests
  readonly #api: ApiServer
  readonly #probes: ProbeServer
  #metricsPage: typeof metricsPage | null = null
  #lastStatus: DaemonStatus | null = null
  #page: PageServer | null = null
  #systemd: SystemdNotifier | null = null
  #keepalive: (Watch & { update?(): void }) | null = null
  #hostWatch: Watch | undefined
  #fileWatch: Watch | undefined
  /** True while systemd gets the line of each status that is checked for the file. */
  #sendsLines = false

  constructor(options: OperationsOptions) {
    const { report, clock, log, run, changes } = options
    this.#options = options
    this.#setupRole = readSetupRole(run.stateDirectory)
    this.#lastRun = orNull(() => readStatusFile(run.stateDirectory).since)
    this.#lag = new LoopLag({ isIdle: () => this.isIdle, onLate: () => changes?.notify() })
    this.#throttling = new ThrottleWatch(clock, this.#launch.by)
    this.#health = new HealthWatch(
      () => this.#throttling.addTo(report()),
      () => this.#lag.lagMs,
      log,
    )
    this.#watch = new PeerWatch(run.peerKeepaliveSeconds * 1000)
    const checked = () => {
      const status = this.#status()
      if (this.#sendsLines) this.#sendStatusLine(status)
      return status
    }
    this.#file = new StatusFile(run.stateDirectory, clock, checked, changes)
    this.#firewall = new FirewallRequests(clock, () => readFirewallHost(run.stateDirectory))
    this.#api = new ApiServer({
      path: apiSocketPath(run),
      onTakeover: options.onTakeover,
      tracer: () => report().backend.tracer,
      status: () => this.#status(),
      documents: {
        '/engines': () => enginesToJson(report().backend.engines()),
        '/history': () => JSON.stringify(report().peers.history),
      },
    })
    const health: ListenAddress | null = run.healthzPort === 0 ? null : { host: run.healthzIp, port: run.healthzPort }
    this.#probes = new ProbeServer({
      listeners: listenersOf(health, run.metricsAddress ?? null),
      health: () => this.#health.check(),
      metrics: () => this.#metricsPage!(this.#metricSources()),
      ...(options.awaitsPorts && { onBusy: (error) => log.warn('port-awaited', `${error.message}; trying again`) }),
    })
  }

  /** True while the node is ready and nothing has changed for some seconds. */
  get isIdle(): boolean {
    return this.#file.isIdle
  }

  /** Serves probes and metrics, and sends keepalives. @throws FlanneletteError `port-busy`, `not-permitted` */
  async listen(): Promise<void> {
    const { run, clock, descriptors, servePage } = this.#options
    this.#lag.start()
    // Loaded now: at the first scrape the daemon may be out of file descriptors, or its package may have been upgraded.
    if (run.metricsAddress !== undefined) this.#metricsPage = (await import('./metrics.ts')).metricsPage
    if (run.peerKeepaliveSeconds > 0) this.#keepalive = await startKeepalive(this.#watch, clock)
    else if (run.probesSilentPeers) this.#keepalive = new OnDemandKeepalive(this.#watch, clock)
    await this.#probes.start(descriptors)
    if (run.webListen === undefined || servePage === undefined) return
    this.#page = await servePage(run.webListen, { run, descriptors, status: () => this.#recentStatus() })
  }

  /** Starts the outputs that only one daemon of a node may have. @throws FlanneletteError `usage` */
  async start(): Promise<void> {
    const { log, descriptors, service, liveness } = this.#options
    await this.#api.start(descriptors)
    this.#systemd = await SystemdNotifier.open(service, log, liveness)
    await this.#file.start()
    this.#publishUrl(this.#page)
    this.#sendStatusLine()
    this.#sendsLines = true
  }

  /** Called when the node forwards packets. */
  ready(): void {
    const onChange = () => this.#options.changes?.notify()
    this.#throttling.start(onChange)
    this.#hostWatch = this.#options.watchHost?.(onChange)
    this.#fileWatch = watchPath(this.#options.run.stateDirectory, () => this.#firewall.note())
    this.#file.write()
    this.#sendStatusLine()
    this.#systemd?.ready()
  }

  stopping(): void {
    this.#sendsLines = false
    this.#sendStatusLine()
    this.#systemd?.stopping()
  }

  /** Leaves all outputs to another daemon, in place of `stop`. `successorPid`: absent in a successor that has failed. */
  async release(successorPid?: number): Promise<void> {
    if (successorPid !== undefined) this.#systemd?.handOver(successorPid)
    this.#stopSending()
    this.#file.release()
    await Promise.all([this.#probes.drain(), this.#api.drain(), this.#page?.close()])
  }

  stop(): void {
    this.#stopSending()
    this.#lag.stop()
    this.#probes.stop()
    this.#api.stop()
    this.#file.stop()
    void this.#page?.close()
    this.#publishUrl(null)
  }

  /** The log has more readers than the local socket, so it only names the file. A full disk must not stop the node. */
  #publishUrl(page: PageServer | null): void {
    const { run, log } = this.#options
    const path = join(run.stateDirectory, WEB_URL_FILE)
    try {
      if (page === null) removeOwnFile(path)
      else {
        writeFileAtomically(path, `${page.url}\n`, { mode: 0o600, durable: false })
        log.info('web-listening', `serving the web page; its URL is in ${path}`)
      }
    } catch (error) {
      log.warn('web-url-not-written', `cannot update ${path}: ${fileProblem(error)}`)
    }
  }

  #stopSending(): void {
    this.#throttling.stop()
    this.#hostWatch?.stop()
    this.#fileWatch?.stop()
    this.#sendsLines = false
    this.#systemd?.close()
    this.#keepalive?.stop()
    this.#keepalive = null
  }

  #status(report = this.#health.report()): DaemonStatus {
    this.#lastStatus = {
      ...statusOf(report, {
        launch: this.#launch,
        clock: this.#options.clock,
        watch: this.#watch,
        health: this.#health,
        setupRole: this.#setupRole,
        lastRun: this.#lastRun,
      }),
      launch: this.#launch,
    }
    this.#keepalive?.update?.()
    this.#firewall.note(this.#lastStatus)
    return this.#lastStatus
  }

  #recentStatus(): DaemonStatus {
    const status = this.#lastStatus ?? this.#status()
    return this.isIdle ? { ...status, since: new Date(this.#options.clock.wallMs()).toISOString() } : status
  }

  #metricSources(): MetricSources {
    const { run, store } = this.#options
    const report = this.#health.report()
    return {
      report,
      status: this.#status(report),
      store,
      lostSteps: this.#api.lostSteps,
      lagMs: this.#lag.lagMs,
      perPeer: run.metricsPeers,
    }
  }

  /** A failure is ignored: the next check of the status sends a line. */
  #sendStatusLine(known: DaemonStatus | null = null): void {
    try {
      this.#systemd?.status(statusLine(known ?? this.#status()))
    } catch {
      // The kernel's counters cannot be read while the process has no file descriptor left.
    }
  }
}
