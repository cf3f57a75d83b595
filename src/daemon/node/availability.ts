// Tells the cluster whether this node forwards packets, so that no new pods are placed on a node that does not. A fault is
// reported after PATIENCE_MS, and a stop is not reported: restarts and repairs leave the cluster's view as it is.
import { FlanneletteError, inOneLine, withRemedy } from '../../base/errors.ts'
import { type CheckResult, Reconciler, SAFETY_CHECK_MS } from '../../base/reconciler.ts'
import { isAttached } from '../../host/overlay-link.ts'
import { withDeadline } from '../../model/lease/lease-store.ts'
import { type Condition, messageOf, remedyOf } from '../../model/status/conditions.ts'
import { failedCheck } from '../../model/status/node-state.ts'
import type { AgentOptions } from './agent-options.ts'
import type { NodeReport } from './node-report.ts'
import { isOutage, persistedConfig } from './start-config.ts'

const CHECK_MS = 2000
const PATIENCE_MS = 10_000
/** Longest time for which a failed start waits for the store to take its reason, milliseconds. */
const LAST_CALL_MS = 2000

type AvailabilityOptions = Pick<
  AgentOptions,
  'store' | 'state' | 'clock' | 'log' | 'changes' | 'rollout' | 'underlayWatch'
>

export class Availability {
  readonly #options: AvailabilityOptions
  readonly #report: () => NodeReport
  /** `null` while another daemon may serve the node, and with a store that cannot be told. */
  #loop: Reconciler | null = null
  /** Boot-clock time of the first check that found the present fault; `null` without a fault. */
  #faultSinceMs: number | null = null
  /** What the store was told last; `null` before the first call. */
  #published: 'forwarding' | Condition['code'] | null = null

  constructor(options: AvailabilityOptions, report: () => NodeReport) {
    this.#options = options
    this.#report = report
  }

  /** Starts to report faults. Call it once no other daemon serves the node. */
  watch(): void {
    const { store, clock, changes } = this.#options
    if (store.publishUnavailable === undefined) return
    const check = async (): Promise<CheckResult> => {
      this.#check()
      return this.#published === 'forwarding' && this.#faultSinceMs === null ? 'in-sync' : { retryInMs: CHECK_MS }
    }
    const signalled = changes === undefined ? {} : { watch: changes.watch, idleMs: SAFETY_CHECK_MS, restMs: CHECK_MS }
    this.#loop ??= new Reconciler({ clock, intervalMs: CHECK_MS, check, ...signalled })
  }

  /** Called at the end of the start, and after a failed successor, which may have told the cluster something else. */
  announce(): void {
    this.#published = null
    this.watch()
    this.#check()
    this.#loop?.kick()
  }

  /** Reports why the start has failed, unless the node goes back to an earlier config, or another process may be forwarding. */
  async startFailed(error: unknown): Promise<void> {
    const { store, clock, rollout } = this.#options
    if (this.#loop === null || store.publishUnavailable === undefined || isOutage(error) || rollout?.isOnTrial) return
    if (await this.#mayBeServed(error)) return
    const call = store.publishUnavailable(`the start has failed: ${inOneLine(error)}`)
    await withDeadline(clock, call, store.name, LAST_CALL_MS).catch(this.#warn)
  }

  stop(): void {
    void this.#loop?.stop()
  }

  /** The holder of the port is another daemon only if it has the overlay device open, too. */
  async #mayBeServed(error: unknown): Promise<boolean> {
    if (!(error instanceof FlanneletteError)) return false
    if (error.code !== 'port-busy') return error.code === 'device-busy'
    const { state, underlayWatch } = this.#options
    const persisted = state.readLease()
    const deviceName = persisted && persistedConfig(persisted)?.backend.deviceName
    if (!deviceName || underlayWatch === undefined) return true
    try {
      const link = await underlayWatch.readLink(deviceName)
      return link !== null && isAttached(link)
    } catch {
      return true // nothing is known of the device
    }
  }

  #check(): void {
    const { store, clock } = this.#options
    const report = this.#report()
    const fault = faultOf(report)
    if (fault === undefined) {
      this.#faultSinceMs = null
      if (report.stage !== 'running' || this.#published === 'forwarding') return
      this.#published = 'forwarding'
      store.publishReady().catch(this.#warn)
      return
    }
    this.#faultSinceMs ??= clock.bootMs()
    // No repair ends a stale bridge, and each pod that is placed here in the meantime hangs.
    const isStale = fault.code === 'pod-bridge-stale'
    const isLasting = isStale || clock.bootMs() - this.#faultSinceMs >= PATIENCE_MS
    if (!isLasting || !report.store.isReachable || this.#published === fault.code) return
    this.#published = fault.code
    store.publishUnavailable?.(withRemedy(messageOf(fault), isStale ? remedyOf(fault) : null)).catch(this.#warn)
  }

  readonly #warn = (error: unknown) => this.#options.log.warn('ready-unpublished', inOneLine(error))
}

/** Returns the condition that stops all packets of pods. A pending peer or a silent store does not. */
function faultOf({ conditions, node }: NodeReport): Condition | undefined {
  const waiting = node === null ? conditions.find(({ code }) => code === 'store-waiting') : undefined
  return waiting ?? conditions.find((found) => failedCheck(found) === 'device' || found.code === 'pod-bridge-stale')
}
