// The userspace dataplane as a backend: a TUN (device-supervisor.ts), UDP sockets (underlay-sockets.ts), workers between them,
// and their counters (worker-counters.ts). What the kernel may refuse is tried before the host is changed. Device, addresses
// and routes are checked whenever the host changes, as another process may have changed them.
//
// Longer than 400 lines: it orders start, move and stop of all these parts.

import { type OperatorSettings, WorkerGroup, type WorkerReport } from '../../../../dataplane/index.ts'
import type { Feature, FeatureName } from '../../../../dataplane/linux.ts'
import type { Log } from '../../../base/log.ts'
import { memoizeLast } from '../../../base/memoize.ts'
import { type CheckResult, Reconciler } from '../../../base/reconciler.ts'
import { SerialQueue } from '../../../base/serial-queue.ts'
import { SharedDescriptors } from '../../../base/shared-descriptors.ts'
import { tunnelOf } from '../../../config/mtu.ts'
import { removeOverlayLink } from '../../../host/overlay-link.ts'
import { requireNetworkAdmin } from '../../../host/process.ts'
import { refuseNetworkOverlap } from '../../../host/routes/network-overlap.ts'
import type { EngineState } from '../../../model/api/engine-state.ts'
import type { Lease } from '../../../model/lease/lease.ts'
import { ConditionLog } from '../../../model/status/condition-log.ts'
import { type Condition, condition } from '../../../model/status/conditions.ts'
import type { BackendReport, TunnelBackend } from '../backend.ts'
import { underlayGone } from '../host-conditions.ts'
import { type LocalVtep, networkFor, type VtepPlan } from '../node.ts'
import { ConflictingRouteWatch } from '../routes/conflicting-route-watch.ts'
import { allCarried } from '../routes/peer-route-plan.ts'
import type { RouteTools } from '../routes/peer-routes.ts'
import { DeviceSupervisor } from './device-supervisor.ts'
import { findFeatures } from './driver-features.ts'
import { configureDevice, findOwnVtep, refuseGroupPolicy, removeOwnVtep, transmitDropped } from './overlay-device.ts'
import { TableSupervisor } from './table-supervisor.ts'
import { TunnelGsoSupervisor } from './tunnel-gso.ts'
import {
  adoptSockets,
  closeSockets,
  entropyOf,
  offerSockets,
  openSockets,
  socketsOfWorker,
  type UnderlaySockets,
} from './underlay-sockets.ts'
import { RecentRejections, WorkerCounters } from './worker-counters.ts'

export interface UserspaceOptions {
  /** True if the VTEP that flanneld has left is replaced. Default: it is refused. */
  readonly replacesFlannel?: boolean
  readonly settings: OperatorSettings
  readonly tools: RouteTools
  /** Queues and sockets of a predecessor, and for a successor. Default: there is neither. */
  readonly descriptors?: SharedDescriptors
  /** Why `auto` chose this engine; default: the operator did. */
  readonly why?: string | null
  /** Called after workers stalled for so many milliseconds of CLOCK_MONOTONIC; resolves with whether they may resume. Default: they may. */
  readonly onStall?: (stallMs: number) => Promise<boolean>
}

/** Longest and shortest time between two checks, milliseconds. What cannot be read is read again after REST_MS. */
const RESYNC_MS = 30_000
const REST_MS = 1000
/** Time that a worker must run after repeated deaths until the node is ready again, milliseconds. */
const RECOVERY_MS = 3000

export class UserspaceBackend implements TunnelBackend {
  readonly #options: UserspaceOptions
  readonly #settings: OperatorSettings
  readonly #log: Log
  readonly #counters: WorkerCounters
  readonly #rejections: RecentRejections
  readonly #device: DeviceSupervisor
  readonly #table: TableSupervisor
  readonly #conflicts: ConflictingRouteWatch
  readonly #conditionLog: ConditionLog
  #node: LocalVtep | null = null
  #workers: WorkerGroup | null = null
  #sockets: UnderlaySockets | null = null
  #tunnelGso: TunnelGsoSupervisor | null = null
  /** A kernel VTEP of an earlier run has the name of the device. */
  #replacesVtep = false
  /** Resolves when the current move, if any, is complete. */
  #moved: Promise<void> = Promise.resolve()
  /** Set when a move failed after it had stopped the workers: there are none until the next move. */
  #stoppedEngine: Condition | null = null
  /** The last repeated death of a worker, and the boot time until which it counts. */
  #failingWorker: { readonly reason: Condition; readonly untilMs: number } | null = null
  #peers: readonly Lease[] = []
  readonly #allPending = memoizeLast(allCarried)
  readonly #allCounters = memoizeLast(allCounters)
  /** Generation of the table in force, 0 before the first. */
  #generation = 0
  /** Counters at the time when the workers ended. */
  #lastCounters: Readonly<Record<string, number>> = {}
  #loop: Reconciler | null = null
  /** Serializes updates and checks. */
  readonly #queue = new SerialQueue()

  constructor(options: UserspaceOptions) {
    const { settings, tools } = options
    const { log, table } = tools
    this.#options = options
    this.#settings = settings
    this.#log = log
    this.#counters = new WorkerCounters(log)
    this.#rejections = new RecentRejections(log)
    this.#device = new DeviceSupervisor(settings, log)
    this.#table = new TableSupervisor(tools)
    this.#conflicts = new ConflictingRouteWatch({ table, log })
    this.#conditionLog = new ConditionLog(log)
  }

  /** Opens sockets and device; the kernel removes a device made here with the process, until `start` has configured it. */
  async prepare(plan: VtepPlan): Promise<void> {
    requireNetworkAdmin(plan.deviceName)
    refuseGroupPolicy(plan)
    await refuseNetworkOverlap(plan)
    try {
      this.#replacesVtep = await findOwnVtep(plan, this.#options.replacesFlannel)
      if (this.#replacesVtep) await this.#device.openTrial()
      else await this.#open(plan)
    } catch (error) {
      await this.stop('keep')
      throw error
    }
  }

  async #open(plan: VtepPlan): Promise<void> {
    const { settings, descriptors = new SharedDescriptors() } = this.#options
    this.#sockets = (await adoptSockets(plan, settings, descriptors)) ?? (await openSockets(plan, settings, this.#log))
    offerSockets(plan.deviceName, () => this.#sockets, descriptors)
    descriptors.onStandby((isStandby) => this.#workers?.setStandby(isStandby))
    await this.#device.open(plan.deviceName, descriptors)
  }

  async start(node: LocalVtep): Promise<void> {
    if (this.#replacesVtep) {
      await removeOwnVtep(node.deviceName, this.#log)
      await this.#open(node)
    }
    const sockets = this.#sockets
    const [tun] = this.#device.queues
    if (tun === undefined || sockets === null) throw new Error('the backend is not prepared')
    this.#node = node
    await configureDevice(node, this.#log)
    if (this.#settings.tunnelGso) await this.#openTunnelGso(node)
    // The first table has the routes that the device has kept, so that a restart or takeover loses none of their packets.
    const [{ maxSegments }] = await Promise.all([this.#startWorkers(node, sockets), this.#table.read(node.deviceName)])
    await this.#device.keep(node)
    const { receivesMerged, receiveBufferBytes } = sockets.receiving[0]!
    this.#log.info('dataplane-started', `userspace dataplane on ${node.deviceName}`, {
      driver: this.#settings.driver,
      workers: this.#device.queues.length,
      entropy: entropyOf(sockets),
      offloads: tun.offloads,
      maxSegments,
      receivesMerged,
      receiveBufferBytes,
    })
    this.#startChecks()
    this.#table.watch(node.deviceName, this.#queue, () => this.#handOverTable())
  }

  async #openTunnelGso(node: LocalVtep): Promise<void> {
    this.#tunnelGso = await TunnelGsoSupervisor.open({
      settings: this.#settings,
      clock: this.#options.tools.clock,
      node: () => this.#node ?? node,
      peers: () => this.#peers,
      superPackets: () => this.#workers?.counters()['outbound.super-packets'] ?? 0,
      onFeature: (feature) => this.#counters.switch(feature),
    })
  }

  async #startWorkers(node: LocalVtep, sockets: UnderlaySockets): Promise<{ maxSegments: number }> {
    const { queues } = this.#device
    const descriptors = { tun: queues[0]!, receiving: sockets.receiving, underlayAddress: node.underlayAddress }
    const { maxSegments, features } = await findFeatures(this.#settings, descriptors)
    this.#counters.begin(features)
    const warmUp = this.#settings.warmUp && this.#generation === 0 // not during a move, when packets are waiting
    this.#workers = await WorkerGroup.start({
      settings: { ...this.#settings, ...nodeSettings(node, features), maxSegments, warmUp, rawPorts: sockets.rawPorts },
      queues: queues.map(({ fd }, index) => ({
        tunFd: fd,
        tap: this.#tunnelGso?.tap,
        ...socketsOfWorker(sockets, index),
      })),
      senderFds: sockets.sendingFds,
      // New workers receive the same table, which keeps its generation.
      generation: Math.max(this.#generation - 1, 0),
      onReport: (report) => this.#onWorkerReport(report),
      onWorkerDeath: (error, delayMs) => this.#onWorkerDeath(error, delayMs),
    })
    this.#counters.open(this.#workers)
    if (this.#options.descriptors?.isStandby) await this.#workers.setStandby(true)
    return { maxSegments }
  }

  update(node: LocalVtep): Promise<void> {
    const done = this.#queue.run(() => this.#updateNow(node)).finally(() => this.#loop?.kick())
    this.#moved = done.catch(() => {})
    return done
  }

  async #updateNow(node: LocalVtep): Promise<void> {
    const before = this.#node
    if (before === null) throw new Error('the backend is not started')
    const moved = { ...node, mtuBytes: before.mtuBytes }
    // Sockets are bound to the address, not to the interface, and cannot be opened a second time.
    if (node.underlayAddress !== before.underlayAddress || this.#stoppedEngine !== null) await this.#move(moved)
    else this.#node = moved
    if (node.mtuBytes !== before.mtuBytes) await this.#changeMtu(node, before.mtuBytes)
  }

  /** Opens new sockets first, which may fail; then starts workers with them and the existing device and peers. */
  async #move(node: LocalVtep): Promise<void> {
    if (this.#device.queues.length === 0) throw new Error('the backend is not started')
    const before = this.#node
    const opened = await openSockets(node, this.#settings, this.#log)
    try {
      await this.#stopWorkers()
      await this.#closeSockets()
      this.#sockets = opened
      this.#node = node
      await this.#startWorkers(node, opened)
      await this.#setPeersNow(this.#peers)
      this.#setStopped(null)
    } catch (error) {
      this.#setStopped(condition('engine-stopped', node.deviceName, {}))
      this.#node = before
      await this.#stopWorkers()
      await this.#closeSockets() // the next call opens them
      throw error
    }
  }

  /** No packet is lost: workers accept the larger size before the device sends it, and until after it has stopped. */
  async #changeMtu(node: LocalVtep, previousBytes: number): Promise<void> {
    const workers = this.#workers
    if (workers === null) throw new Error('the backend is not started')
    if (node.mtuBytes > previousBytes) await workers.setMtu(node.mtuBytes)
    await configureDevice(node, this.#log)
    await workers.setMtu(node.mtuBytes)
    this.#node = node
    this.#counters.tryAgain()
  }

  #setStopped(stopped: Condition | null): void {
    this.#stoppedEngine = stopped
    this.#conditionLog.replace(stopped === null ? [] : [stopped])
  }

  async #closeSockets(): Promise<void> {
    if (this.#sockets !== null) await closeSockets(this.#sockets)
    this.#sockets = null
  }

  async #stopWorkers(): Promise<void> {
    await this.#workers?.stop()
    this.#lastCounters = this.#readCounters()
    this.#counters.close()
    this.#workers = null
  }

  async setPeers(peers: readonly Lease[]): Promise<number> {
    await this.#moved // during a move there are no workers
    return this.#setPeersNow(peers)
  }

  async #setPeersNow(peers: readonly Lease[]): Promise<number> {
    if (this.#workers === null || this.#node === null) throw new Error('the backend is not started')
    this.#peers = peers
    this.#loop?.kick() // there may be routes that conflict with new peers
    this.#table.plan(peers, this.#node)
    await this.#handOverTable()
    await this.#tunnelGso?.recheck()
    return this.#generation
  }

  async #handOverTable(): Promise<void> {
    const { table } = this.#table
    if (this.#workers === null || table === null) return
    this.#generation = await this.#workers.replaceTable(table.entries, table.additions)
  }

  async stop(mode: 'keep' | 'remove'): Promise<void> {
    await this.#loop?.stop()
    await this.#table.stop()
    await this.#queue.idle()
    await this.#stopWorkers()
    await this.#tunnelGso?.close()
    this.#tunnelGso = null
    if (mode === 'remove' && this.#node !== null) await removeOverlayLink(this.#node.deviceName)
    await this.#device.close()
    await this.#closeSockets()
  }

  report(): BackendReport {
    const { driver, outerDf, sourceCheck } = this.#settings
    const node = this.#node
    const reason = this.#impairment()
    const unreadable = [this.#device.unreadable, this.#conflicts.unreadable ?? this.#table.unreadable]
    const conditions = [reason, ...unreadable, ...(this.#table.table?.conditions ?? [])].filter((one) => one !== null)
    return {
      dataplane: 'userspace',
      why: this.#options.why ?? null,
      driver,
      outerDf,
      sourceCheck,
      entropy: this.#sockets === null ? 'none' : entropyOf(this.#sockets),
      conditions,
      // The engine accepts all peers at once: single subnets are pending only by conflicting routes.
      paths: reason === null || node === null ? this.#conflicts.paths : this.#allPending(this.#peers, node, reason),
      features: this.#counters.features(),
      workerRestarts: this.#counters.workerRestarts(),
      workerThreads: this.#workers?.workers.map(({ threadId }) => threadId) ?? [],
      rejectedSources: this.#rejections.list,
      tracer: {
        isStarted: this.#workers !== null && this.#generation > 0,
        workers: () => this.#workers?.workers.map(({ traces }) => traces) ?? [],
      },
      counters: () => this.#readCounters(),
      traffic: () => this.#counters.traffic(),
      pathLimits: () => this.#counters.pathLimits(),
      engines: () => (node === null || this.#workers === null ? [] : [this.#engineState(node)]),
    }
  }

  #engineState(node: LocalVtep): EngineState {
    return {
      settings: { ...this.#settings, ...nodeSettings(node, this.#counters.features()) },
      port: node.port,
      entries: this.#table.table?.entries ?? [],
      additions: this.#table.table?.additions,
      generation: this.#generation,
      pathLimits: [...this.#counters.pathLimits()],
    }
  }

  #readCounters(): Readonly<Record<string, number>> {
    if (this.#workers === null || this.#node === null) return this.#lastCounters
    const lost = transmitDropped(this.#node.deviceName)
    return this.#allCounters(this.#counters.counters(), lost, this.#sockets?.missingPorts ?? 0)
  }

  /** The condition that stops all packets, `null` without one. */
  #impairment(): Condition | null {
    const gone = this.#node === null ? null : underlayGone(this.#node)
    const failing = this.#failingWorker
    const isFailing = failing !== null && this.#options.tools.clock.bootMs() < failing.untilMs
    return gone ?? this.#stoppedEngine ?? this.#device.impairment ?? (isFailing ? failing.reason : null)
  }

  #onWorkerReport(report: WorkerReport): void {
    if (report.type === 'device-failed') {
      this.#device.lose(this.#node?.deviceName ?? '', report.errno)
    } else if (report.type === 'socket-failed') {
      this.#log.error('socket-failed', `receiving failed (errno ${report.errno})`)
    } else if (report.type === 'warmed-up') {
      this.#log.info('worker-warmed-up', 'warmed up a dataplane worker', { packets: report.packets })
    } else if (report.type === 'stalled') {
      void this.#resume(report.stallMs)
    } else if (report.type === 'rejected-sources') {
      this.#rejections.note(report.rejectedSources)
    }
  }

  async #resume(stallMs: number): Promise<void> {
    const { onStall } = this.#options
    if (onStall === undefined || (await onStall(stallMs))) this.#workers?.resume()
  }

  #onWorkerDeath(error: Error, delayMs: number): void {
    const next = delayMs === 0 ? 'restarting it' : `restarting it in ${delayMs} ms`
    this.#log.error('worker-died', `a dataplane worker died, ${next}: ${error.message}`)
    if (delayMs === 0) return
    const reason = condition('worker-failing', this.#node?.deviceName ?? '', { cause: error.message })
    this.#failingWorker = { reason, untilMs: this.#options.tools.clock.bootMs() + delayMs + RECOVERY_MS }
  }

  #startChecks(): void {
    const { clock, watch } = this.#options.tools
    this.#loop = new Reconciler({
      clock,
      watch,
      queue: this.#queue,
      check: () => this.#check(),
      probe: { everyMs: REST_MS, isIntact: () => this.#impairment() === null },
      intervalMs: RESYNC_MS,
      restMs: REST_MS,
    })
    this.#loop.kick() // a change before the monitor started was not reported
  }

  async #check(): Promise<CheckResult> {
    const workers = this.#workers
    const node = this.#node
    if (node === null) return 'in-sync'
    if (this.#stoppedEngine !== null) {
      // Back to the previous address; the next update tries the new one.
      await this.#move(node).catch(() => {})
      return 'in-sync'
    }
    if (workers === null) return 'in-sync'
    const isDeviceRead = await this.#device.repair(node, (fds) => workers.replaceDevice(fds))
    const areRoutesRead = await this.#conflicts.check(node, this.#peers)
    return isDeviceRead && areRoutesRead ? 'in-sync' : { retryInMs: REST_MS }
  }
}

/** `lost`: packets that the kernel lost before the engine could read them. */
function allCounters(ofWorkers: Readonly<Record<string, number>>, lost: number, missingPorts: number) {
  return { ...ofWorkers, 'outbound.lost.tun-queue-full': lost, 'downgrade.source-ports': missingPorts }
}

/** The settings of workers that follow from the node and from the offloads that the kernel grants. */
function nodeSettings(local: LocalVtep, features: readonly Feature[]) {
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
    mergeUdp: isOn('tun-gso-udp'),
  }
}
