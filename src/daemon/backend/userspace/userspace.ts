// The userspace dataplane as a backend: orders start, move and stop of a TUN (device-supervisor.ts), UDP sockets
// (underlay-sockets.ts) and the workers between them (worker-supervisor.ts). What the kernel may refuse is tried before the host
// is changed. Device, addresses and routes are checked whenever the host changes, as another process may have changed them.

import type { OperatorSettings } from '../../../../dataplane/index.ts'
import type { Log } from '../../../base/log.ts'
import { memoizeLast } from '../../../base/memoize.ts'
import { type CheckResult, Reconciler, SAFETY_CHECK_MS } from '../../../base/reconciler.ts'
import { SerialQueue } from '../../../base/serial-queue.ts'
import { SharedDescriptors } from '../../../base/shared-descriptors.ts'
import { ENCAPSULATIONS } from '../../../config/encapsulations.ts'
import { addressHolders } from '../../../host/interface.ts'
import { removeOverlayLink } from '../../../host/overlay-link.ts'
import { requireNetworkAdmin } from '../../../host/process.ts'
import { refuseNetworkOverlap } from '../../../host/routes/network-overlap.ts'
import type { EngineState } from '../../../model/api/engine-state.ts'
import type { Lease } from '../../../model/lease/lease.ts'
import { type Condition, condition } from '../../../model/status/conditions.ts'
import { ConditionLog } from '../../condition-log.ts'
import type { BackendReport, TunnelBackend } from '../backend.ts'
import { underlayGone } from '../host-conditions.ts'
import type { LocalVtep, VtepPlan } from '../node.ts'
import { ConflictingRouteWatch } from '../routes/conflicting-route-watch.ts'
import { allCarried } from '../routes/peer-route-plan.ts'
import type { RouteTools } from '../routes/peer-routes.ts'
import type { TablePolicy } from '../routes/table-additions.ts'
import { BatchSupervisor } from './batch-supervisor.ts'
import { DeviceSupervisor } from './device-supervisor.ts'
import { openTunnelGso } from './open-tunnel-gso.ts'
import { findOwnVtep, refuseGroupPolicy, removeOwnVtep, transmitDropped } from './overlay-device.ts'
import type { QueueMemory } from './queue-memory.ts'
import { TableSupervisor } from './table-supervisor.ts'
import type { TunnelGsoSupervisor } from './tunnel-gso.ts'
import {
  adoptSockets,
  closeSockets,
  entropyOf,
  offerSockets,
  openSockets,
  type UnderlaySockets,
} from './underlay-sockets.ts'
import { nodeSettings, WorkerPool } from './worker-pool.ts'

export interface UserspaceOptions {
  /** True if the VTEP that flanneld has left is replaced. Default: it is refused. */
  readonly replacesFlannel?: boolean
  /** False if the operator has turned off all probes of peers, with `--peer-keepalive 0`. Default: true. */
  readonly mayProbe?: boolean
  readonly settings: OperatorSettings & TablePolicy & QueueMemory
  readonly tools: RouteTools
  /** Queues and sockets of a predecessor, and for a successor. Default: there is neither. */
  readonly descriptors?: SharedDescriptors
  /** Receives the function that pings the workers. Default: they are not watched. */
  readonly liveness?: { watch(ping: () => Promise<void> | undefined): void }
  /** Called when the report changes without a line in the log, as when packets move again. */
  readonly onChange?: () => void
  /** Why `auto` chose this engine; default: the operator did. */
  readonly why?: string | null
  /** Called after workers stalled for so many milliseconds of CLOCK_MONOTONIC; resolves with whether they may resume. Default: they may. */
  readonly onStall?: (stallMs: number) => Promise<boolean>
}

/** Shortest time between two checks, and their interval while something is wrong or cannot be read; milliseconds. */
const REST_MS = 1000

interface Started {
  readonly name: 'started'
  /** Replaced by a move, and by a change of the MTU. */
  node: LocalVtep
  /** `null` where tunnel GSO is not used. */
  tunnelGso: TunnelGsoSupervisor | null
  readonly batches: BatchSupervisor
  /** Set when a move failed after it had stopped the workers: there are none until the next move. */
  stoppedEngine: Condition | null
}

/**
 * `held-by-vtep`: a kernel VTEP of an earlier run has the name and the port, so nothing is open yet. A stop leaves the phase
 * as it is: the last report shows what the backend was.
 */
type Phase =
  { readonly name: 'new' | 'held-by-vtep' } | { readonly name: 'open'; readonly sockets: UnderlaySockets } | Started

export class UserspaceBackend implements TunnelBackend {
  readonly #options: UserspaceOptions
  readonly #settings: OperatorSettings & QueueMemory
  readonly #log: Log
  readonly #device: DeviceSupervisor
  readonly #workers: WorkerPool
  readonly #table: TableSupervisor
  readonly #conflicts: ConflictingRouteWatch
  readonly #conditionLog: ConditionLog
  #phase: Phase = { name: 'new' }
  /** The sockets that are open; a move replaces them. */
  #sockets: UnderlaySockets | null = null
  /** Resolves when the current move, if any, is complete. */
  #moved: Promise<void> = Promise.resolve()
  #peers: readonly Lease[] = []
  readonly #allPending = memoizeLast(allCarried)
  readonly #allCounters = memoizeLast(allCounters)
  /** Counters at the time when the workers ended. */
  #lastCounters: Readonly<Record<string, number>> = {}
  #loop: Reconciler | null = null
  /** Serializes updates and checks. */
  readonly #queue = new SerialQueue()

  constructor(options: UserspaceOptions) {
    const { settings, tools, onStall = async () => true } = options
    const { clock, log, table } = tools
    this.#options = options
    this.#settings = settings
    this.#log = log
    this.#device = new DeviceSupervisor(settings, log)
    const onDeviceFailed = (deviceName: string, errno: number) => {
      this.#device.lose(deviceName, errno)
      this.#loop?.kick()
    }
    const onChange = () => options.onChange?.()
    const onActive = () => {
      if (this.#phase.name !== 'started') return
      this.#phase.tunnelGso?.wake()
      this.#phase.batches.wake()
    }
    this.#workers = new WorkerPool({ settings, clock, log, onStall, onDeviceFailed, onChange, onActive })
    this.#table = new TableSupervisor(tools, settings)
    this.#conflicts = new ConflictingRouteWatch({ table, log })
    this.#conditionLog = new ConditionLog(log)
    options.liveness?.watch(() => this.#workers.group?.ping())
  }

  /** Opens sockets and device; the kernel removes a device made here with the process, until `start` has configured it. */
  async prepare(plan: VtepPlan): Promise<void> {
    requireNetworkAdmin(plan.deviceName)
    refuseGroupPolicy(plan)
    await refuseNetworkOverlap(plan)
    try {
      if (await findOwnVtep(plan, this.#options.replacesFlannel)) {
        await this.#device.openProbe()
        this.#phase = { name: 'held-by-vtep' }
      } else {
        await this.#open(plan)
      }
    } catch (error) {
      await this.stop('keep')
      throw error
    }
  }

  async #open(plan: VtepPlan): Promise<void> {
    const { settings, descriptors = new SharedDescriptors() } = this.#options
    const sockets = (await adoptSockets(plan, settings, descriptors)) ?? (await openSockets(plan, settings, this.#log))
    this.#sockets = sockets
    offerSockets(plan.deviceName, () => this.#sockets, descriptors)
    descriptors.onStandby((isStandby) => this.#workers.group?.setStandby(isStandby))
    await this.#device.open(plan.deviceName, descriptors)
    this.#phase = { name: 'open', sockets }
  }

  async start(node: LocalVtep): Promise<void> {
    if (this.#phase.name === 'held-by-vtep') {
      await removeOwnVtep(node.deviceName, this.#log)
      await this.#open(node)
    }
    await addressHolders.useNetlink()
    if (this.#phase.name !== 'open') throw new Error('the backend is not prepared')
    const { sockets } = this.#phase
    const batches = new BatchSupervisor({
      ...this.#options.tools,
      mayProbe: this.#settings.udpGso === 'auto' && this.#options.mayProbe !== false,
      workers: this.#workers,
      node: () => started.node,
      peerCount: () => this.#peers.length,
      engine: () => this.#engineState(started.node),
    })
    const started: Started = { name: 'started', node, tunnelGso: null, batches, stoppedEngine: null }
    this.#phase = started
    await this.#device.configure(node)
    if (this.#settings.tunnelGso !== 'off') started.tunnelGso = await this.#openTunnelGso(started)
    // The first table has the routes that the device has kept, so that a restart or takeover loses none of their packets.
    const [maxSegments] = await Promise.all([
      this.#startWorkers(started, sockets),
      this.#table.read(
        node.deviceName,
        node.networks.map(({ network }) => network),
      ),
    ])
    await this.#device.keep(node)
    const { receivesMerged, receiveBufferBytes } = sockets.receiving[0]!
    this.#log.info('dataplane-started', `userspace dataplane on ${node.deviceName}`, {
      driver: this.#settings.driver,
      workers: this.#settings.workers,
      queues: this.#device.opened.queues.length,
      entropy: entropyOf(sockets),
      adaptiveSourcePorts: this.#settings.adaptiveSourcePorts === true,
      adaptivePolling: this.#settings.adaptivePolling === true,
      offloads: this.#device.opened.queues[0]!.offloads,
      maxSegments,
      receivesMerged,
      receiveBufferBytes,
    })
    this.#startChecks(started)
    this.#table.watch(node.deviceName, this.#queue, () => this.#workers.replaceTable(this.#table.table))
  }

  #openTunnelGso(started: Started): Promise<TunnelGsoSupervisor | null> {
    const { clock, watch } = this.#options.tools
    return openTunnelGso({
      settings: this.#settings,
      clock,
      watch,
      node: () => started.node,
      peers: () => this.#peers,
      counters: () => this.#workers.group?.counters() ?? {},
      onFeature: (feature) => this.#workers.counters.switch(feature),
    })
  }

  async #startWorkers({ node, tunnelGso }: Started, sockets: UnderlaySockets): Promise<number> {
    const maxSegments = await this.#workers.start(node, { device: this.#device.opened, sockets, tap: tunnelGso?.tap })
    if (this.#options.descriptors?.isStandby) await this.#workers.group?.setStandby(true)
    return maxSegments
  }

  /** @throws Error before the start and after a stop */
  #running(): Started {
    if (this.#phase.name !== 'started' || this.#loop === null) throw new Error('the backend is not started')
    return this.#phase
  }

  update(node: LocalVtep): Promise<void> {
    const done = this.#queue.run(() => this.#updateNow(node)).finally(() => this.#loop?.kick())
    this.#moved = done.catch(() => {})
    return done
  }

  async #updateNow(node: LocalVtep): Promise<void> {
    const started = this.#running()
    const before = started.node
    const moved = { ...node, mtuBytes: before.mtuBytes }
    // Sockets are bound to the address, not to the interface, and cannot be opened a second time.
    if (node.underlayAddress !== before.underlayAddress || started.stoppedEngine !== null)
      await this.#move(started, moved)
    else started.node = moved
    if (node.mtuBytes !== before.mtuBytes) await this.#changeMtu(started, node)
  }

  /** Opens new sockets first, which may fail; then starts workers with them and the existing device and peers. */
  async #move(started: Started, node: LocalVtep): Promise<void> {
    const before = started.node
    const opened = await openSockets(node, this.#settings, this.#log)
    try {
      await this.#stopWorkers()
      await this.#closeSockets()
      this.#sockets = opened
      started.node = node
      await this.#startWorkers(started, opened)
      await this.#setPeersNow(started, this.#peers)
      this.#setStopped(started, null)
    } catch (error) {
      this.#setStopped(started, condition('engine-stopped', node.deviceName, {}))
      started.node = before
      await this.#stopWorkers()
      await this.#closeSockets() // the next call opens them
      throw error
    }
  }

  /** No packet is lost: workers accept the larger size before the device sends it, and until after it has stopped. */
  async #changeMtu(started: Started, node: LocalVtep): Promise<void> {
    const { group, counters } = this.#workers
    if (node.mtuBytes > started.node.mtuBytes) await group?.setMtu(node.mtuBytes)
    await this.#device.configure(node)
    await group?.setMtu(node.mtuBytes)
    started.node = node
    counters.tryAgain()
  }

  #setStopped(started: Started, stopped: Condition | null): void {
    started.stoppedEngine = stopped
    this.#conditionLog.replace([stopped])
  }

  async #closeSockets(): Promise<void> {
    if (this.#sockets !== null) await closeSockets(this.#sockets)
    this.#sockets = null
  }

  async #stopWorkers(): Promise<void> {
    if (this.#workers.group === null) return
    await this.#workers.stop()
    this.#lastCounters = this.#readCounters()
  }

  async setPeers(peers: readonly Lease[]): Promise<number> {
    await this.#moved // during a move there are no workers
    return this.#setPeersNow(this.#running(), peers)
  }

  async #setPeersNow({ node, tunnelGso, batches }: Started, peers: readonly Lease[]): Promise<number> {
    if (this.#workers.group === null) throw new Error('no dataplane worker is running')
    this.#peers = peers
    this.#loop?.kick() // there may be routes that conflict with new peers
    await this.#workers.replaceTable(this.#table.plan(peers, node))
    batches.onPeers()
    await tunnelGso?.recheck()
    return this.#workers.generation
  }

  async stop(mode: 'keep' | 'remove'): Promise<void> {
    await this.#loop?.stop()
    this.#loop = null
    await this.#table.stop()
    await this.#queue.idle()
    await this.#stopWorkers()
    const phase = this.#phase
    if (phase.name === 'started') {
      phase.batches.stop()
      await phase.tunnelGso?.close()
      phase.tunnelGso = null
      if (mode === 'remove') await removeOverlayLink(phase.node.deviceName)
    }
    await this.#device.close()
    await this.#closeSockets()
  }

  report(): BackendReport {
    const { driver, outerDf, sourceCheck } = this.#settings
    const started = this.#phase.name === 'started' ? this.#phase : null
    const reason = started === null ? null : this.#impairment(started)
    const unreadable = [this.#device.unreadable, this.#conflicts.unreadable ?? this.#table.unreadable]
    const conditions = [
      reason,
      ...unreadable,
      ...(this.#table.table?.conditions ?? []),
      this.#workers.priority.refusal,
      started?.batches.condition ?? null,
      started === null ? null : this.#workers.cardLimit(started.node),
    ].filter((found) => found !== null)
    return {
      dataplane: 'userspace',
      why: this.#options.why ?? null,
      driver,
      outerDf: started !== null && ENCAPSULATIONS[started.node.encapsulation].copiesDfAndTtl ? 'set' : outerDf,
      sourceCheck,
      entropy: this.#sockets === null ? 'none' : entropyOf(this.#sockets),
      sourcePorts: this.#sockets?.sourcePorts,
      conditions,
      // The engine accepts all peers at once: single subnets are pending only by conflicting routes.
      paths:
        started === null || reason === null
          ? this.#conflicts.paths
          : this.#allPending(this.#peers, started.node, reason),
      ...this.#workers.report(),
      counters: () => (this.#workers.group === null ? this.#lastCounters : this.#readCounters()),
      engines: () => (started === null || this.#workers.group === null ? [] : [this.#engineState(started.node)]),
    }
  }

  #engineState(node: LocalVtep): EngineState {
    const { counters, generation } = this.#workers
    return {
      settings: { ...this.#settings, ...nodeSettings(node, counters.features()) },
      port: node.port,
      entries: this.#table.table?.entries ?? [],
      additions: this.#table.table?.additions,
      generation,
      pathLimits: [...counters.pathLimits()],
    }
  }

  #readCounters(): Readonly<Record<string, number>> {
    const lost = this.#phase.name === 'started' ? transmitDropped(this.#phase.node.deviceName) : 0
    return this.#allCounters(this.#workers.counters.counters(), lost, this.#sockets?.missingPorts ?? 0)
  }

  /** The condition that stops all packets, `null` without one. */
  #impairment({ node, stoppedEngine }: Started): Condition | null {
    return underlayGone(node) ?? stoppedEngine ?? this.#device.impairment ?? this.#workers.impairment
  }

  #startChecks(started: Started): void {
    const { clock, watch } = this.#options.tools
    this.#loop = new Reconciler({
      clock,
      watch,
      queue: this.#queue,
      check: () => this.#check(started),
      intervalMs: SAFETY_CHECK_MS,
      restMs: REST_MS,
    })
    this.#loop.kick() // a change before the monitor started was not reported
  }

  async #check(started: Started): Promise<CheckResult> {
    const { node, stoppedEngine } = started
    if (stoppedEngine !== null) {
      // Back to the previous address; the next update tries the new one.
      await this.#move(started, node).catch(() => {})
      return { retryInMs: REST_MS }
    }
    started.batches.onHostChange()
    const isDeviceRead = await this.#device.repair(node, (...fds) => this.#workers.group?.replaceDevice(...fds))
    const areRoutesRead = await this.#conflicts.check(node, this.#peers)
    return isDeviceRead && areRoutesRead && this.#impairment(started) === null ? 'in-sync' : { retryInMs: REST_MS }
  }
}

/** `lost`: packets that the kernel lost before the engine could read them. */
function allCounters(ofWorkers: Readonly<Record<string, number>>, lost: number, missingPorts: number) {
  return { ...ofWorkers, 'outbound.lost.tun-queue-full': lost, 'downgrade.source-ports': missingPorts }
}
