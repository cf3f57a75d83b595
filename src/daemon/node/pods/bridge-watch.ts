// Watches the bridge of this node's pods. It belongs to the CNI plugin or the container engine: faults are reported, not repaired.
// Only the neighbour entries for its pods are corrected.

import type { Prefix } from '../../../../dataplane/index.ts'
import type { Clock } from '../../../base/clock.ts'
import { familyOf } from '../../../base/ip-family.ts'
import type { Log } from '../../../base/log.ts'
import { type CheckResult, Reconciler, SAFETY_CHECK_MS, type Watch } from '../../../base/reconciler.ts'
import { hostFailureOf } from '../../../host/command.ts'
import { readConfiguredBridges } from '../../../host/configured-bridges.ts'
import { isPodmanBridge } from '../../../host/engine-bridges.ts'
import {
  type BridgeHints,
  type BridgeRange,
  bridgeFaults,
  configuredRanges,
  type PodSubnet,
  presentRanges,
} from '../../../host/faults/bridges.ts'
import { rangesOfPods } from '../../../host/faults/pod-links.ts'
import { type LinkInfo, showJson } from '../../../host/ip.ts'
import { linkNamed } from '../../../host/links.ts'
import { bridgesIn } from '../../../host/pod-bridge.ts'
import { type PodPort, readPodPorts } from '../../../host/pod-ports.ts'
import { type Condition, condition } from '../../../model/status/conditions.ts'
import { ConditionLog } from '../../condition-log.ts'
import { PodNeighbours, PROBE_ROUNDS } from './pod-neighbours.ts'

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
  /** Default: {@link readPodPorts}. */
  readonly readPods?: (ports: readonly LinkInfo[]) => Promise<readonly PodPort[]>
}

/** Milliseconds. Links change with every pod; the interval bounds the back-off. */
const CHECKS = { intervalMs: 60_000, idleMs: SAFETY_CHECK_MS, restMs: 2000, retryMs: 2000 }
/** A new pod may get the address of the last one at once, so this loop rests less. */
const NEIGHBOUR_CHECKS = { intervalMs: Number.POSITIVE_INFINITY, restMs: PROBE_ROUNDS.pauseMs }

export class BridgeWatch {
  readonly #options: BridgeWatchOptions
  readonly #conditionLog: ConditionLog
  readonly #loop: Reconciler
  readonly #neighbours: Reconciler
  /** What the last check found; `null` before the first one. */
  #suspected: readonly Condition[] | null = null
  #bridges: readonly string[] = []
  /** The prefixes that the bridges have, or had before they lost them or got a wrong one. */
  #ranges: readonly BridgeRange[] = []

  constructor(options: BridgeWatchOptions) {
    const { clock, log, watch } = options
    this.#options = options
    this.#conditionLog = new ConditionLog(log)
    this.#loop = new Reconciler({ ...CHECKS, clock, watch, check: () => this.#check() })
    const neighbours = new PodNeighbours(log)
    const check = () => neighbours.check(this.#bridges, this.#ranges)
    this.#neighbours = new Reconciler({ ...NEIGHBOUR_CHECKS, clock, watch, check })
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

  async stop(): Promise<void> {
    await Promise.all([this.#loop.stop(), this.#neighbours.stop()])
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
    const stale = bridgeFaults(subnets, links, { known }).flatMap(({ kind, device }) =>
      kind === 'stale' ? device : [],
    )
    const ranges = this.#updateRanges(links, stale)
    if (bridgeFaults(subnets, links, { known, ranges }).length === 0) return []
    const hints = { known, ranges, foreign: await foreignNetworks() }
    const suspects = bridgeFaults(subnets, links, hints).map(({ device }) => device)
    const ofPods = await this.#readPodHints(
      links.filter(({ master = '' }) => suspects.includes(master)),
      ranges,
    )
    const faults = bridgeFaults(subnets, links, { ...hints, ...ofPods })
    return faults.map(({ kind, device, cause, remedy }) =>
      condition(kind === 'stale' ? 'pod-bridge-stale' : 'pod-bridge-unusable', device, { cause, remedy }),
    )
  }

  /** The addresses of its pods show whether a bridge can stay. Without access to them, its earlier prefix does. */
  async #readPodHints(ports: readonly LinkInfo[], earlier: readonly BridgeRange[]): Promise<BridgeHints> {
    const { subnets, readPods = readPodPorts } = this.#options
    const podPorts = await readPods(ports)
    const unread = podPorts.filter(({ podLink }) => podLink === undefined)
    return {
      ranges: [...rangesOfPods({ podPorts }, subnets), ...earlier],
      withUnreadPods: unread.flatMap(({ port }) => port.master ?? []),
    }
  }

  /** Podman's config has the prefix of a bridge that lost its address before the daemon started. */
  #updateRanges(links: readonly LinkInfo[], stale: readonly string[]): BridgeRange[] {
    const present = presentRanges(links).filter(({ bridge }) => !stale.includes(bridge))
    const isReplaced = ({ bridge, range }: BridgeRange) =>
      present.some((other) => other.bridge === bridge && familyOf(other.range.address) === familyOf(range.address))
    const lost = this.#ranges.filter(
      (earlier) => linkNamed({ links }, earlier.bridge) !== undefined && !isReplaced(earlier),
    )
    this.#ranges = [...present, ...lost]
    const hasPodman = links.some(({ ifname }) => isPodmanBridge(ifname))
    return [...this.#ranges, ...(hasPodman ? configuredRanges(readConfiguredBridges()) : [])]
  }

  /** The backend reports a host on which `ip` cannot be started at all; what was found before stands then. */
  #afterFailure(error: unknown): readonly Condition[] {
    const { failure, cause } = hostFailureOf(error)
    return failure === 'other' ? [condition('check-failed', 'the bridge of the pods', { cause })] : this.conditions
  }
}
