// Maintains this node's lease and reports the leases of all nodes.
//
// Theory of operation. Two activities share the own lease. Their steps run one after the other in a serial queue, so
// that neither sees an unfinished step of the other:
//
// 1. Renewal. A timer of at most 30 s compares deadlines with a clock that includes suspended time; longer timers are
//    not trusted. The lease is renewed at `granted lifetime − margin`, and after a failure again at each tick until the
//    renewal succeeds. The deadline is computed from the granted lifetime and the boot clock, so steps of the wall
//    clock do not move it. A tick that is far too late means that the machine was suspended: then the own key is read
//    again first. Each store call has its own deadline. A watch that hangs has no effect on renewal.
// 2. Watch. Each snapshot is first searched for the own lease, then reported. After an outage the own key is read
//    first. If that read fails, the next tick handles the snapshot again: a quiet store sends no further one.
//
// A node that has started at a new address without the store first claims its lease. Until then it writes nothing else, and
// reports no leases.
// own-lease.ts defines the states of the own lease, the transitions, and the meaning of the content of the own key. A
// key that another program overwrites is written again at most twice in half a minute.
// A loss is final: `onLost` is called once and the manager stops. An unreachable store is not a loss: the lease is
// `suspect` from the first failed renewal or the end of its lifetime on, and forwarding continues.
import type { UnderlayAddress } from '../../../dataplane/index.ts'
import { type Clock, delay, LONGEST_TIMER_MS, type Timer } from '../../base/clock.ts'
import { FlanneletteError, inOneLine } from '../../base/errors.ts'
import type { Log } from '../../base/log.ts'
import { SerialQueue } from '../../base/serial-queue.ts'
import { LEASE_TTL_MS, LeaseConflictError } from '../../model/lease/allocations.ts'
import { isUnchanged, leaseFor, sameAttributes } from '../../model/lease/diff.ts'
import { makeLease } from '../../model/lease/flannel-json.ts'
import { hasKey, type Lease, type LeaseAttributes, leaseKey, nameOf, sameHolder } from '../../model/lease/lease.ts'
import {
  type LeaseNews,
  type LeaseStore,
  type OnStore,
  type UnreadableEntry,
  withDeadline,
} from '../../model/lease/lease-store.ts'
import {
  type Circumstances,
  evaluateOwnKey,
  type LeaseState,
  leaseState,
  nextState,
  type OwnLease,
  type OwnLeaseEvent,
  provenLoss,
} from '../../model/lease/own-lease.ts'
import { UnreadableLog } from './unreadable-log.ts'

export interface LeaseManagerOptions {
  readonly store: LeaseStore
  readonly clock: Clock
  readonly log: Log
  /** Time before its expiry at which a lease is renewed, in milliseconds. */
  readonly renewMarginMs: number
  /**
   * Writes a lease that the store still has with the previous address of this host. Default: the address is the same.
   * @throws FlanneletteError `lease-conflict` if the lease belongs to another host
   */
  readonly claim?: ((lease: Lease) => Promise<Lease>) | undefined
  /** Returns the public addresses from which the node has moved with this lease. Default: it has never moved. */
  readonly formerAddresses?: (lease: Lease) => readonly UnderlayAddress[]
  /** Called with every validated snapshot, own lease included. */
  onLeases(leases: readonly Lease[]): void
  /** Called when the own lease was renewed, rewritten or taken over, or a step of the clock has moved its expiry. */
  onOwnLease(lease: Lease): void
  /** Called when the store becomes reachable or unreachable, or the reason changes. */
  readonly onStore: OnStore
  /** Called once when another node or host holds the subnet; the manager has stopped. */
  onLost(error: FlanneletteError): void
}

export interface LeaseReport {
  readonly lease: Lease
  readonly state: LeaseState
  /** True if its lifetime is over without a renewal: the store may have given the subnet to another node. */
  readonly isExpired: boolean
  /** Wall-clock time of the last renewal by this process, `null` before the first. */
  readonly renewedWallMs: number | null
  /** Negative when it is overdue; `null` for a lease that needs none. */
  readonly renewalDueInMs: number | null
  /** Why the store lacks the lease, or has it with other attributes; `null` unless that is known. */
  readonly unpublished: FlanneletteError | null
  /** Entries of the store that hold no lease. */
  readonly unreadable: readonly UnreadableEntry[]
}

type Snapshot = Extract<LeaseNews, { type: 'snapshot' }>

/** Pause before a watch that ended is started again. */
const WATCH_RESTART_MS = 1000
/** Shortest time between two ticks: a deadline in the past must not spin. */
const SHORTEST_TICK_MS = 1000
/** A larger change between the wall clock and the boot clock means that the wall clock was set. */
const MAX_CLOCK_DRIFT_MS = 60_000

export class LeaseManager {
  readonly #options: LeaseManagerOptions
  readonly #stopped = new AbortController()
  readonly #queue = new SerialQueue()
  #own: OwnLease
  /** Last arguments of `onStore`; `null` before the first call. */
  #store: { readonly reachable: boolean; readonly why: string } | null = null
  readonly #unreadable: UnreadableLog
  #lastTickBootMs: number
  /** Boot-clock time of the last rewrite of an own key that another program had overwritten. */
  #rewrittenAtBootMs = Number.NEGATIVE_INFINITY
  #unpublished: FlanneletteError | null = null
  /** The latest snapshot of a watch that still runs, until it is reported. */
  #unreported: Snapshot | null = null
  #lastRenewalWallMs: number | null = null
  #pendingClaim: LeaseManagerOptions['claim']
  #timer: Timer | null = null
  #endPause: (() => void) | null = null

  /**
   * `confirmed`: the store has just granted the lease. Otherwise it comes from the state directory and must be
   * validated.
   */
  constructor(lease: Lease, confirmed: boolean, options: LeaseManagerOptions) {
    this.#options = options
    this.#pendingClaim = options.claim
    this.#unreadable = new UnreadableLog(options.log, options.clock)
    this.#lastTickBootMs = options.clock.bootMs()
    const { renewAtMs, expiresAtMs } = this.#schedule(lease)
    // The remaining lifetime of a lease from the state directory is unknown: its renewal is due at once.
    const dueAtMs = confirmed ? renewAtMs : this.#lastTickBootMs
    const kind = confirmed ? 'held' : 'unconfirmed'
    this.#own = { kind, lease, renewAtMs: dueAtMs, expiresAtMs, unanswered: null }
  }

  get lease(): Lease {
    return this.#own.lease
  }

  report(): LeaseReport {
    const { renewAtMs, expiresAtMs } = this.#own
    const nowMs = this.#options.clock.bootMs()
    return {
      lease: this.#leaseByWallClock(),
      state: leaseState(this.#own, nowMs),
      isExpired: nowMs >= expiresAtMs,
      renewedWallMs: this.#lastRenewalWallMs,
      renewalDueInMs: Number.isFinite(renewAtMs) ? renewAtMs - nowMs : null,
      unpublished: this.#unpublished,
      unreadable: this.#unreadable.entries,
    }
  }

  start(): void {
    this.#armTick()
    void this.#watch()
  }

  /**
   * Writes the own lease with other attributes, by compare-and-swap. Resolves when they are in the store, or the lease
   * is lost. @throws FlanneletteError `store-unreadable` and other store errors: the caller retries
   */
  rewrite(attributes: LeaseAttributes): Promise<void> {
    return this.#queue.run(async () => {
      await this.#claim()
      if (this.#done || sameAttributes(this.lease.attributes, attributes)) return
      const { expiresAtMs, revision } = this.lease
      const changed = makeLease(leaseKey(this.lease), attributes, expiresAtMs, revision)
      await this.#write(changed, { attributes, renewal: false })
      if (this.#done || sameAttributes(this.lease.attributes, attributes)) return
      throw new FlanneletteError('lease-conflict', 'the own lease was changed meanwhile', { retryable: true })
    })
  }

  /**
   * Reads the own key again, before any other step: a worker noticed that the machine was suspended. Resolves with
   * false if the lease is lost; an unreachable store is not a loss.
   */
  async wake(): Promise<boolean> {
    this.#lastTickBootMs = this.#options.clock.bootMs()
    await this.#enqueue(() => this.#readAgain())
    return this.#own.kind !== 'lost'
  }

  /** Holds both activities back while a successor maintains the lease. Resolves when no step is in progress. */
  pause(): Promise<void> {
    const idle = this.#queue.idle()
    const resumed = new Promise<void>((resolve) => {
      this.#endPause = resolve
    })
    void this.#enqueue(() => resumed.then(() => this.#reclaim()))
    return idle
  }

  resume(): void {
    this.#endPause?.()
  }

  /** Ends both activities at once without waiting for pending store calls. The lease stays in the store. */
  stop(): void {
    this.#unreadable.stop()
    this.#stopped.abort()
    this.#timer?.cancel()
    this.resume()
  }

  get #done(): boolean {
    return this.#stopped.signal.aborted
  }

  // --- renewal ---

  #armTick(): void {
    if (this.#done) return
    const { clock } = this.#options
    // A renewal that failed waits for the next regular tick: an overloaded store recovers sooner with fewer calls.
    const isTried = this.#own.kind !== 'lost' && this.#own.unanswered?.renewal === true
    const untilDueMs = isTried ? LONGEST_TIMER_MS : Math.max(SHORTEST_TICK_MS, this.#own.renewAtMs - clock.bootMs())
    this.#timer = clock.after(Math.min(LONGEST_TIMER_MS, untilDueMs), () => {
      const now = clock.bootMs()
      const wasSuspended = now - this.#lastTickBootMs > 2 * LONGEST_TIMER_MS
      this.#lastTickBootMs = now
      void this.#enqueue(() => this.#tick(now, wasSuspended)).finally(() => this.#armTick())
    })
  }

  /** Returns the lease with an expiry that follows a step of the wall clock, as on a board that has booted in 1970. */
  #leaseByWallClock(): Lease {
    const { clock } = this.#options
    const { kind, lease, expiresAtMs } = this.#own
    // Only the store's confirmation ties the lifetime to the boot clock.
    if (kind !== 'held' || lease.expiresAtMs === null) return lease
    const wallMs = clock.wallMs() + expiresAtMs - clock.bootMs()
    if (Math.abs(wallMs - lease.expiresAtMs) <= MAX_CLOCK_DRIFT_MS) return lease
    return { ...lease, expiresAtMs: Math.round(wallMs / 1000) * 1000 }
  }

  /** Has the moved expiry persisted, so that the next start does not take the lease for expired. */
  #followWallClock(): void {
    const lease = this.#leaseByWallClock()
    if (lease === this.lease) return
    this.#own = { ...this.#own, lease }
    this.#options.onOwnLease(lease)
  }

  async #tick(now: number, wasSuspended: boolean): Promise<void> {
    this.#followWallClock()
    await this.#claim()
    if (wasSuspended) await this.#readAgain()
    if (!this.#done && now >= this.#own.renewAtMs) await this.#renew()
    if (!this.#done && this.#unreported !== null) await this.#receive(this.#unreported)
  }

  /** Does nothing once the claim has succeeded. @throws FlanneletteError of the store */
  async #claim(): Promise<void> {
    const claim = this.#pendingClaim
    if (claim === undefined || this.#done) return
    this.#apply({ type: 'write-sent', attributes: null, renewal: true })
    try {
      this.#confirm(await claim(this.lease))
      this.#pendingClaim = undefined
    } catch (error) {
      if (!(error instanceof FlanneletteError) || error.code !== 'lease-conflict') throw error
      this.#lose(error)
    }
  }

  async #readAgain(): Promise<void> {
    if (this.#pendingClaim !== undefined) return
    const { log, store } = this.#options
    log.warn('woke-up', 'the machine or this process was suspended: reading the own lease again')
    await this.#validate(await this.#call(store.read(this.lease)), null)
  }

  async #renew(lease = this.lease): Promise<void> {
    const { log } = this.#options
    const isWritten = await this.#write(lease, { attributes: null, renewal: true })
    if (isWritten) log.info('lease-renewed', `lease ${nameOf(this.lease)} renewed`, { revision: this.lease.revision })
  }

  /**
   * Returns whether the lease was written. When another write came first, the content of the key is evaluated.
   * @throws FlanneletteError of the store
   */
  async #write(lease: Lease, what: { attributes: LeaseAttributes | null; renewal: boolean }): Promise<boolean> {
    const { store, clock } = this.#options
    this.#apply({ type: 'write-sent', ...what })
    try {
      this.#confirm(await this.#call(store.renew(lease)))
      this.#lastRenewalWallMs = clock.wallMs()
      return true
    } catch (error) {
      if (!(error instanceof FlanneletteError) || error.code !== 'lease-conflict') throw error
      // The read may fail, and a loss that is certain must not depend on it.
      const seen = this.#isLoss(error) ? null : await this.#call(store.read(lease))
      // An outdated lease that this write could not replace is under another spelling of the key.
      const isIrreplaceable = seen?.revision === lease.revision && this.#isOutdated(seen)
      if (seen === null || isIrreplaceable) this.#lose(error)
      else await this.#validate(seen, null)
      return false
    }
  }

  /** A store that assigns subnets reports a conflict only when it has assigned another one. */
  #isLoss(conflict: FlanneletteError): boolean {
    if (!(conflict instanceof LeaseConflictError)) return this.#options.store.assignsSubnets
    return provenLoss([conflict.rival], this.#own, { ...this.#circumstances(), isAssigned: false }) !== null
  }

  #circumstances(): Circumstances {
    const { store, formerAddresses } = this.#options
    return {
      isReturning: this.#store?.reachable === false,
      isAssigned: store.assignsSubnets,
      isFormerAddress: (address) => formerAddresses?.(this.lease).includes(address) === true,
    }
  }

  #failed(error: unknown): void {
    const { log, clock } = this.#options
    const message = inOneLine(error)
    const before = this.#own.kind
    this.#apply({ type: 'call-failed', atMs: clock.bootMs() })
    if (this.#own.kind === 'expired' && before !== 'expired') {
      log.error('lease-suspect', 'the lease could not be renewed in its lifetime: another node may take the subnet')
    }
    log.warn('store-call-failed', `a call to the lease store failed, trying again: ${message}`)
  }

  // --- watch ---

  async #watch(): Promise<void> {
    const { store, clock } = this.#options
    const { signal } = this.#stopped
    while (!this.#done) {
      try {
        for await (const news of store.watch(signal, this.lease)) {
          if (this.#done) return
          this.#unreported = news.type === 'snapshot' ? news : null
          if (news.type === 'disconnected') this.#reportStore(news.error)
          else await this.#enqueue(() => this.#receive(news))
        }
      } catch (error) {
        this.#failed(error)
      }
      await delay(clock, WATCH_RESTART_MS, signal)
    }
  }

  async #receive(snapshot: Snapshot): Promise<void> {
    const { leases, revision, unreadable, restored, assigned, outage } = snapshot
    const { store, log } = this.#options
    if (this.#pendingClaim !== undefined) await this.#claim()
    if (this.#done) return
    this.#unreadable.replace(unreadable)
    if (restored !== undefined) {
      log.warn('store-restored', `the store was restored or replaced (${restored}): read all leases again`)
    }
    const found = leaseFor(leases, this.lease)
    // Another Node with the same podCIDR does not take the subnet from a Node that still has it.
    const inSnapshot = assigned !== undefined && found !== null && !sameHolder(found, this.lease) ? null : found
    // A snapshot from before the reconnection, or from before our last write, does not show the current own key.
    const isOutdated = revision < this.lease.revision
    const mayBeLost = !isOutdated && assigned === undefined && (found === null || !sameHolder(found, this.lease))
    const loss = mayBeLost ? provenLoss(leases, this.#own, this.#circumstances()) : null
    if (loss !== null) return this.#lose(loss)
    const mustRead = isOutdated || this.#store?.reachable === false
    const seen = mustRead ? await this.#call(store.read(this.lease)) : inSnapshot
    const isUnreadable = unreadable.some(({ key }) => key !== null && hasKey(this.lease, key))
    // The snapshot may be older than the lease. The store reads the Node before it writes, and reports a real loss.
    if (assigned !== undefined && !hasKey(this.lease, assigned)) await this.#writeBack(this.lease)
    else if (isUnreadable && (seen === null || !isOutdated)) await this.#replaceUnreadable(seen ?? inSnapshot, revision)
    else if (seen === null && restored !== undefined) await this.#writeBack(this.lease)
    else await this.#validate(seen, revision)
    if (this.#done || this.#unreported !== snapshot) return
    this.#unreported = null
    this.#reportStore(outage ?? null)
    // The own lease from before a move would look like that of a rival.
    const isBeforeMove = isOutdated && inSnapshot !== null && !sameHolder(inSnapshot, this.lease)
    this.#options.onLeases(isBeforeMove ? leases.map((lease) => (lease === inSnapshot ? this.lease : lease)) : leases)
  }

  #reportStore(error: FlanneletteError | null): void {
    const reachable = error === null
    const why = error?.message ?? ''
    if (this.#store?.reachable === reachable && this.#store.why === why) return
    this.#store = { reachable, why }
    this.#options.onStore(reachable, error)
  }

  // --- the own key ---

  /** `seen` is the current lease at the own key in the store; `storeRevision` is for the log only. */
  async #validate(seen: Lease | null, storeRevision: number | null): Promise<void> {
    const { log, store } = this.#options
    if (this.#done || this.#own.kind === 'lost') return
    if (seen === null) {
      const cause = this.report().isExpired ? 'expired' : 'deleted by another program'
      const fields = storeRevision === null ? { cause } : { cause, revision: storeRevision }
      log.error('lease-gone', `own lease ${nameOf(this.lease)} is gone (${cause}): writing it again`, fields)
      // A controller may remove annotations as fast as the daemon writes them.
      await (store.assignsSubnets ? this.#writeBackSparingly() : this.#writeBack(this.lease))
      return
    }
    const verdict = evaluateOwnKey(seen, this.#own, this.#circumstances())
    if (verdict === 'ours') await this.#takeOver(seen)
    else if (verdict === 'outdated') await this.#replaceOutdated(seen)
    else if (verdict === 'overwritten') await this.#replaceOverwritten(storeRevision)
    else if (verdict !== 'same') this.#lose(verdict)
  }

  /** A store that awaits this node learns of it only by a write. */
  async #takeOver(seen: Lease): Promise<void> {
    const { store } = this.#options
    const holder = seen.expiresAtMs === null && store.readHolder ? await this.#call(store.readHolder(seen)) : null
    // A write that has timed out, also one of the start, can still reach the store, and would then look like that of
    // another host. It compares the revision, so a write of our own settles it.
    const mayWriteArrive = seen.revision === this.lease.revision && seen.expiresAtMs !== null && !store.assignsSubnets
    this.#confirm(seen)
    if (holder?.awaited !== undefined || mayWriteArrive) await this.#writeBack(seen)
  }

  /** A successor that failed may have renewed the lease: that counts as an unanswered write of this node. */
  async #reclaim(): Promise<void> {
    if (this.#done || this.#pendingClaim !== undefined) return
    this.#apply({ type: 'write-sent', attributes: null, renewal: false })
    const seen = await this.#call(this.#options.store.read(this.lease))
    // The failed successor did not write the lease. Confirm it now, so that a later write counts as that of another
    // host and not as a late write of the successor.
    if (seen?.revision === this.lease.revision && isUnchanged(seen, this.lease)) this.#confirm(seen)
    else await this.#validate(seen, null)
  }

  /** Writes a lease that the store lacks. After a failure the next tick tries again, and peers are still reported. */
  async #writeBack(lease: Lease): Promise<void> {
    this.#apply({ type: 'renewal-due', atMs: this.#options.clock.bootMs() })
    await this.#renew(lease).catch((error) => {
      if (error instanceof FlanneletteError) this.#unpublished = error
      this.#failed(error)
    })
  }

  #isOutdated(seen: Lease): boolean {
    const { assignsSubnets } = this.#options.store
    return seen.revision < this.lease.revision || (!assignsSubnets && !isUnchanged(seen, this.lease))
  }

  async #replaceOutdated(seen: Lease): Promise<void> {
    const { revision } = seen
    const message = `own lease ${nameOf(this.lease)} has an earlier MAC or address in the store: writing it again`
    this.#options.log.warn('lease-outdated', message, { revision })
    if (!hasKey(seen, leaseKey(this.lease))) await this.#call(this.#options.store.release(seen))
    await this.#writeBack({ ...this.lease, revision })
  }

  /** `before`: the last lease at the key, `null` if unknown. */
  async #replaceUnreadable(before: Lease | null, storeRevision: number): Promise<void> {
    if (before !== null) await this.#validate(before, storeRevision)
    if (!this.#done) await this.#replaceOverwritten(storeRevision)
  }

  async #replaceOverwritten(storeRevision: number | null): Promise<void> {
    const message = `own lease ${nameOf(this.lease)} was overwritten with something else: writing it again`
    this.#options.log.warn('lease-overwritten', message, storeRevision === null ? {} : { revision: storeRevision })
    await this.#writeBackSparingly()
  }

  /** A key that is overwritten repeatedly is written at the next tick. */
  async #writeBackSparingly(): Promise<void> {
    const now = this.#options.clock.bootMs()
    if (now - this.#rewrittenAtBootMs >= LONGEST_TIMER_MS) {
      await this.#writeBack(this.lease)
      if (this.#unpublished === null) this.#rewrittenAtBootMs = now
      return
    }
    this.#apply({ type: 'renewal-due', atMs: now })
    const remedy =
      'Look for a second flannelette or flanneld that uses the name or address of this node, and stop it. This daemon writes the lease again within 30 s.'
    this.#unpublished = new FlanneletteError(
      'lease-conflict',
      'another program keeps overwriting the lease of this node',
      { remedy },
    )
  }

  #confirm(lease: Lease): void {
    this.#apply({ type: 'confirmed', lease, ...this.#schedule(lease) })
    this.#unpublished = null
    this.#options.onOwnLease(lease)
  }

  #lose(error: FlanneletteError): void {
    if (this.#done) return
    this.#apply({ type: 'lost', error })
    this.stop()
    this.#options.onLost(error)
  }

  #apply(event: OwnLeaseEvent): void {
    this.#own = nextState(this.#own, event)
  }

  /** Returns the times at which a lease that the store confirms now is to be renewed, and at which it expires. */
  #schedule({ expiresAtMs }: Lease): { readonly renewAtMs: number; readonly expiresAtMs: number } {
    const { clock, renewMarginMs } = this.#options
    // The wall clock may have been set since the store computed the expiry: at boot it is often wrong by hours.
    const lifetimeMs =
      expiresAtMs === null ? Number.POSITIVE_INFINITY : Math.min(expiresAtMs - clock.wallMs(), LEASE_TTL_MS)
    const endsAtMs = clock.bootMs() + lifetimeMs
    return { renewAtMs: endsAtMs - renewMarginMs, expiresAtMs: endsAtMs }
  }

  // --- calls ---

  /** Runs a step after all earlier steps. A failure of the step is logged and changes the state of the lease. */
  #enqueue(step: () => Promise<void>): Promise<void> {
    return this.#queue.run(async () => {
      if (this.#done) return
      await step().catch((error) => this.#failed(error))
    })
  }

  #call<T>(call: Promise<T>): Promise<T> {
    return withDeadline(this.#options.clock, call, this.#options.store.name)
  }
}
