// Tests whether batches (UDP_SEGMENT sends) reach a peer. Some network cards and hypervisors lose them while single datagrams
// pass, so that pings work and transfers stall. The daemon, `doctor` and `ping` all use this test. It needs nothing from the
// peer but replies to echo requests, so it works with every kind of peer.
//
// 1. An ordinary ping goes first. Without a reply the test ends, because a peer that is down or filters ICMP can prove
//    nothing. The ping also makes a stateful firewall on this host expect the later replies, whose requests it does not see.
// 2. Each round sends a few requests as one batch, and right behind it as many in single datagrams. The first round leaves
//    the single ones out, which is all that a healthy path needs.
// 3. One batch that arrives ends the test. A round counts against batches only if all of its single requests are answered,
//    and the verdict needs six such rounds.
// 4. Three rounds in a row with at most one reply each end the test. A peer that limits the rate of pings looks like that, and
//    more requests would prove nothing. The daemon then waits longer and longer before the next test.
//
// The third rule tells the fault from ordinary loss. Random loss at any rate gives a false verdict in fewer than two of a
// million tests. A full queue or a rate limit that has no room for the batch has none for the same bytes right behind it.
// Both kinds leave from one socket, so they take the same path, and the batch is answered first however long the delay is.

import { errno } from '../../dataplane/linux.ts'
import { type Clock, delay } from '../base/clock.ts'
import type { BatchProbeSockets } from './batch-probe-sockets.native.ts'
import { type BatchProbeTarget, EchoFrames } from './echo-frame.ts'

/** `lost`: single datagrams arrive, and batches do not. `unknown`: the test proves neither. */
export type BatchVerdict = 'arrive' | 'lost' | 'unknown'

const REQUESTS_PER_BATCH = 4
const ROUNDS_FOR_VERDICT = 6
const MAX_ROUNDS = 20
/** Longest wait for the replies of a round. */
const ROUND_MS = 100
const MAX_POOR_ROUNDS = 3
const MAX_PINGS = 4
const PING_MS = 250
/** Time for late replies after the last ping and after the last round. */
const LATE_MS = 1000
const POLL_MS = 10

/** The kernel rejects the send itself. The engine gets the same error, and then sends the datagrams one by one. */
const REFUSALS: readonly number[] = [errno.EIO, errno.EINVAL, errno.EMSGSIZE]

/** Takes two round trips on a healthy path, and at most 5 s. Resolves with `unknown` without CAP_NET_RAW, or if `signal` aborts. */
export async function probeBatches(
  target: BatchProbeTarget,
  clock: Clock,
  signal?: AbortSignal,
  open = openBatchProbeSockets,
): Promise<BatchVerdict> {
  const sockets = await open(target)
  if (sockets === null) return 'unknown'
  try {
    const probe = new BatchProbe(sockets, clock, signal)
    const startMs = clock.bootMs()
    return (await probe.isPeerAnswering()) ? await probe.compare(clock.bootMs() - startMs) : 'unknown'
  } finally {
    sockets.close()
  }
}

/** The sequence numbers of the requests of one round. */
interface Round {
  /** Boot time at which its replies should have arrived. */
  readonly dueMs: number
  readonly batch: readonly number[]
  readonly singles: readonly number[]
}

class BatchProbe {
  readonly #sockets: BatchProbeSockets
  readonly #clock: Clock
  readonly #signal: AbortSignal | undefined
  readonly #rounds: Round[] = []
  readonly #answered = new Set<number>()
  #sequence = 0

  constructor(sockets: BatchProbeSockets, clock: Clock, signal: AbortSignal | undefined) {
    this.#sockets = sockets
    this.#clock = clock
    this.#signal = signal
  }

  async isPeerAnswering(): Promise<boolean> {
    const hasReply = () => this.#answered.size > 0
    for (let pings = 0; pings < MAX_PINGS && !hasReply() && !this.#signal?.aborted; pings++) {
      this.#sockets.ping(++this.#sequence)
      await this.#readReplies(PING_MS, hasReply)
    }
    await this.#readReplies(LATE_MS, hasReply)
    return hasReply()
  }

  /** @param roundTripMs the longest that the ping can have taken */
  async compare(roundTripMs: number): Promise<BatchVerdict> {
    const isDecided = () => this.#verdict() !== 'unknown'
    while (this.#rounds.length < MAX_ROUNDS && !isDecided() && !this.#isFutile() && !this.#signal?.aborted) {
      const batch = this.#nextSequences()
      const singles = this.#rounds.length === 0 ? [] : this.#nextSequences()
      const round = { batch, singles, dueMs: this.#clock.bootMs() + 2 * roundTripMs }
      this.#rounds.push(round)
      const failure = this.#sockets.sendBatch(round.batch)
      if (REFUSALS.includes(failure)) return 'unknown'
      this.#sockets.sendSingly(round.singles)
      await this.#readReplies(ROUND_MS, () => isDecided() || this.#hasAllSingles(round))
    }
    await this.#readReplies(LATE_MS, isDecided)
    return this.#verdict()
  }

  #verdict(): BatchVerdict {
    const isAnswered = (sequence: number) => this.#answered.has(sequence)
    // A card that fails to segment may deliver the batch as one datagram, of which the peer reads only the first request.
    if (this.#rounds.some(({ batch }) => batch.slice(1).some(isAnswered))) return 'arrive'
    const against = this.#rounds.filter((round) => this.#hasAllSingles(round))
    return against.length >= ROUNDS_FOR_VERDICT ? 'lost' : 'unknown'
  }

  #isFutile(): boolean {
    const latest = this.#rounds.filter(({ dueMs }) => dueMs <= this.#clock.bootMs()).slice(-MAX_POOR_ROUNDS)
    const isPoor = ({ batch, singles }: Round) =>
      [...batch, ...singles].filter((sequence) => this.#answered.has(sequence)).length <= 1
    return latest.length === MAX_POOR_ROUNDS && latest.every(isPoor)
  }

  #hasAllSingles({ singles }: Round): boolean {
    return singles.length > 0 && singles.every((sequence) => this.#answered.has(sequence))
  }

  #nextSequences(): number[] {
    return Array.from({ length: REQUESTS_PER_BATCH }, () => ++this.#sequence)
  }

  async #readReplies(limitMs: number, isDone: () => boolean): Promise<void> {
    for (let waitedMs = 0; waitedMs < limitMs && !isDone() && !this.#signal?.aborted; waitedMs += POLL_MS) {
      await delay(this.#clock, POLL_MS, this.#signal)
      for (const sequence of this.#sockets.replies()) this.#answered.add(sequence)
    }
  }
}

/** Resolves with `null` if the sockets cannot be opened. */
async function openBatchProbeSockets(target: BatchProbeTarget): Promise<BatchProbeSockets | null> {
  const { openProbeSockets } = await import('./batch-probe-sockets.native.ts')
  return openProbeSockets(new EchoFrames(target, Math.floor(Math.random() * 2 ** 16)))
}
