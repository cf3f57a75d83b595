// Determines if packets pass between this node and each peer, by the counters of the dataplane and the replies to
// keepalives, and decides when a keepalive is due. Updated about once a second; times are those of the dataplane's clock.
import type { PeerTraffic, UnderlayAddress } from '../../../dataplane/index.ts'
import { familyOf } from '../../base/ip-family.ts'

/**
 * The states by descending priority: a peer with two tunnels has the state that comes first.
 * - `pending`: this node cannot send to the peer.
 * - `no-answer`: this node keeps sending, and receives nothing.
 * - `never-answered`: this node has sent, and has never received anything.
 * - `active`: a response arrived recently.
 * - `receiving`: packets arrived recently, but none proves that the peer receives those of this node.
 * - `sending`: packets were sent recently, and a response may follow.
 * - `idle`: no packets passed recently, which proves nothing.
 */
export const PEER_STATES = ['pending', 'no-answer', 'never-answered', 'active', 'receiving', 'sending', 'idle'] as const
export type PeerState = (typeof PEER_STATES)[number]

/** Returns whether this node has sent to the peer and lacks a response. */
export function isSilent({ state }: { readonly state?: PeerState | null }): boolean {
  return state === 'no-answer' || state === 'never-answered'
}

/** Age of a packet that counts as recent, milliseconds. */
const RECENT_MS = 30_000
/** Shortest time without a response after which a peer is silent, milliseconds. */
const UNANSWERED_MS = 10_000
/** Smallest number of unanswered packets of pods after which a peer is silent. */
const UNANSWERED_PACKETS = 5
/** A packet that is sent this soon after a received one may be its ACK, which has no response (RFC 9293, 3.8.6.3); milliseconds. */
const ACK_DELAY_MS = 500
/** Time for the reply to a keepalive, and for a new peer to learn the lease of this node, milliseconds. */
const REPLY_MS = 5000
/** Keepalives in a row without a reply after which a peer is silent. */
const MISSED_KEEPALIVES = 3
/** Size of a keepalive and of its reply: an IP and an ICMP header. */
const KEEPALIVE_BYTES = { ipv4: 28, ipv6: 48 } as const

/** A smaller change of the wall clock's offset is rounding, a larger one means that the wall clock was set; milliseconds. */
const CLOCK_STEP_MS = 1000
const NEVER = Number.NEGATIVE_INFINITY

/** A tunnel to a peer at one moment. */
export interface TunnelSample {
  readonly publicAddress: UnderlayAddress
  /** Address of the peer's overlay device, of the same family; keepalives are sent to it. */
  readonly overlayAddress: UnderlayAddress
  /** `undefined` where packets are not counted per peer. */
  readonly traffic: PeerTraffic | undefined
  /** False while the subnet is pending, or reached by a direct route. */
  readonly isUsed: boolean
  /** The interval of keepalives if the watch has none, milliseconds. Default: 0. */
  readonly keepaliveMs?: number
}

export class PeerWatch {
  /** Time without a response after which a peer gets a keepalive, milliseconds; 0: only while packets of pods get no response. */
  readonly keepaliveMs: number
  readonly #tunnels = new Map<UnderlayAddress, TunnelHistory>()
  #wallOffsetMs: number | null = null

  constructor(keepaliveMs = 0) {
    this.keepaliveMs = keepaliveMs
  }

  /** Returns the state of the tunnel; `null` if it is not used, or has neither counters nor keepalives. */
  update(sample: TunnelSample, nowMs: number): PeerState | null {
    let history = this.#tunnels.get(sample.publicAddress)
    if (history === undefined) {
      history = new TunnelHistory(this.keepaliveMs || (sample.keepaliveMs ?? 0), nowMs)
      this.#tunnels.set(sample.publicAddress, history)
    }
    history.update(sample, nowMs)
    return history.state(nowMs)
  }

  /** True while packets of pods to some peer have had no response, or a tunnel has an interval. */
  get needsKeepalives(): boolean {
    for (const tunnel of this.#tunnels.values()) if (tunnel.needsKeepalives) return true
    return false
  }

  /** Drops the history of the tunnels that had no update at `nowMs`. */
  prune(nowMs: number): void {
    for (const [address, { updatedMs }] of this.#tunnels) if (updatedMs < nowMs) this.#tunnels.delete(address)
  }

  /**
   * Takes the overlay addresses that replied since the last call. Returns up to `maxCount` addresses whose keepalive has been
   * due longest, and counts these as sent.
   */
  nextKeepalives(replied: ReadonlySet<UnderlayAddress>, maxCount: number, nowMs: number): UnderlayAddress[] {
    const used = [...this.#tunnels.values()].filter(({ isUsed }) => isUsed)
    for (const tunnel of used) tunnel.checkReply(replied.has(tunnel.overlayAddress), nowMs)
    const due = used
      .filter(({ dueMs }) => dueMs <= nowMs)
      .sort((a, b) => a.dueMs - b.dueMs)
      .slice(0, maxCount)
    for (const tunnel of due) tunnel.countKeepalive(nowMs)
    return due.map(({ overlayAddress }) => overlayAddress)
  }

  /**
   * Takes a measured offset of the wall clock from the dataplane's clock, and returns the offset to use. That stays the same
   * until the wall clock is set, so that rounding does not move the times in the status.
   */
  wallOffset(measuredMs: number): number {
    if (this.#wallOffsetMs === null || Math.abs(measuredMs - this.#wallOffsetMs) >= CLOCK_STEP_MS) {
      this.#wallOffsetMs = measuredMs
    }
    return this.#wallOffsetMs
  }
}

/**
 * What has passed through one tunnel. A response proves that the peer receives the packets of this node: it is the reply to
 * a keepalive, an echo reply to a pod, or progress of a TCP connection.
 */
class TunnelHistory {
  // The last sample is copied: keeping ten thousand new objects each second is expensive for the garbage collector.
  overlayAddress: UnderlayAddress = 0
  isUsed = false
  updatedMs = NEVER
  #traffic: PeerTraffic | undefined
  readonly #keepaliveMs: number
  readonly #addedMs: number
  #answeredMs = NEVER
  /** When the last packet for a pod arrived, answer or not. */
  #receivedMs = NEVER
  /** Until when packets that are sent may only acknowledge it. */
  #acksUntilMs = NEVER
  /** When the first packet of a pod was sent. */
  #firstSentMs = Number.POSITIVE_INFINITY
  /** Packets of pods that were sent since the last response, without a pause of {@link RECENT_MS}. */
  #unanswered: { readonly sinceMs: number; lastMs: number; packets: number } | null = null
  #keepaliveSentMs = NEVER
  #isAwaitingReply = false
  #missedKeepalives = 0
  /** Missed keepalives prove a fault only for a peer that has replied: a healthy host may filter ICMP. */
  #hasReplied = false

  constructor(keepaliveMs: number, nowMs: number) {
    this.#keepaliveMs = keepaliveMs
    this.#addedMs = nowMs
  }

  update(sample: TunnelSample, nowMs: number): void {
    const { sent, received } = podPackets(this.#traffic, sample)
    const isAnswered = (sample.traffic?.answers ?? 0) > (this.#traffic?.answers ?? 0)
    this.overlayAddress = sample.overlayAddress
    this.isUsed = sample.isUsed
    this.updatedMs = nowMs
    this.#traffic = sample.traffic
    if (nowMs - (this.#unanswered?.lastMs ?? nowMs) >= RECENT_MS) this.#unanswered = null
    if (received > 0) this.#countReceived(isAnswered, nowMs)
    else if (sent > 0 && sample.traffic!.lastSentMs > this.#acksUntilMs) this.#countSent(sent, nowMs)
    if (!sample.isUsed) this.#stopWaiting()
  }

  state(nowMs: number): PeerState | null {
    if (!this.isUsed || (this.#traffic === undefined && this.#keepaliveMs === 0)) return null
    const { packets = 0, sinceMs = nowMs } = this.#unanswered ?? {}
    const missesKeepalives = this.#keepaliveMs > 0 && this.#missedKeepalives >= MISSED_KEEPALIVES
    if (packets >= UNANSWERED_PACKETS && nowMs - sinceMs >= UNANSWERED_MS) return 'no-answer'
    if (missesKeepalives && this.#hasReplied) return 'no-answer'
    const wasAsked = missesKeepalives || nowMs - this.#firstSentMs >= UNANSWERED_MS
    if (wasAsked && this.#answeredMs === NEVER && this.#receivedMs === NEVER) return 'never-answered'
    if (nowMs - this.#answeredMs < RECENT_MS + this.#keepaliveMs) return 'active'
    if (nowMs - this.#receivedMs < RECENT_MS) return 'receiving'
    return packets > 0 ? 'sending' : 'idle'
  }

  get needsKeepalives(): boolean {
    return this.#unanswered !== null || this.#keepaliveMs > 0
  }

  /** Time of the next keepalive. A peer that keeps answering gets only the first one, which shows whether it replies at all. */
  get dueMs(): number {
    if (this.#keepaliveMs === 0) {
      if (this.#unanswered === null) return Number.POSITIVE_INFINITY
      return Math.max(this.#unanswered.sinceMs, this.#keepaliveSentMs) + REPLY_MS
    }
    if (this.#keepaliveSentMs === NEVER) return this.#addedMs + REPLY_MS
    if (this.#isAwaitingReply) return Number.POSITIVE_INFINITY
    const regularMs = Math.max(this.#answeredMs, this.#keepaliveSentMs) + this.#keepaliveMs
    // A missed keepalive is repeated soon, until the peer counts as silent.
    if (this.#missedKeepalives >= MISSED_KEEPALIVES) return regularMs
    if (this.#missedKeepalives > 0) return this.#keepaliveSentMs + REPLY_MS
    // While pods send without a response, an early keepalive tells a one-way flow from a silent peer, before the peer is
    // reported as silent after UNANSWERED_MS.
    const { packets = 0, sinceMs = 0 } = this.#unanswered ?? {}
    return packets > 1 ? Math.min(regularMs, sinceMs + REPLY_MS) : regularMs
  }

  countKeepalive(nowMs: number): void {
    this.#keepaliveSentMs = nowMs
    this.#isAwaitingReply = true
  }

  checkReply(hasArrived: boolean, nowMs: number): void {
    if (hasArrived) {
      this.#hasReplied = true
      this.#answeredMs = nowMs
      this.#stopWaiting()
    } else if (this.#isAwaitingReply && nowMs - this.#keepaliveSentMs >= REPLY_MS) {
      this.#isAwaitingReply = false
      this.#missedKeepalives += 1
    }
  }

  #countReceived(isAnswer: boolean, nowMs: number): void {
    this.#receivedMs = nowMs
    this.#acksUntilMs = this.#traffic!.lastReceivedMs + ACK_DELAY_MS
    this.#unanswered = null
    // Requests also arrive from a peer that receives nothing, so they do not replace a keepalive.
    if (!isAnswer) return
    if (this.#missedKeepalives >= MISSED_KEEPALIVES) {
      // The peer is back, or filters ICMP: the next keepalive decides.
      this.#hasReplied = false
      this.#keepaliveSentMs = NEVER
    }
    this.#answeredMs = nowMs
    this.#stopWaiting()
  }

  #countSent(packets: number, nowMs: number): void {
    this.#firstSentMs = Math.min(this.#firstSentMs, nowMs)
    this.#unanswered ??= { sinceMs: nowMs, lastMs: nowMs, packets: 0 }
    this.#unanswered.lastMs = nowMs
    this.#unanswered.packets += packets
  }

  #stopWaiting(): void {
    this.#unanswered = null
    this.#isAwaitingReply = false
    this.#missedKeepalives = 0
  }
}

/**
 * Returns the packets of pods since the previous sample. The counters include keepalives, which only their size reveals, so
 * a direction in which all packets had that size counts as 0. A keepalive of the peer must not count as a sign of life: it
 * also arrives while the peer receives nothing.
 */
function podPackets(before: PeerTraffic | undefined, { traffic, overlayAddress }: TunnelSample) {
  if (traffic === before) return { sent: 0, received: 0 }
  const growth = (name: keyof PeerTraffic) => (traffic?.[name] ?? 0) - (before?.[name] ?? 0)
  const keepaliveBytes = KEEPALIVE_BYTES[familyOf(overlayAddress)]
  const ofPods = (packets: number, bytes: number) => (bytes === packets * keepaliveBytes ? 0 : packets)
  const received = ofPods(growth('receivedPackets'), growth('receivedBytes'))
  // This host responds to each keepalive of the peer. The response is larger if it is the ICMP error of a firewall, so
  // it is subtracted by count.
  const responses = growth('receivedPackets') - received
  return { sent: Math.max(0, ofPods(growth('sentPackets'), growth('sentBytes')) - responses), received }
}
