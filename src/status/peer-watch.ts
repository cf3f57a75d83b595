// Determines by the counters of the dataplane if packets pass between this node and each peer. It detects a peer that
// this node sends to and receives nothing from, which no single counter shows. Updated about once a second.
import type { PeerTraffic, UnderlayAddress } from '../../dataplane/index.ts'

/**
 * `active`: packets were received recently. `sending`: packets were sent recently, and an answer may follow.
 * `no-answer`: this node keeps sending and receives nothing. `idle`: no packets recently.
 */
export type PeerState = 'active' | 'sending' | 'no-answer' | 'idle'

/** Age of a packet that counts as recent, milliseconds. */
const RECENT_MS = 30_000
/** Shortest time without an answer after which a peer is silent, milliseconds. */
export const UNANSWERED_MS = 10_000
/** Smallest number of unanswered packets after which a peer is silent. */
export const UNANSWERED_PACKETS = 5

/** A smaller change of the wall clock's offset is rounding, a larger one means that the wall clock was set; milliseconds. */
const CLOCK_STEP_MS = 1000

interface History {
  receivedPackets: number
  /** Number of packets sent when the last packet was received: later ones are unanswered. */
  answeredPackets: number
  /** Time at which the first unanswered packet was seen, `null` without one. */
  waitingSinceMs: number | null
}

export class PeerWatch {
  readonly #peers = new Map<UnderlayAddress, History>()
  #wallOffsetMs = Number.NaN

  /** Returns the state of each peer, by underlay address, from the counters up to `nowMs` (the dataplane's clock). */
  update(traffic: ReadonlyMap<UnderlayAddress, PeerTraffic>, nowMs: number): Map<UnderlayAddress, PeerState> {
    for (const address of this.#peers.keys()) if (!traffic.has(address)) this.#peers.delete(address)
    return new Map([...traffic].map(([address, seen]) => [address, this.#stateOf(address, seen, nowMs)]))
  }

  /** Returns the offset of the wall clock from the dataplane's clock: the previous one unless the wall clock was set. */
  wallOffset(measuredMs: number): number {
    if (!(Math.abs(measuredMs - this.#wallOffsetMs) < CLOCK_STEP_MS)) this.#wallOffsetMs = measuredMs
    return this.#wallOffsetMs
  }

  #stateOf(address: UnderlayAddress, seen: PeerTraffic, nowMs: number): PeerState {
    const history = this.#peers.get(address) ?? { receivedPackets: 0, answeredPackets: 0, waitingSinceMs: null }
    this.#peers.set(address, history)
    // Fewer than before: the counters restarted after the peer was removed.
    if (seen.receivedPackets !== history.receivedPackets || seen.sentPackets < history.answeredPackets) {
      history.receivedPackets = seen.receivedPackets
      history.answeredPackets = seen.sentPackets
      history.waitingSinceMs = null
    }
    const unanswered = seen.sentPackets - history.answeredPackets
    if (unanswered > 0) history.waitingSinceMs ??= nowMs
    const isRecent = (atMs: number) => atMs > 0 && nowMs - atMs < RECENT_MS
    const waitedMs = history.waitingSinceMs === null ? 0 : nowMs - history.waitingSinceMs
    if (unanswered >= UNANSWERED_PACKETS && waitedMs >= UNANSWERED_MS && isRecent(seen.lastSentMs)) return 'no-answer'
    if (isRecent(seen.lastReceivedMs)) return 'active'
    return isRecent(seen.lastSentMs) ? 'sending' : 'idle'
  }
}
