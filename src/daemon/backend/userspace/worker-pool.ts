// The workers of the userspace dataplane: their start and stop, their table, and what they report. Counters and the
// generation of the table continue when a move replaces the workers.

import { getSystemErrorName } from 'node:util'
import { type OperatorSettings, WorkerGroup, type WorkerReport } from '../../../../dataplane/index.ts'
import { errno as errnos, type Feature, type FeatureName } from '../../../../dataplane/linux.ts'
import type { Log } from '../../../base/log.ts'
import { systemFileText } from '../../../base/text-input.ts'
import { ENCAPSULATIONS } from '../../../config/encapsulations.ts'
import { tunnelOf } from '../../../config/mtu.ts'
import type { RealtimeBlocker } from '../../../model/status/conditions/cpu.ts'
import { type Condition, condition } from '../../../model/status/conditions.ts'
import type { Scheduling } from '../../../model/status/daemon-status.ts'
import { ConditionLog } from '../../condition-log.ts'
import { ownLaunch } from '../../own-launch.ts'
import type { BackendReport } from '../backend.ts'
import { type LocalVtep, networkFor } from '../node.ts'
import type { RouteTools } from '../routes/peer-routes.ts'
import type { PlannedTable } from '../routes/table-additions.ts'
import { CardWatch } from './card-watch.ts'
import type { DeviceQueues } from './device-queues.ts'
import { findFeatures } from './driver-features.ts'
import { maxBacklogBytes, type QueueMemory } from './queue-memory.ts'
import { mayUseRealtime } from './realtime.ts'
import type { TunnelGsoSupervisor } from './tunnel-gso.ts'
import { senderFdsOf, socketsOfWorker, type UnderlaySockets } from './underlay-sockets.ts'
import { visibleNetwork } from './visible-network.ts'
import { RecentRejections, WorkerCounters } from './worker-counters.ts'

/** Time that a worker must run after repeated deaths until the node is ready again, milliseconds. */
const RECOVERY_MS = 3000

export interface WorkerPoolOptions extends Pick<RouteTools, 'clock' | 'log'> {
  readonly settings: OperatorSettings & QueueMemory
  /** Called when a worker cannot read the device any more. */
  readonly onDeviceFailed: (deviceName: string, errno: number) => void
  /** Called for each event that a worker reports. */
  readonly onChange: () => void
  /** Called when a worker moves packets after a second or more without one. */
  readonly onActive: () => void
  /** Called after workers stalled for so many milliseconds; resolves with whether they may resume. */
  readonly onStall: (stallMs: number) => Promise<boolean>
}

export interface WorkerDescriptors {
  readonly device: DeviceQueues
  readonly sockets: UnderlaySockets
  readonly tap: TunnelGsoSupervisor['tap'] | undefined
}

type WorkersReport = Pick<
  BackendReport,
  | 'features'
  | 'scheduling'
  | 'workerRestarts'
  | 'workerThreads'
  | 'rejectedSources'
  | 'tracer'
  | 'traffic'
  | 'pathLimits'
>

type PriorityReport = Extract<WorkerReport, { type: 'priority' }>

export class WorkerPool {
  readonly counters: WorkerCounters
  readonly priority: WorkerPriority
  readonly #options: WorkerPoolOptions
  readonly #rejections: RecentRejections
  readonly #card = new CardWatch()
  #group: WorkerGroup | null = null
  #generation = 0
  /** The last repeated death of a worker, and the boot time until which it counts. */
  #failing: { readonly reason: Condition; readonly untilMs: number } | null = null

  constructor(options: WorkerPoolOptions) {
    this.#options = options
    this.counters = new WorkerCounters(options.log)
    this.priority = new WorkerPriority(options.settings, options.log)
    this.#rejections = new RecentRejections(options.log)
  }

  /** `null` before the start, during a move, and after a stop. */
  get group(): WorkerGroup | null {
    return this.#group
  }

  /** Generation of the table in force, 0 before the first. */
  get generation(): number {
    return this.#generation
  }

  /** Set while workers die repeatedly. */
  get impairment(): Condition | null {
    const failing = this.#failing
    return failing !== null && this.#options.clock.bootMs() < failing.untilMs ? failing.reason : null
  }

  /** The workers read no packet before their first table. Resolves with the most segments that one send may carry. */
  async start(node: LocalVtep, { device, sockets, tap }: WorkerDescriptors): Promise<number> {
    const { settings } = this.#options
    const tunFds = device.queues.map(({ fd }) => fd)
    const descriptors = { tun: device.queues[0]!, receiving: sockets.receiving, underlayAddress: node.underlayAddress }
    const isUdp = ENCAPSULATIONS[node.encapsulation].protocol === 'udp'
    const { maxSegments, features } = await findFeatures(settings, { ...descriptors, isUdp })
    this.counters.begin(features)
    const warmUp = settings.warmUp && this.#generation === 0 // not during a move, when packets are waiting
    this.#group = await WorkerGroup.start({
      settings: {
        ...settings,
        ...nodeSettings(node, features),
        maxSegments,
        warmUp,
        datagramBatchesWithin: await visibleNetwork(node),
        rawPorts: sockets.rawPorts,
        backlogBytes: maxBacklogBytes(settings, settings.workers),
      },
      queues: Array.from({ length: settings.workers }, (_, worker) => {
        return { tunFd: tunFds[worker]!, tunWriteFd: device.writeFd, tap, ...socketsOfWorker(sockets, worker) }
      }),
      senderFds: senderFdsOf(sockets),
      // New workers receive the same table, which keeps its generation.
      generation: Math.max(this.#generation - 1, 0),
      onReport: (report) => this.#onReport(node.deviceName, report),
      onWorkerDeath: (error, delayMs) => this.#onDeath(node.deviceName, error, delayMs),
    })
    this.counters.open(this.#group)
    return maxSegments
  }

  async replaceTable(table: PlannedTable | null): Promise<void> {
    if (this.#group === null || table === null) return
    this.#generation = await this.#group.replaceTable(table.entries, table.additions)
  }

  async stop(): Promise<void> {
    await this.#group?.stop()
    this.counters.close()
    this.#group = null
  }

  /** Returns the notice that holds while the network card limits the rate. */
  cardLimit({ underlayInterface }: LocalVtep): Condition | null {
    return this.#card.check(this.counters.counters(), this.#options.clock.bootMs(), underlayInterface)
  }

  report(): WorkersReport {
    return {
      features: this.counters.features(),
      scheduling: this.priority.scheduling,
      workerRestarts: this.counters.workerRestarts(),
      workerThreads: this.#group?.workers.map(({ threadId }) => threadId) ?? [],
      rejectedSources: this.#rejections.list,
      tracer: {
        isStarted: this.#group !== null && this.#generation > 0,
        workers: () => this.#group?.workers.map(({ traces }) => traces) ?? [],
      },
      traffic: () => this.counters.traffic(),
      pathLimits: () => this.counters.pathLimits(),
    }
  }

  #onReport(deviceName: string, report: WorkerReport): void {
    const { log, onDeviceFailed, onChange } = this.#options
    onChange()
    if (report.type === 'device-failed') {
      onDeviceFailed(deviceName, report.errno)
    } else if (report.type === 'socket-failed') {
      log.error('socket-failed', `receiving failed (errno ${report.errno})`)
    } else if (report.type === 'warmed-up') {
      log.info('worker-warmed-up', 'warmed up a dataplane worker', { packets: report.packets })
    } else if (report.type === 'active') {
      this.#options.onActive()
    } else if (report.type === 'priority') {
      this.priority.note(report)
    } else if (report.type === 'stalled') {
      void this.#resume(report.stallMs)
    } else if (report.type === 'rejected-sources') {
      this.#rejections.note(report.rejectedSources)
    }
  }

  async #resume(stallMs: number): Promise<void> {
    if (await this.#options.onStall(stallMs)) this.#group?.resume()
  }

  #onDeath(deviceName: string, error: Error, delayMs: number): void {
    const { clock, log } = this.#options
    const next = delayMs === 0 ? 'restarting it' : `restarting it in ${delayMs} ms`
    log.error('worker-died', `a dataplane worker died, ${next}: ${error.message}`)
    if (delayMs === 0) return
    const reason = condition('worker-failing', deviceName, { cause: error.message })
    this.#failing = { reason, untilMs: clock.bootMs() + delayMs + RECOVERY_MS }
  }
}

/** The settings of workers that follow from the node and from the offloads that the kernel grants. */
export function nodeSettings(local: LocalVtep, features: readonly Feature[]) {
  const subnet = networkFor(local.networks, 'ipv4')?.subnet ?? null
  const ipv6Subnet = networkFor(local.networks, 'ipv6')?.subnet ?? null
  const isOn = (name: FeatureName) => features.some((feature) => feature.name === name && feature.on)
  return {
    encapsulation: tunnelOf(local.encapsulation),
    vni: local.vni,
    mac: local.mac,
    underlayAddress: local.underlayAddress,
    overlayAddress: subnet?.address ?? null,
    overlayIpv6: ipv6Subnet?.address ?? null,
    subnet,
    ipv6Subnet,
    mtuBytes: local.mtuBytes,
    mergeTcp: isOn('tun-gso-tcp4'),
    mergePastPush: true,
    mergeOnlyUdpFloods: true,
    mergeUdp: isOn('tun-gso-udp'),
  }
}

/** The scheduling that is in force for the workers, and the reason for which the kernel refuses real-time priority. */
export class WorkerPriority {
  readonly #settings: OperatorSettings
  readonly #conditionLog: ConditionLog
  readonly #isPermitted: () => boolean
  #isRealtime = false

  constructor(settings: OperatorSettings, log: Log, isPermitted = () => mayUseRealtime(readOwnProcFile)) {
    this.#settings = settings
    this.#conditionLog = new ConditionLog(log)
    this.#isPermitted = isPermitted
  }

  /** Takes the report of any worker: all have the same rights. */
  note(report: PriorityReport): void {
    this.#isRealtime = report.errno === 0
    this.#conditionLog.replace(this.#isRealtime ? [] : [this.#refused(report)])
  }

  get refusal(): Condition | null {
    return this.#conditionLog.conditions[0] ?? null
  }

  get scheduling(): Scheduling {
    const { workers, busyPollUs = 0, adaptivePolling = false } = this.#settings
    return { workers, priority: this.#isRealtime ? 'realtime' : 'normal', busyPollUs, adaptivePolling }
  }

  #refused(report: PriorityReport): Condition {
    const data = { obstacle: this.#blocker(report), error: getSystemErrorName(-report.errno) }
    return condition('realtime-refused', 'workers', { ...data, startedBy: ownLaunch().by })
  }

  /** The kernel answers all of these with EPERM (sched_setscheduler(2)). */
  #blocker({ errno, isFiltered }: PriorityReport): RealtimeBlocker {
    if (isFiltered) return 'filter'
    if (errno !== errnos.EPERM) return 'other'
    return this.#isPermitted() ? 'budget' : 'permission'
  }
}

function readOwnProcFile(name: string): string {
  return systemFileText(`/proc/self/${name}`)
}
