// Gives the backend the peers of each validated snapshot, one set at a time. Of the snapshots that arrive in the meantime only
// the latest counts. A hand-over that fails is retried.
import { formatPrefix } from '../../../dataplane/index.ts'
import type { Clock, Timer } from '../../base/clock.ts'
import { inOneLine } from '../../base/errors.ts'
import type { Log } from '../../base/log.ts'
import type { LogFields } from '../../base/log-line.ts'
import { memoizeLast } from '../../base/memoize.ts'
import { type CheckResult, Reconciler } from '../../base/reconciler.ts'
import { pluralize } from '../../base/text.ts'
import { diffLeases, type LeaseDiff } from '../../model/lease/diff.ts'
import { holderOf, identityInWords, type Lease, nameOf, sameHolder, sameSubnet } from '../../model/lease/lease.ts'
import {
  describeConflict,
  type LeaseConflict,
  type LeftOutPeer,
  type SelectionConfig,
  selectPeers,
} from '../../model/lease/peer-selection.ts'
import { TableHistory } from '../../model/lease/table-history.ts'
import { type Condition, condition, messageOf } from '../../model/status/conditions.ts'
import { countPending, countPendingHere, type PeerPaths } from '../../model/status/peer-paths.ts'
import type { Backend } from '../backend/backend.ts'
import { ConditionLog } from '../condition-log.ts'
import type { PeersReport } from './node-report.ts'

const RETRY_MS = 5000
/** Interval at which the paths are read until all peers are programmed, milliseconds. */
const COMPLETION_POLL_MS = 1000
/** Lines of one event that one set of leases may cause; the rest is counted, so that invalid leases cannot fill a disk. */
const MAX_LINES = 20
/** Subnets named in a cause before the rest is only counted. */
const NAMED_SUBNETS = 5

export interface PeerUpdatesOptions {
  readonly setPeers: Backend['setPeers']
  readonly clock: Clock
  readonly log: Log
}

export class PeerUpdates {
  readonly #options: PeerUpdatesOptions
  #peers: readonly Lease[] | null = null
  #leftOut: readonly LeftOutPeer[] = []
  #conflicts: readonly LeaseConflict[] = []
  #ownConflict: Condition | null = null
  readonly #countPending = memoizeLast(countPending)
  readonly #countPendingHere = memoizeLast(countPendingHere)
  #generation = 0
  #wanted: { readonly peers: readonly Lease[]; readonly why: string } | null = null
  /** All peers were programmed once: a later pending peer does not make the node unready. */
  #wasComplete = false
  /** Set when the last hand-over failed: it is not known to which peers the backend forwards. */
  readonly #failures: ConditionLog
  #changedWallMs: number | null = null
  readonly #history = new TableHistory()
  readonly #loop: Reconciler
  #completionTimer: Timer | null = null

  constructor(options: PeerUpdatesOptions) {
    this.#options = options
    this.#failures = new ConditionLog(options.log)
    const { clock } = options
    this.#loop = new Reconciler({ clock, check: () => this.#handOver(), intervalMs: Number.POSITIVE_INFINITY })
  }

  /** Generation of the table in force, 0 before the first. */
  get generation(): number {
    return this.#generation
  }

  report(paths: PeerPaths): PeersReport {
    const peers = this.#peers ?? []
    return {
      peers,
      pendingCount: this.#countPending(peers, paths),
      generation: this.#generation,
      changedWallMs: this.#changedWallMs,
      history: this.#history.current,
      leftOut: this.#leftOut,
      conflicts: this.#conflicts,
    }
  }

  /** What is wrong with the peers and leases as a whole. */
  conditions(paths: PeerPaths): readonly Condition[] {
    const { peers, conflicts } = this.report(paths)
    const count = this.#countPendingHere(peers, paths)
    const conditions: Condition[] = []
    if (this.#generation === 0) conditions.push(condition('table-missing', 'table', {}))
    else if (!this.#wasComplete && count > 0) {
      conditions.push(condition('peers-incomplete', 'peers', { known: peers.length, pending: count }))
    }
    if (count > 0) conditions.push(condition('peers-pending', 'peers', { count }))
    conditions.push(...this.#failures.conditions)
    if (this.#ownConflict !== null) conditions.push(this.#ownConflict)
    const [example] = conflicts
    if (example !== undefined) {
      const data = { count: conflicts.length, example: describeConflict(example) }
      conditions.push(condition('leases-conflict', 'leases', data))
    }
    return conditions
  }

  /** Takes the whole set of leases, own one included. Resolves when the backend forwards by it (or a later one). */
  offer(leases: readonly Lease[], own: Lease, config: SelectionConfig, why: string): Promise<void> {
    const { peers, leftOut, conflicts } = selectPeers(leases, own, config)
    this.#logSelection(leftOut, conflicts)
    this.#ownConflict = ownConflict(conflicts, own)
    this.#wanted = { peers, why }
    return this.#loop.run()
  }

  /** Reads the backend's paths until no peer is pending. A backend does not announce that a path has changed. */
  watchCompletion(paths: () => PeerPaths): void {
    this.#wasComplete = this.#generation > 0 && this.#countPendingHere(this.#peers ?? [], paths()) === 0
    if (this.#wasComplete) return
    this.#completionTimer = this.#options.clock.after(COMPLETION_POLL_MS, () => this.watchCompletion(paths))
  }

  close(): void {
    this.#completionTimer?.cancel()
    void this.#loop.stop()
  }

  async #handOver(): Promise<CheckResult> {
    const { setPeers, log, clock } = this.#options
    const wanted = this.#wanted
    if (wanted === null) return 'in-sync'
    this.#wanted = null
    const { peers, why } = wanted
    const diff = diffLeases(this.#peers ?? [], peers)
    const isSame = this.#peers !== null && diff.added.length + diff.updated.length + diff.removed.length === 0
    if (isSame && this.#failures.conditions.length === 0) {
      // Revisions and expiries may differ, which the status shows.
      this.#peers = peers
      return 'in-sync'
    }
    const cause = describeCause(why, diff)
    try {
      this.#generation = await setPeers(peers, cause)
      this.#changedWallMs = clock.wallMs()
      const table = { generation: this.#generation, wallMs: this.#changedWallMs, cause: why }
      this.#history.add({ ...table, before: this.#peers ?? [], diff, leftOut: this.#leftOut })
      this.#peers = peers
      this.#failures.replace([])
      const fields = { generation: this.#generation, peers: peers.length, cause }
      log.info('peers-replaced', `forwarding to ${pluralize(peers.length, 'peer')}`, fields)
      return 'in-sync'
    } catch (error) {
      this.#failures.replace([condition('peers-not-programmed', 'peers', { cause: inOneLine(error) })])
      this.#wanted ??= wanted
      return { retryInMs: RETRY_MS }
    }
  }

  /** Logs peers that are newly left out, conflicts that began, and the end of both. */
  #logSelection(leftOut: readonly LeftOutPeer[], conflicts: readonly LeaseConflict[]): void {
    const outBefore = new Set(this.#leftOut.map(leftOutMessage))
    const outNow = new Set(leftOut.map(leftOutMessage))
    const newlyOut = leftOut.filter((peer) => !outBefore.has(leftOutMessage(peer)))
    const noLongerOut = this.#leftOut.filter((peer) => !outNow.has(leftOutMessage(peer)))
    this.#logSome('warn', 'peer-left-out', newlyOut, (peer) => [leftOutMessage(peer), { reason: peer.reason }])
    this.#logSome('info', 'peer-left-out-ended', noLongerOut, ({ subnet }) => [`${subnet} is no longer left out`])
    const before = new Set(this.#conflicts.map(describeConflict))
    const now = new Set(conflicts.map(describeConflict))
    const begun = [...now].filter((pair) => !before.has(pair))
    const ended = [...before].filter((pair) => !now.has(pair))
    this.#logSome('warn', 'lease-conflict', begun, (pair) => [`leases conflict: ${pair}`])
    this.#logSome('info', 'lease-conflict-ended', ended, (pair) => [`leases no longer conflict: ${pair}`])
    this.#leftOut = leftOut
    this.#conflicts = conflicts
  }

  #logSome<Found>(
    level: 'warn' | 'info',
    event: string,
    found: readonly Found[],
    lineOf: (one: Found) => readonly [sentence: string, fields?: LogFields],
  ): void {
    const { log } = this.#options
    for (const one of found.slice(0, MAX_LINES)) log[level](event, ...lineOf(one))
    const rest = found.length - MAX_LINES
    if (rest > 0) log[level](event, `and ${rest} more: flannelette status -o wide names them`)
  }
}

/** The first conflict that this node is part of; `null` if all are between other nodes. */
function ownConflict(conflicts: readonly LeaseConflict[], own: Lease): Condition | null {
  const isOwn = (lease: Lease) => sameSubnet(lease, own) && sameHolder(lease, own)
  for (const { a, b } of conflicts) {
    const { ours, theirs } = isOwn(a.lease) ? { ours: a, theirs: b } : { ours: b, theirs: a }
    if (!isOwn(ours.lease)) continue
    return condition('own-lease-conflict', formatPrefix(ours.subnet), {
      rival: holderOf(theirs.lease),
    })
  }
  return null
}

function leftOutMessage({ lease, subnet, reason, detail }: LeftOutPeer): string {
  const publicIp = identityInWords(lease.attributes)
  return messageOf(condition('peer-left-out', subnet, { publicIp, reason, detail }))
}

/** `lease change: +10.244.2.0/24 ~10.244.3.0/24 -10.244.9.0/24` */
function describeCause(why: string, diff: LeaseDiff): string {
  const marked = [
    ...diff.added.map((lease) => `+${nameOf(lease)}`),
    ...diff.updated.map((lease) => `~${nameOf(lease)}`),
    ...diff.removed.map((lease) => `-${nameOf(lease)}`),
  ]
  const rest = marked.length > NAMED_SUBNETS ? ` and ${marked.length - NAMED_SUBNETS} more` : ''
  return [`${why}:`, ...marked.slice(0, NAMED_SUBNETS)].join(' ') + rest
}
