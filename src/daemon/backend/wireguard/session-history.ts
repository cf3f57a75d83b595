// Determines the state of a peer from the values that a device has for it: the time of the last handshake, and bytes in both
// directions. WireGuard answers data within 10 s, if only by an empty message, and otherwise starts handshakes after 15 s
// (its paper, section 6.5). Times are milliseconds of the boot clock.
import type { PeerState } from '../../../model/status/peer-watch.ts'
import type { DevicePeer } from './device.ts'

/** Age of a message that counts as recent. */
const RECENT_MS = 30_000
/** Time for the first handshake, which is repeated every 5 s. */
const FIRST_HANDSHAKE_MS = 10_000
/** A peer is silent if this node still sends so long after its first unanswered message. */
const UNANSWERED_MS = 14_000
/** Reject-After-Time: a session ends so long after its handshake. */
const SESSION_MS = 180_000
/** A peer repeats an unanswered initiation every 5 s, so one that sent none for this long has stopped. */
const INITIATING_MS = 10_000
const KEEPALIVE_BYTES = 32
const INITIATION_BYTES = 148
const NEVER = Number.NEGATIVE_INFINITY

export interface ReadTime {
  readonly bootMs: number
  readonly wallMs: number
}

export class SessionHistory {
  /** The values of the last read. */
  peer: DevicePeer
  readonly #addedMs: number
  #readMs: number
  #handshakeMs = NEVER
  /** The last proof that both directions work: a handshake, or a message of a session. */
  #answeredMs = NEVER
  #receivedMs = NEVER
  /** The first and the last message since then that needs a response. */
  #unanswered: { readonly sinceMs: number; readonly lastMs: number } | null = null
  /** When the peer's last initiation arrived. */
  #initiationMs = NEVER
  /** The first read since which the device has had keepalives to send, and no session. */
  #expiredMs: number | null = null

  constructor(peer: DevicePeer, now: ReadTime) {
    this.peer = peer
    this.#addedMs = now.bootMs
    this.#readMs = now.bootMs
    if (peer.handshakeWallMs > 0) this.#countHandshake(peer, now)
  }

  get hasSession(): boolean {
    return this.peer.handshakeWallMs > 0 && this.#readMs - this.#handshakeMs < SESSION_MS
  }

  /** Time from the first read to the last one. */
  get ageMs(): number {
    return this.#readMs - this.#addedMs
  }

  /** As of the last read. */
  get state(): PeerState {
    const nowMs = this.#readMs
    if (this.#handshakeMs === NEVER) return nowMs - this.#addedMs >= FIRST_HANDSHAKE_MS ? 'never-answered' : 'sending'
    const { sinceMs = 0, lastMs = 0 } = this.#unanswered ?? {}
    if (lastMs - sinceMs >= UNANSWERED_MS) return 'no-answer'
    // A device counts no message that a firewall of this host refuses. But its next keepalive would have renewed the session.
    const renewalMs = 1000 * this.peer.keepaliveSeconds + FIRST_HANDSHAKE_MS
    if (this.#expiredMs !== null && nowMs - this.#expiredMs >= renewalMs) return 'no-answer'
    if (nowMs - this.#answeredMs < RECENT_MS + 1000 * this.peer.keepaliveSeconds) return 'active'
    if (nowMs - this.#receivedMs < RECENT_MS) return 'receiving'
    return this.#unanswered === null ? 'idle' : 'sending'
  }

  update(peer: DevicePeer, now: ReadTime): void {
    const before = this.peer
    const nowMs = now.bootMs
    // Keepalives get no response. Besides the periodic ones, one answers the peer's last data.
    const interval = 1000 * peer.keepaliveSeconds
    const keepalives = 1 + (interval === 0 ? 0 : Math.ceil((nowMs - this.#readMs) / interval))
    this.peer = peer
    this.#readMs = nowMs
    if (nowMs - (this.#unanswered?.lastMs ?? nowMs) >= RECENT_MS) this.#unanswered = null
    if (growth(before.sentBytes, peer.sentBytes) > keepalives * KEEPALIVE_BYTES) {
      this.#unanswered = { sinceMs: this.#unanswered?.sinceMs ?? nowMs, lastMs: nowMs }
    }
    if (peer.handshakeWallMs > 0 && peer.handshakeWallMs !== before.handshakeWallMs) this.#countHandshake(peer, now)
    this.#expiredMs = interval === 0 || this.hasSession ? null : (this.#expiredMs ?? nowMs)
    const received = growth(before.receivedBytes, peer.receivedBytes)
    if (received === 0) return
    this.#receivedMs = nowMs
    // A peer that receives nothing keeps sending initiations, and between them keepalives and data of the old session.
    const isInitiation = received === INITIATION_BYTES || received === 2 * INITIATION_BYTES
    if (isInitiation || received === INITIATION_BYTES + KEEPALIVE_BYTES) this.#initiationMs = nowMs
    const staysSilent = this.state === 'no-answer' && nowMs - this.#initiationMs < INITIATING_MS
    if (!this.hasSession || isInitiation || staysSilent) return
    this.#answeredMs = nowMs
    this.#unanswered = null
  }

  #countHandshake({ handshakeWallMs }: DevicePeer, { bootMs, wallMs }: ReadTime): void {
    this.#handshakeMs = bootMs - Math.max(0, wallMs - handshakeWallMs)
    this.#answeredMs = this.#handshakeMs
    this.#unanswered = null
  }
}

/** The counters of a peer that was added again start at 0. */
function growth(before: number, now: number): number {
  return now >= before ? now - before : now
}
