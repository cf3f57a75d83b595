// One WireGuard device of the node, with its addresses, routes, key and peers. Each check reads the device and changes only
// what differs, so a device of an earlier daemon keeps its sessions.
import { FlanneletteError } from '../../../base/errors.ts'
import { memoizeLast } from '../../../base/memoize.ts'
import { type CheckResult, SAFETY_CHECK_MS, type Watch } from '../../../base/reconciler.ts'
import type { WireguardConfig } from '../../../config/backend-config.ts'
import { hostFailureOf } from '../../../host/command.ts'
import { readLink } from '../../../host/ip.ts'
import { RouteConflictError } from '../../../host/overlay-link.ts'
import { refuseNetworkOverlap } from '../../../host/routes/network-overlap.ts'
import { DEVICE_ALIAS } from '../../../host/routes/route-entry.ts'
import { type Lease, subnetTexts } from '../../../model/lease/lease.ts'
import { type Condition, condition } from '../../../model/status/conditions.ts'
import type { PeerPaths } from '../../../model/status/peer-paths.ts'
import { ConditionLog } from '../../condition-log.ts'
import type { BackendReport, PeerSession, TunnelBackend } from '../backend.ts'
import { hostUnreadable, underlayGone } from '../host-conditions.ts'
import type { LocalVtep, VtepPlan } from '../node.ts'
import { ReconciledBackend } from '../reconciled-backend.ts'
import { emptyReport, mergeReports } from '../report.ts'
import { ConflictingRouteWatch } from '../routes/conflicting-route-watch.ts'
import { allCarried } from '../routes/peer-route-plan.ts'
import type { RouteTools } from '../routes/peer-routes.ts'
import { tryPortInBothFamilies } from '../tunnel-port.ts'
import { configureDevice, isConfigured } from '../userspace/overlay-device.ts'
import { type DeviceState, implementationOf, UnsuitableProgramError, type WireguardDevice } from './device.ts'
import { findHub, type Hub, type HubCandidates, stopRedirects } from './hub.ts'
import { EndpointsFile } from './known-endpoints.ts'
import { PeerTable } from './peer-table.ts'
import { deleteDevice } from './program-process.ts'
import { wantedPeers, withUniqueKeys } from './wanted-peers.ts'

/** The default of a TUN; the kernel's device has no queue. */
const QUEUE_PACKETS = 500
const CHECKS = { intervalMs: 5000, restMs: 100, retryMs: 200 } as const
/** Time after a change of peers until the next read, which finds their handshakes, milliseconds. */
const AFTER_CHANGE_MS = 500
/** Time between two reads for each peer, milliseconds: a read of thousands of peers takes long. */
const INTERVAL_PER_PEER_MS = 2

export interface WireguardTunnelOptions {
  readonly name: string
  readonly device: WireguardDevice
  readonly config: WireguardConfig
  readonly privateKey: () => string
  readonly knownNodes: () => HubCandidates
  /** The name of the program, for messages. */
  readonly program: string
  readonly tools: RouteTools
  /** Default: the endpoints of peers do not outlast a reboot. */
  readonly stateDirectory?: string | undefined
}

interface Running {
  node: LocalVtep
}

export class WireguardTunnel extends ReconciledBackend<LocalVtep, Running> implements TunnelBackend {
  readonly #options: WireguardTunnelOptions
  readonly #table: PeerTable
  readonly #endpointsFile: EndpointsFile | null
  readonly #routeWatch: ConflictingRouteWatch
  readonly #conditionLog: ConditionLog
  readonly #wanted = memoizeLast(wantedPeers)
  readonly #allPending = memoizeLast(allCarried)
  readonly #pendingPaths = memoizeLast(pendingPaths)
  /** Why the last check failed. */
  #fault: Condition | null = null
  /** True until each peer was sent a message from the present underlay address. */
  #contactsAll = true
  #restarts = 0
  /** `null` without `Backend.Hub`, and until a check has looked for it on the present device. */
  #hub: Hub | null = null
  /** Boot-clock time at which a host with many routes has them read again. A change of the host resets it. */
  #routesDueMs = 0
  #routedPeers: readonly Lease[] | null = null

  constructor(options: WireguardTunnelOptions) {
    super()
    this.#options = options
    const { name, config, stateDirectory, tools } = options
    this.#endpointsFile = stateDirectory === undefined ? null : new EndpointsFile(stateDirectory, name, tools.log)
    this.#table = new PeerTable(name, config, this.#endpointsFile?.read())
    this.#routeWatch = new ConflictingRouteWatch(options.tools)
    this.#conditionLog = new ConditionLog(options.tools.log)
  }

  async prepare(plan: VtepPlan): Promise<void> {
    const { name, device } = this.#options
    device.requireTools()
    await refuseNetworkOverlap(plan)
    if ((await readLink(name)) === null) await tryPortInBothFamilies(plan)
  }

  async start(node: LocalVtep): Promise<void> {
    const { name, device, tools } = this.#options
    const isNew = (await readLink(name)) === null
    try {
      await this.#repair(node)
      const state = await device.read()
      await this.#setKeyAndPort(node, state)
    } catch (error) {
      const isUnsuitable = error instanceof UnsuitableProgramError
      // The start reports its own failure, and the next one takes a device that is left.
      if (isNew || isUnsuitable) await this.stop('remove').catch(() => {})
      if (isNew || !isUnsuitable || (await readLink(name)) !== null) throw error
      // The program was that of an earlier run. The one that the flags name may be another.
      return this.start(node)
    }
    const watch = (kick: () => void) => this.#watchHost(kick)
    this.startChecks({ node }, { ...CHECKS, clock: tools.clock, watch })
  }

  #watchHost(kick: () => void): Watch {
    const { name, tools } = this.#options
    const ofRoutes = tools.watch(() => {
      this.#routesDueMs = 0
    })
    // A repair that fails changes the link itself, and must not cut its back-off short.
    const ofDevice = tools.watch(kick, (line) => this.#fault === null && line.includes(name))
    return {
      stop: () => {
        ofRoutes.stop()
        ofDevice.stop()
      },
    }
  }

  /** The sessions are read every few seconds, which is too often for a large routing table. */
  #areRoutesDue(): boolean {
    const { hasManyRoutes, unreadable } = this.#routeWatch
    if (!hasManyRoutes || unreadable !== null || this.#fault !== null) return true
    return this.peers !== this.#routedPeers || this.#options.tools.clock.bootMs() >= this.#routesDueMs
  }

  /**
   * The device listens on all addresses of the host, so only peers have to learn a new one. After a failure the next check
   * configures the device for the new node.
   */
  protected async move(running: Running, node: LocalVtep): Promise<void> {
    this.#contactsAll ||= node.underlayAddress !== running.node.underlayAddress
    running.node = node
    await configureDevice(node, QUEUE_PACKETS, this.#options.tools.log)
  }

  protected async remove(): Promise<void> {
    const { name } = this.#options
    if ((await readLink(name))?.ifalias === DEVICE_ALIAS) await deleteDevice(name)
  }

  report(): BackendReport {
    const { name, device, program } = this.#options
    const report = { ...emptyReport('wireguard'), driver: device.implementation }
    if (this.running === null) return report
    const { node } = this.running
    const gone = underlayGone(node)
    const blocker = (this.#fault?.code === 'host-unreadable' ? null : this.#fault) ?? gone
    const restarted =
      this.#restarts === 0 ? null : condition('wireguard-restarted', name, { program, times: this.#restarts })
    const paths =
      blocker === null || this.peers === null
        ? this.#pendingPaths(this.#table.pending)
        : this.#allPending(this.peers, node, blocker)
    const conditions = [this.#fault, gone, this.#routeWatch.unreadable, restarted, this.#hubFault()].filter(
      (fault) => fault !== null,
    )
    const counters = () => ({ 'wireguard.restarts': this.#restarts })
    return mergeReports({ ...report, conditions, paths, counters }, { paths: this.#routeWatch.paths })
  }

  #hubFault(): Condition | null {
    const hub = this.#hub
    if (hub?.kind === 'peer') return this.#table.hubFault(hub)
    if (hub?.kind !== 'unknown') return null
    return condition('hub-unknown', this.#options.config.hub!, { candidates: hub.candidates })
  }

  /** The session of this device with the holder of a lease; empty without one. */
  sessionsOf(lease: Lease): PeerSession[] {
    return subnetTexts(lease).flatMap((subnet) => this.#table.sessionOf(subnet) ?? [])
  }

  protected async check({ node }: Running): Promise<CheckResult> {
    const { name, tools } = this.#options
    const readsRoutes = this.#areRoutesDue()
    if (readsRoutes) this.#routesDueMs = tools.clock.bootMs() + SAFETY_CHECK_MS
    this.#routedPeers = this.peers
    let hasChanged = false
    try {
      const isSetUp = !readsRoutes || (await isConfigured(node))
      const state = await this.#readOrRepair(node, isSetUp)
      const peers = await this.#setKeyAndPort(node, state)
      hasChanged = await this.#setPeers(node, peers)
      this.#fault = null
    } catch (error) {
      this.#fault = faultOf(name, error)
    }
    const leases = this.peers ?? []
    const isPeer = (subnet: string) => leases.some((lease) => subnetTexts(lease).includes(subnet))
    this.#conditionLog.replace([this.#fault, ...this.#table.pending], isPeer)
    if (this.#fault !== null) return 'retry'
    if (readsRoutes) await this.#routeWatch.check(node, leases)
    const intervalMs = leases.length * INTERVAL_PER_PEER_MS
    if (intervalMs > CHECKS.intervalMs) return { retryInMs: intervalMs }
    return hasChanged ? { retryInMs: AFTER_CHANGE_MS } : 'in-sync'
  }

  /** Reads the device, after a repair if it needs one. Only a repair starts `ip`. */
  async #readOrRepair(node: LocalVtep, isSetUp: boolean): Promise<DeviceState> {
    const { name, device, program, tools } = this.#options
    if (device.implementation === 'kernel' && isSetUp) {
      return device.read().catch((cause: unknown) => Promise.reject(new UnreadableError('unreadable', { cause })))
    }
    const isIntact = this.#fault === null && isSetUp
    const state = isIntact ? await device.read().catch(() => null) : null
    if (state !== null) return state
    if (await this.#repair(node)) {
      this.#restarts += 1
      tools.log.warn('wireguard-restarted', `restarted ${program} for ${name}: it had exited, or did not answer`)
    } else if (this.#fault === null && !isIntact) {
      tools.log.warn('device-restored', `another process changed ${name}; restored`)
    }
    this.#contactsAll = true
    this.#hub = null
    return device.read()
  }

  /** Resolves with whether a program was started. */
  async #repair(node: LocalVtep): Promise<boolean> {
    const { name, device, tools } = this.#options
    const link = await readLink(name)
    const isOther = link !== null && implementationOf(link) !== device.implementation
    if (isOther) {
      const by = device.implementation === 'kernel' ? "the kernel's device" : 'the device of a program'
      tools.log.warn('device-recreated', `replaced ${name} by ${by}; packets are lost for a moment`)
      await deleteDevice(name)
    }
    const hasStarted = await device.ensure(isOther ? null : link)
    await configureDevice(node, QUEUE_PACKETS, tools.log)
    return hasStarted
  }

  /** Resolves with the peers that are left: sessions under another key are void. */
  async #setKeyAndPort(node: LocalVtep, state: DeviceState): Promise<DeviceState['peers']> {
    const { port } = node
    const { device, program } = this.#options
    const privateKey = this.#options.privateKey()
    if (state.port !== port) {
      await tryPortInBothFamilies(node)
      await device.apply({ port, removed: [], changed: [] })
    }
    if (state.privateKey === privateKey) return state.peers
    await device.apply({ privateKey, removed: [...state.peers.keys()], changed: [] })
    if ((await device.read()).privateKey === null) throw new UnsuitableProgramError(program)
    return new Map()
  }

  /** Resolves with whether the device was changed. */
  async #setPeers(node: LocalVtep, present: DeviceState['peers']): Promise<boolean> {
    if (this.peers === null) return false
    const { name, device, config, tools, knownNodes } = this.#options
    const wanted = withUniqueKeys(this.#wanted(this.peers, node, config.mode), present)
    const hub = config.hub === undefined ? null : findHub(config.hub, wanted, knownNodes(), present)
    if (hub?.kind === 'this-node' && this.#hub?.kind !== 'this-node') await stopRedirects(name)
    this.#hub = hub
    const hubPeer = hub?.kind === 'peer' ? hub : undefined
    const change = this.#table.plan(wanted, present, this.#contactsAll, hubPeer)
    const hasChanged = change.removed.length + change.changed.length > 0
    if (hasChanged) await device.apply(change)
    this.#contactsAll = false
    const peers = hasChanged ? (await device.read()).peers : present
    this.#table.record(wanted, peers, { bootMs: tools.clock.bootMs(), wallMs: tools.clock.wallMs() }, hubPeer)
    this.#endpointsFile?.write(this.#table.endpoints)
    return hasChanged
  }
}

/** A failure of `wg` says nothing about the kernel's device, which forwards as before. */
class UnreadableError extends Error {}

function pendingPaths(reasons: readonly Condition[]): PeerPaths {
  return new Map(reasons.map((reason) => [reason.subject, { kind: 'none', reason }]))
}

function faultOf(device: string, error: unknown): Condition {
  if (error instanceof RouteConflictError)
    return condition('network-route-conflict', error.network, { route: error.route })
  if (error instanceof UnreadableError) return hostUnreadable('device', device, error.cause)
  const { failure, cause } = hostFailureOf(error)
  // The device forwards without the daemon.
  if (failure === 'files-exhausted') return hostUnreadable('device', device, error)
  const remedy = error instanceof FlanneletteError && error.remedy !== '' ? error.remedy : null
  return condition('wireguard-failed', device, { cause, remedy })
}
