// The kernel's VTEP as a backend: the daemon creates `flannel.<VNI>` or `flannel.ipip` and its entries, and the kernel
// forwards. This file keeps the device, vtep-entries.ts the entries of peers. Device, routes and entries that another process
// changes are restored.

import { type Clock, systemClock } from '../../../base/clock.ts'
import { inOneLine } from '../../../base/errors.ts'
import type { Log } from '../../../base/log.ts'
import { memoizeByObject, memoizeLast } from '../../../base/memoize.ts'
import { type CheckResult, SAFETY_CHECK_MS } from '../../../base/reconciler.ts'
import { ENCAPSULATIONS } from '../../../config/encapsulations.ts'
import { isInstalled, MissingProgramError } from '../../../host/command.ts'
import { carriesAddress } from '../../../host/interface.ts'
import { batchEach } from '../../../host/ip.ts'
import { deleteOurDevice } from '../../../host/ownership.ts'
import { requireNetworkAdmin } from '../../../host/process.ts'
import { isElsewhere, sharedMonitor } from '../../../host/route-monitor.ts'
import { refuseNetworkOverlap } from '../../../host/routes/network-overlap.ts'
import { localPortRange } from '../../../host/sysctl.ts'
import type { Lease } from '../../../model/lease/lease.ts'
import { type Condition, condition } from '../../../model/status/conditions.ts'
import { pendingPaths } from '../../../model/status/peer-paths.ts'
import { ConditionLog } from '../../condition-log.ts'
import type { BackendReport, TunnelBackend } from '../backend.ts'
import { hostUnreadable, underlayGone } from '../host-conditions.ts'
import type { LocalVtep, VtepPlan } from '../node.ts'
import { ReconciledBackend } from '../reconciled-backend.ts'
import { warnOfRemovedAddresses } from '../removed-addresses.ts'
import { emptyReport } from '../report.ts'
import { deviceCounters, kernelTables } from './kernel-tables.ts'
import { ensureKernelDevice, probeKernelDevice, requireKernelTunnel } from './vtep-device.ts'
import { VtepEntries } from './vtep-entries.ts'
import { desiredRows, type PeerRow, subnetsOf } from './vtep-plan.ts'
import { lowerDevice } from './vxlan-device.ts'

export interface KernelVtepOptions {
  readonly log: Log
  /** Why `auto` chose the kernel; default: the operator did. */
  readonly why?: string | null
  /** Outer UDP checksum over IPv4: `udpcsum` (default, as flannel) or `noudpcsum`. */
  readonly udpChecksum?: boolean
  /** Namespace of the device; default: that of this process. A device in another one is neither watched nor repaired. */
  readonly namespace?: string
  readonly clock?: Clock
}

/** Longest and shortest time between two checks, milliseconds. A device that cannot be read is read again after REST_MS. */
const RESYNC_MS = 30_000
const REST_MS = 1000

/** Watches the device and the routes of its networks, which other processes may change. */
function watchDevice({ deviceName: device, networks }: LocalVtep, entries: VtepEntries) {
  const scope = { networks: networks.map(({ network }) => network), addresses: [] }
  const watch = sharedMonitor(['link', 'address', 'route', 'neigh'], () => scope)
  return (kick: () => void) => watch(kick, (line) => !isElsewhere(line, device) && !entries.isEcho(line))
}

/** Memoized by node: all of its peers are pending for the same condition object. */
const incomplete = memoizeByObject(({ deviceName }: LocalVtep) => condition('device-incomplete', deviceName, {}))

function deviceIncomplete(node: LocalVtep): Condition | null {
  return carriesAddress(node.networks[0]!.subnet.address, node.deviceName) ? null : incomplete(node)
}

interface Running {
  readonly entries: VtepEntries
  node: LocalVtep
}

export class KernelVtep extends ReconciledBackend<LocalVtep, Running> implements TunnelBackend {
  readonly #options: KernelVtepOptions
  readonly #log: Log
  readonly #conditionLog: ConditionLog
  /** Whether the device is in the namespace of this process, where it can be read without a program. */
  readonly #readsDevice: boolean
  readonly #allPending = memoizeLast((rows: readonly PeerRow[], reason: Condition) => {
    return pendingPaths(subnetsOf(rows), reason)
  })

  constructor(options: KernelVtepOptions) {
    super()
    this.#options = options
    this.#log = options.log
    this.#conditionLog = new ConditionLog(options.log)
    this.#readsDevice = options.namespace === undefined
  }

  async prepare(plan: VtepPlan): Promise<void> {
    const { namespace, udpChecksum = true } = this.#options
    requireKernelTunnel(plan)
    requireNetworkAdmin(plan.deviceName)
    const hasFdb = ENCAPSULATIONS[plan.encapsulation].nextHop === 'vtep-mac'
    if (hasFdb && !isInstalled('bridge')) throw new MissingProgramError('bridge')
    await refuseNetworkOverlap(plan, { namespace })
    await probeKernelDevice(plan, udpChecksum, { namespace })
  }

  /** @throws FlanneletteError `device-foreign`, `port-busy`, `not-permitted`, `host-command` */
  async start(node: LocalVtep): Promise<void> {
    const { namespace, clock = systemClock() } = this.#options
    await this.#ensureDevice(node)
    const tables = kernelTables(node, { namespace })
    const entries = new VtepEntries({ log: this.#log, tables, device: node.deviceName })
    const watched = this.#readsDevice ? { idleMs: SAFETY_CHECK_MS, watch: watchDevice(node, entries) } : {}
    this.startChecks({ entries, node }, { clock, intervalMs: RESYNC_MS, restMs: REST_MS, ...watched })
  }

  /** After a failure the previous node is in force. */
  protected async move(running: Running, node: LocalVtep): Promise<void> {
    const { underlayAddress, mtuBytes } = running.node
    const isMoved = node.underlayAddress !== underlayAddress || lowerDevice(node) !== lowerDevice(running.node)
    if (isMoved) await this.#changeUnderlay(node)
    if (isMoved || node.mtuBytes !== mtuBytes) await this.#ensureDevice(node)
    running.node = node
    if (isMoved) running.entries.forget() // a device that was created again has lost them
  }

  override async setPeers(peers: readonly Lease[]): Promise<number> {
    const { entries, node } = this.requireRunning()
    entries.want(desiredRows(peers, node))
    return super.setPeers(peers)
  }

  /** Only a watch shows that the tables are still as they were written. */
  protected override async applyPeers({ entries }: Running): Promise<boolean> {
    return this.#readsDevice && entries.applyChange()
  }

  protected async remove(): Promise<void> {
    const { namespace } = this.#options
    if (this.running !== null) await deleteOurDevice(this.running.node.deviceName, { namespace })
  }

  report(): BackendReport {
    const { why = null } = this.#options
    const report: BackendReport = { ...emptyReport('kernel'), why, driver: 'kernel', entropy: 'local port range' }
    if (this.running === null) return report
    const { entries, node } = this.running
    const { protocol, copiesDfAndTtl } = ENCAPSULATIONS[node.encapsulation]
    const impairment = this.#readsDevice ? (underlayGone(node) ?? deviceIncomplete(node)) : null
    return {
      ...report,
      entropy: protocol === 'udp' ? report.entropy : 'none',
      sourcePorts: protocol === 'udp' ? localPortRange() : undefined,
      outerDf: copiesDfAndTtl ? 'set' : report.outerDf,
      conditions: [impairment, ...this.#conditionLog.conditions, entries.unreadable].filter(
        (condition) => condition !== null,
      ),
      paths: impairment === null ? entries.paths : this.#allPending(entries.rows, impairment),
      counters: () => (this.#readsDevice ? deviceCounters(node.deviceName) : {}),
    }
  }

  protected async check({ entries, node }: Running): Promise<CheckResult> {
    if (!this.#readsDevice || (await this.#repairDevice(node, entries))) return entries.pass()
    if (!entries.areSettled) await entries.pass()
    return { retryInMs: REST_MS }
  }

  /**
   * Creates or corrects the device as a start does; the kernel has removed the entries with a deleted one. Resolves with
   * whether that succeeded.
   */
  async #repairDevice(node: LocalVtep, entries: VtepEntries): Promise<boolean> {
    try {
      const { what, why, lostRoutes = '' } = await ensureKernelDevice(node, this.#options.udpChecksum ?? true, {})
      this.#conditionLog.replace([])
      if (what === 'kept') return true
      const fields = { work: what, ...(why.length === 0 ? {} : { why: why.join('; ') }) }
      this.#log.warn('device-restored', `another process changed ${node.deviceName}; restored${lostRoutes}`, fields)
      entries.forget()
      return true
    } catch (error) {
      this.#conditionLog.replace([hostUnreadable('device', node.deviceName, error)])
      this.#log.error('device-lost', inOneLine(error))
      return false
    }
  }

  /** Changes the address of the existing device. Where the kernel refuses that, the device is created again afterwards. */
  async #changeUnderlay(node: LocalVtep): Promise<void> {
    const { deviceName } = node
    const { namespace } = this.#options
    const command = `link set dev ${deviceName} ${requireKernelTunnel(node).moveArguments(node)}`
    const [failure] = await batchEach('ip', [command], { namespace })
    if (failure !== undefined)
      this.#log.debug('device-move-refused', `creating ${deviceName} again: ${failure.message}`)
  }

  /** @throws FlanneletteError as ensureKernelDevice */
  async #ensureDevice(node: LocalVtep): Promise<void> {
    const { namespace, udpChecksum = true } = this.#options
    const work = await ensureKernelDevice(node, udpChecksum, { namespace })
    const { what, why, lostRoutes = '', removedAddresses = [] } = work
    warnOfRemovedAddresses(removedAddresses, node, this.#log)
    if (what !== 'recreated') return
    const message = `created ${node.deviceName} again, it did not fit (${why.join('; ')}); packets are lost for a moment`
    this.#log.warn('device-recreated', message + lostRoutes)
  }
}
