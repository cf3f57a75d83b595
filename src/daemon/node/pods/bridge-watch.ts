// Watches the bridge of this node's pods. It belongs to the CNI plugin or the container engine: faults are reported, not repaired.
import type { Prefix } from '../../../../dataplane/index.ts'
import type { Clock } from '../../../base/clock.ts'
import type { Log } from '../../../base/log.ts'
import { type CheckResult, Reconciler, SAFETY_CHECK_MS, type Watch } from '../../../base/reconciler.ts'
import { bridgeFaults, type PodSubnet } from '../../../host/bridge-faults.ts'
import { hostFailureOf } from '../../../host/command.ts'
import { type LinkInfo, showJson } from '../../../host/ip.ts'
import { bridgesIn } from '../../../host/pod-bridge.ts'
import { ConditionLog } from '../../../model/status/condition-log.ts'
import { type Condition, condition } from '../../../model/status/conditions.ts'

export interface BridgeWatchOptions {
  readonly clock: Clock
  readonly log: Log
  readonly subnets: readonly PodSubnet[]
  /** Starts a watch that calls `kick` when a link or an address has changed. */
  readonly watch: (kick: () => void) => Watch
  /** Resolves with the pod networks of the other daemons of this host. */
  readonly foreignNetworks: () => Promise<readonly Prefix[]>
  /** Default: `ip address show`. */
  readonly readLinks?: () => Promise<readonly LinkInfo[]>
}

/** Milliseconds. Links change with every pod; the interval bounds the back-off. */
const CHECKS = { intervalMs: 60_000, idleMs: SAFETY_CHECK_MS, restMs: 2000, retryMs: 2000 }

export class BridgeWatch {
  readonly #options: BridgeWatchOptions
  readonly #conditionLog: ConditionLog
  readonly #loop: Reconciler
  /** What the last check found; `null` before the first one. */
  #suspected: readonly Condition[] | null = null
  #bridges: readonly string[] = []

  constructor(options: BridgeWatchOptions) {
    const { clock, log, watch } = options
    this.#options = options
    this.#conditionLog = new ConditionLog(log)
    this.#loop = new Reconciler({ ...CHECKS, clock, watch, check: () => this.#check() })
  }

  get conditions(): readonly Condition[] {
    return this.#conditionLog.conditions
  }

  /** The bridges that have, or last had, an address in this node's subnets. */
  get bridges(): readonly string[] {
    return this.#bridges
  }

  /** Checks now. Never rejects. */
  run(): Promise<void> {
    return this.#loop.run()
  }

  stop(): Promise<void> {
    return this.#loop.stop()
  }

  /** A new fault counts when two checks have found it: the CNI plugin attaches the first pod before it adds the address. */
  async #check(): Promise<CheckResult> {
    const found = await this.#findFaults().catch((error: unknown) => this.#afterFailure(error))
    const before = this.#suspected ?? found
    this.#suspected = found
    this.#conditionLog.replace(found.filter((fault) => before.some(({ subject }) => subject === fault.subject)))
    const isSettled = this.conditions.length === found.length && found.every(({ code }) => code !== 'check-failed')
    return isSettled ? 'in-sync' : 'retry'
  }

  async #findFaults(): Promise<Condition[]> {
    const { subnets, foreignNetworks, readLinks = () => showJson<LinkInfo>('ip', ['address', 'show']) } = this.#options
    const links = await readLinks()
    const prefixes = subnets.map(({ subnet }) => subnet)
    const current = bridgesIn(prefixes, links).map(({ ifname }) => ifname)
    const remaining = this.#bridges.filter((name) => links.some(({ ifname }) => ifname === name))
    this.#bridges = current.length > 0 ? current : remaining
    const known = this.#bridges
    if (bridgeFaults(subnets, links, { known }).length === 0) return []
    const faults = bridgeFaults(subnets, links, { known, foreign: await foreignNetworks() })
    return faults.map(({ kind, bridge, cause, remedy }) =>
      condition(kind === 'stale' ? 'pod-bridge-stale' : 'pod-bridge-unusable', bridge, { cause, remedy }),
    )
  }

  /** The backend reports a host on which `ip` cannot be started at all; what was found before stands then. */
  #afterFailure(error: unknown): readonly Condition[] {
    const { failure, cause } = hostFailureOf(error)
    return failure === 'other' ? [condition('check-failed', 'the bridge of the pods', { cause })] : this.conditions
  }
}
