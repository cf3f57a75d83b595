// The main thread's handle on a worker: posts commands, handles reports, stops it. A thread that dies is
// replaced: device, socket, table, counters, traces and the last drops stay.
import { Counters, cellOf } from '../engine/accounting/counters.ts'
import type { PeerTraffic } from '../engine/accounting/peer-activity.ts'
import type { UnderlayAddress } from '../forwarding/remote-vtep.ts'
import type { DataplaneSettings, WorkerDriver } from '../settings.ts'
import type {
  TunDescriptors,
  WorkerCommand,
  WorkerDescriptors,
  WorkerReport,
  WorkerSetup,
  WorkerTable,
} from './messages.ts'
import { type StartLoop, startInThread } from './running-loop.ts'
import { openWakeUpFd, type WakeUpFd } from './wake-up-fd.ts'
import { WorkerSupervisor } from './worker-supervisor.ts'
import { WorkerTraces } from './worker-traces.ts'
import { WorkerTraffic } from './worker-traffic.ts'

const RESTARTS = cellOf('worker.restarts')

type ConfirmedCommand = Extract<WorkerCommand, { type: 'mtu' | 'standby' | 'ping' | 'traces' }>

export interface DataplaneWorkerOptions {
  readonly settings: DataplaneSettings
  /** The caller closes them, after {@link DataplaneWorker.stop}. */
  readonly descriptors: Omit<WorkerDescriptors, 'wakeUpFd'>
  /** Called for events that the worker reports: failed descriptors, stalls, rejected sources. */
  onReport(report: WorkerReport): void
  /** The thread ended without a stop; the next one starts in `delayMs`. */
  onWorkerDeath(error: Error, delayMs: number): void
}

export class DataplaneWorker {
  readonly counters = new Counters()
  readonly traces = new WorkerTraces((traces) => this.#ask({ type: 'traces', traces }))
  readonly #traffic = new WorkerTraffic()
  readonly #supervisor: WorkerSupervisor
  readonly #wakeUp: WakeUpFd
  readonly #readLosses: () => number
  readonly #options: DataplaneWorkerOptions
  readonly #tableWaiters = new Map<number, () => void>()
  /** One for each command that is not confirmed yet, oldest first. */
  readonly #waiters: Record<ConfirmedCommand['type'], (() => void)[]> = { mtu: [], standby: [], ping: [], traces: [] }
  #isStandby = false
  #unbatchedPeers: readonly number[] = []
  /** `null` until the TUN is opened again. */
  #replacedTun: TunDescriptors | null = null
  #mtuBytes: number
  #table: WorkerTable | null = null
  #threadId: number | null = null
  /** As last read from the sockets, which the caller may close after a stop, and the worker's receives until then. */
  #losses = { receives: -1, overflowed: 0 }
  #stopping = false
  /** The wake-up fd is closed, and its number may belong to another file: no command is posted any more. */
  #ended = false

  private constructor(options: DataplaneWorkerOptions, wakeUp: WakeUpFd, readLosses: () => number, run: StartLoop) {
    this.#options = options
    this.#wakeUp = wakeUp
    this.#readLosses = readLosses
    this.#mtuBytes = options.settings.mtuBytes
    this.#supervisor = new WorkerSupervisor({
      run,
      setup: () => this.#setup(),
      onStart: () => this.#releaseCommandWaiters(), // the setup holds the latest values
      onReport: (report) => this.#onMessage(report),
      onWorkerDeath: (error, delayMs) => {
        this.counters.add(RESTARTS, 1)
        options.onWorkerDeath(error, delayMs)
      },
    })
  }

  /** Its thread starts with the first table: until then packets stay in the kernel's queues. @throws Error as openWakeUpFd */
  static async start(options: DataplaneWorkerOptions): Promise<DataplaneWorker> {
    const run = await starterOf(options.settings.driver)
    const { socketLosses } = await import('../io/linux/socket-losses.ts')
    const readLosses = () => socketLosses(options.descriptors.socketFd)
    return new DataplaneWorker(options, await openWakeUpFd(), readLosses, run)
  }

  /** Datagrams that the full queue of the worker's socket has lost. */
  overflowed(): number {
    // A full queue is read after its last loss, so an idle node needs no system call here.
    const receives = this.counters.get('inbound.calls.receive')
    if (!this.#ended && receives !== this.#losses.receives) {
      this.#losses = { receives, overflowed: this.#readLosses() }
    }
    return Math.max(this.#losses.overflowed, this.counters.get('socket.overflowed'))
  }

  /** The kernel's ID of the thread that was started last; `null` before the first runs. */
  get threadId(): number | null {
    return this.#threadId
  }

  /** Traffic of each peer through this worker, by underlay address; times are those of monotonicClock. */
  traffic(): Map<UnderlayAddress, PeerTraffic> {
    return this.#traffic.traffic()
  }

  /** Largest inner packets of the paths to peers, where a limit is known; see PathLimits. */
  pathLimits(): Map<UnderlayAddress, number> {
    return this.#traffic.pathLimits()
  }

  /**
   * Hands over an encoded table. Resolves once packets are forwarded by it or a later one, also by the next thread after
   * one that died, or when the worker is stopped.
   */
  replaceTable(encoded: SharedArrayBuffer): Promise<void> {
    const { generation, activity } = this.#traffic.open(encoded)
    const table = { table: encoded, activity }
    const isFirst = this.#table === null
    this.#table = table
    if (this.#stopping) return Promise.resolve()
    return new Promise((resolve) => {
      this.#tableWaiters.set(generation, resolve)
      if (isFirst) this.#supervisor.start()
      else this.#post({ type: 'table', ...table })
    })
  }

  /** Sets the largest inner packet, bytes. Resolves once it is in force, see {@link replaceTable}. */
  setMtu(mtuBytes: number): Promise<void> {
    this.#mtuBytes = mtuBytes
    return this.#ask({ type: 'mtu', mtuBytes })
  }

  /** Stops or continues reading packets, which wait in the kernel's queues. Resolves once that is in force. */
  setStandby(isStandby: boolean): Promise<void> {
    this.#isStandby = isStandby
    return this.#ask({ type: 'standby', isStandby })
  }

  /** Resolves when the loop has taken a turn, a dead thread was replaced, or the worker is stopped: not while it hangs. */
  ping(): Promise<void> {
    return this.#ask({ type: 'ping' })
  }

  /** Continues with a TUN that was opened again, with as many queues. */
  replaceDevice(tunFd: number, moreTunFds: readonly number[] = [], tunWriteFd = tunFd): void {
    this.#replacedTun = { tunFd, moreTunFds, tunWriteFd }
    this.#post({ type: 'device', ...this.#replacedTun })
  }

  /** Sets the IDs of the peers that get single datagrams instead of batches. */
  setUnbatchedPeers(peers: readonly number[]): void {
    this.#unbatchedPeers = peers
    this.#post({ type: 'unbatched-peers', peers })
  }

  /** Tries batches again where the kernel has refused them. */
  forgetRefusals(): void {
    this.#post({ type: 'forget-refusals' })
  }

  /** Ends the pause after a stall. */
  resume(): void {
    this.#post({ type: 'resume' })
  }

  /** Ends the thread after its present turn. Resolves when it has ended, also when it died before. */
  async stop(): Promise<void> {
    this.#stopping = true
    await this.#supervisor.stop(() => this.#post({ type: 'stop' }))
    if (!this.#ended) {
      this.overflowed()
      this.#wakeUp.close()
    }
    this.#ended = true
    this.#releaseTableWaiters(Number.POSITIVE_INFINITY)
    this.#releaseCommandWaiters()
  }

  #releaseCommandWaiters(): void {
    for (const waiters of Object.values(this.#waiters)) release(waiters)
  }

  #setup(): WorkerSetup {
    const { settings, descriptors } = this.#options
    // Packets are waiting for a worker that replaces another.
    const isFirst = this.counters.get('worker.restarts') === 0
    return {
      settings: { ...settings, mtuBytes: this.#mtuBytes, warmUp: settings.warmUp && isFirst },
      descriptors: { ...descriptors, ...this.#replacedTun, wakeUpFd: this.#wakeUp.fd },
      counters: this.counters.buffer,
      dropLog: this.traces.dropLog,
      traces: this.traces.running,
      table: this.#table!,
      isStandby: this.#isStandby,
      unbatchedPeers: this.#unbatchedPeers,
    }
  }

  /** Posts a command, and resolves when it is confirmed. Without a thread, the next one finds the value in its setup. */
  #ask(command: ConfirmedCommand): Promise<void> {
    if (this.#ended || this.#table === null) return Promise.resolve()
    return new Promise((resolve) => {
      this.#waiters[command.type].push(resolve)
      this.#post(command)
    })
  }

  #post(command: WorkerCommand): void {
    if (this.#ended) return
    this.#supervisor.post(command)
    this.#wakeUp.wake()
  }

  #onMessage(report: WorkerReport): void {
    if (report.type === 'traces') this.#waiters.traces.shift()?.()
    else if (report.type === 'started') this.#threadId = report.threadId
    else if (report.type === 'standby') release(this.#waiters.standby)
    else if (report.type === 'pong') release(this.#waiters.ping)
    else if (report.type === 'table') {
      this.#traffic.settle(report.generation)
      this.#releaseTableWaiters(report.generation)
    } else if (report.type === 'mtu') {
      if (report.mtuBytes === this.#mtuBytes) release(this.#waiters.mtu)
    } else if (!this.#stopping) this.#options.onReport(report)
  }

  /** A table that was replaced by a later one will never be in force: its waiters are released with that one's. */
  #releaseTableWaiters(upTo: number): void {
    for (const [generation, resolve] of this.#tableWaiters) {
      if (generation > upTo) continue
      this.#tableWaiters.delete(generation)
      resolve()
    }
  }
}

function release(waiters: (() => void)[]): void {
  for (const resolve of waiters.splice(0)) resolve()
}

async function starterOf(driver: WorkerDriver): Promise<StartLoop> {
  if (driver !== 'raw') return startInThread
  // Loads native code, which only a running dataplane needs.
  return (await import('./main-thread.ts')).startOnMainThread
}
