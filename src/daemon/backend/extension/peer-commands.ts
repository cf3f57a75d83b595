// Which peers a command has been run for, and which are still to come. Each peer is independent: its commands run one after
// the other, a failure is retried with back-off, and no other peer waits for it. A peer that changed is removed and added
// again; a change during a command takes effect when the command has ended. Peers that an earlier run has added are added
// again, because the result of that run is unknown; those that are no longer wanted are removed.

import { backoffMs } from '../../../base/backoff.ts'
import type { Clock } from '../../../base/clock.ts'
import { type CheckResult, Reconciler } from '../../../base/reconciler.ts'

export interface PeerWork<Peer> {
  /** Resolves with `null`, or with why it failed. */
  add(peer: Peer): Promise<string | null>
  remove(peer: Peer): Promise<string | null>
  /** Called for each failure, and for a success after failures. */
  report(event: PeerEvent): void
}

interface Attempt {
  what: 'add' | 'remove'
  /** `null` when the command has not failed. */
  failure: string | null
  /** Failures in a row. */
  failures: number
}

/** A peer whose add has not succeeded yet. */
export interface PendingPeer<Peer> extends Readonly<Attempt> {
  readonly peer: Peer
}

export interface PeerEvent extends Readonly<Attempt> {
  readonly peer: string
  /** No further attempt is made. */
  readonly givenUp: boolean
}

/** Commands that run at the same time: ten thousand peers must not start ten thousand processes. */
const MAX_CONCURRENT = 16
const RETRIES = { firstMs: 500, maxMs: 60_000 }
/** A peer that cannot be removed after so many attempts is most likely gone. */
const MAX_REMOVAL_ATTEMPTS = 4

interface PeerState<Peer> extends Attempt {
  wanted: Peer | null
  /** The peer of the last add, if no remove came after it; with `isDone` the add succeeded. */
  present: Peer | null
  isDone: boolean
  /** `present` is of an earlier run, and no set of peers is known yet. */
  isOfEarlierRun: boolean
  readonly loop: Reconciler
}

export class PeerCommands<Peer> {
  readonly #work: PeerWork<Peer>
  readonly #clock: Clock
  readonly #same: (a: Peer, b: Peer) => boolean
  readonly #states = new Map<string, PeerState<Peer>>()
  readonly #waiting: (() => void)[] = []
  #running = 0
  #isClosed = false

  constructor(work: PeerWork<Peer>, clock: Clock, same: (a: Peer, b: Peer) => boolean) {
    this.#work = work
    this.#clock = clock
    this.#same = same
  }

  /** Peers that an earlier run has added, by name; before the first {@link want}. */
  recall(present: ReadonlyMap<string, Peer>): void {
    for (const [name, peer] of present) Object.assign(this.#stateOf(name), { present: peer, isOfEarlierRun: true })
  }

  /** The whole set of peers from now on, by name. Returns at once; the commands run in the background. */
  want(peers: ReadonlyMap<string, Peer>): void {
    for (const [name, peer] of peers) {
      const state = this.#stateOf(name)
      if (state.wanted === null || !this.#same(state.wanted, peer)) this.#change(state, peer)
    }
    for (const [name, state] of this.#states) {
      if (!peers.has(name) && (state.wanted !== null || state.isOfEarlierRun)) this.#change(state, null)
    }
  }

  /** Peers whose add has not succeeded yet, by name. */
  get pending(): ReadonlyMap<string, PendingPeer<Peer>> {
    const pending = new Map<string, PendingPeer<Peer>>()
    for (const [name, { wanted, isDone, what, failure, failures }] of this.#states) {
      if (wanted !== null && !isDone) pending.set(name, { peer: wanted, what, failure, failures })
    }
    return pending
  }

  /** Runs no further command. */
  close(): void {
    this.#isClosed = true
    for (const { loop } of this.#states.values()) void loop.stop()
  }

  /**
   * Removes all that is present, once each and after a command that still runs for it, and runs nothing afterwards.
   * Resolves with what failed, by name.
   */
  async removeAll(): Promise<ReadonlyMap<string, string>> {
    this.close()
    const failures = new Map<string, string>()
    const remove = async ([name, state]: [string, PeerState<Peer>]) => {
      await state.loop.stop()
      const { present } = state
      if (present === null) return
      const failure = await this.#withSlot(() => this.#work.remove(present))
      if (failure !== null) failures.set(name, failure)
    }
    await Promise.all([...this.#states].map(remove))
    return failures
  }

  #stateOf(name: string): PeerState<Peer> {
    const known = this.#states.get(name)
    if (known !== undefined) return known
    const loop = new Reconciler({
      clock: this.#clock,
      check: () => this.#settle(name, state),
      intervalMs: Number.POSITIVE_INFINITY,
    })
    const state: PeerState<Peer> = {
      wanted: null,
      present: null,
      isDone: false,
      isOfEarlierRun: false,
      what: 'add',
      failure: null,
      failures: 0,
      loop,
    }
    this.#states.set(name, state)
    return state
  }

  /** Failures of the previous peer are forgotten. */
  #change(state: PeerState<Peer>, wanted: Peer | null): void {
    const { present } = state
    state.wanted = wanted
    state.isOfEarlierRun = false
    state.isDone = wanted !== null && present !== null && state.isDone && this.#same(wanted, present)
    forgetFailures(state)
    void state.loop.run()
  }

  /** Runs commands until none is left to run, or one has failed and is to be retried: then resolves with the delay. */
  async #settle(name: string, state: PeerState<Peer>): Promise<CheckResult> {
    while (!this.#isClosed) {
      const { wanted, present } = state
      let delayMs: number | null
      if (present !== null && (wanted === null || !this.#same(wanted, present))) {
        delayMs = await this.#remove(name, state, present)
      } else if (wanted !== null && !state.isDone) {
        delayMs = await this.#add(name, state, wanted)
      } else {
        break
      }
      if (delayMs !== null) return { retryInMs: delayMs }
    }
    if (state.wanted === null && state.present === null) {
      this.#states.delete(name)
      void state.loop.stop()
    }
    return 'in-sync'
  }

  async #remove(name: string, state: PeerState<Peer>, present: Peer): Promise<number | null> {
    state.what = 'remove'
    const failure = await this.#command(() => this.#work.remove(present))
    if (failure === undefined) return null
    const givenUp = failure !== null && state.failures + 1 >= MAX_REMOVAL_ATTEMPTS
    const delayMs = this.#note(name, state, failure, givenUp)
    if (failure === null || givenUp) {
      state.present = null
      state.isDone = false
      forgetFailures(state)
    }
    return delayMs
  }

  async #add(name: string, state: PeerState<Peer>, wanted: Peer): Promise<number | null> {
    state.what = 'add'
    const failure = await this.#command(() => {
      state.present = wanted
      return this.#work.add(wanted)
    })
    if (failure === undefined) return null
    // The add of a peer that has changed in the meantime says nothing about the peer that is wanted now.
    const isCurrent = state.wanted !== null && this.#same(state.wanted, wanted)
    state.isDone = failure === null && isCurrent
    return isCurrent || failure === null ? this.#note(name, state, failure, false) : null
  }

  /** Takes the result of a command. Returns the delay until it is retried, `null` when it is not. */
  #note(name: string, state: PeerState<Peer>, failure: string | null, givenUp: boolean): number | null {
    const before = state.failures
    state.failures = failure === null ? 0 : before + 1
    state.failure = failure
    if (failure === null && before === 0) return null
    const failures = failure === null ? before : state.failures
    this.#work.report({ peer: name, what: state.what, failure, failures, givenUp })
    return failure === null || givenUp ? null : backoffMs(RETRIES, failures)
  }

  /** Resolves as the work does; with `undefined` after a close that came before its turn. */
  #command(work: () => Promise<string | null>): Promise<string | null | undefined> {
    return this.#withSlot(async () => (this.#isClosed ? undefined : await work()))
  }

  async #withSlot<T>(work: () => Promise<T>): Promise<T> {
    if (this.#running >= MAX_CONCURRENT) await new Promise<void>((resolve) => this.#waiting.push(resolve))
    else this.#running += 1
    try {
      return await work()
    } finally {
      const next = this.#waiting.shift()
      if (next === undefined) this.#running -= 1
      else next()
    }
  }
}

function forgetFailures(state: Attempt): void {
  state.failures = 0
  state.failure = null
}
