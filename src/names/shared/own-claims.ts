// The names of this host's containers, and the moment at which this host takes each of them.
import type { Claim, Claims } from './name-list.ts'
import type { PeerLink } from './peer-link.ts'

/** The time for a silent peer to respond after all. */
const SILENCE_MS = 1000
/** Longest wait for a peer that responds but does not read this host's list, as one that has yet to learn of this node. */
const OBJECTION_MS = 30_000

export type KnownPeer = Pick<PeerLink, 'list' | 'responds' | 'askedAtMs' | 'confirmedAtMs'>

const mayObject = (confirmedAtMs: number, sinceMs: number, nowMs: number): boolean =>
  confirmedAtMs < sinceMs && nowMs - sinceMs < OBJECTION_MS

export class OwnClaims {
  readonly #held: Set<string>
  /** By label, since when the claim can be read. */
  readonly #waiting = new Map<string, number>()

  constructor(stored: Claims, nowMs: number) {
    this.#held = new Set([...stored].flatMap(([label, { isHeld }]) => (isHeld ? [label] : [])))
    this.set(new Set(stored.keys()), nowMs)
  }

  /** Follows the containers of this host. */
  set(labels: ReadonlySet<string>, nowMs: number): void {
    for (const claims of [this.#held, this.#waiting]) {
      for (const label of claims.keys()) if (!labels.has(label)) claims.delete(label)
    }
    for (const label of labels) if (!this.#held.has(label) && !this.#waiting.has(label)) this.#waiting.set(label, nowMs)
  }

  /** A host that was removed has lost its names, which another one may have by now. */
  release(nowMs: number): void {
    for (const label of [...this.#held, ...this.#waiting.keys()]) this.#waiting.set(label, nowMs)
    this.#held.clear()
  }

  /** Takes a name back that a peer still knows as this host's, after this host has lost its file. */
  resume(label: string): void {
    if (this.#waiting.delete(label)) this.#held.add(label)
  }

  /** Returns whether a claim still waits for this peer to read it. */
  awaitsObjectionOf({ confirmedAtMs }: KnownPeer, nowMs: number): boolean {
    return [...this.#waiting.values()].some((sinceMs) => mayObject(confirmedAtMs, sinceMs, nowMs))
  }

  /**
   * Takes each name that no peer claims, once all have been asked since the claim. Of two hosts that claim a name at the same
   * time, at least one so sees the other's claim. A silent peer may have the name, and the others say so only after they have
   * read the claim. Returns whether a name still waits for that.
   */
  takeFreeNames(peers: readonly KnownPeer[], nowMs: number): boolean {
    const isAnySilent = peers.some(({ responds }) => responds === false)
    let isWaiting = false
    for (const [label, sinceMs] of this.#waiting) {
      if (peers.some(({ list }) => list.claims.has(label))) continue
      const hasAsked = ({ responds, askedAtMs, confirmedAtMs }: KnownPeer): boolean => {
        if (responds === false) return nowMs - sinceMs >= SILENCE_MS
        return askedAtMs >= sinceMs && !(isAnySilent && mayObject(confirmedAtMs, sinceMs, nowMs))
      }
      if (peers.every(hasAsked)) this.resume(label)
      else isWaiting = true
    }
    return isWaiting
  }

  claims(addressesOf: (label: string) => readonly string[]): Map<string, Claim> {
    const labels = [...this.#held, ...this.#waiting.keys()].sort()
    const claimOf = (label: string): Claim =>
      this.#held.has(label) ? { isHeld: true, addresses: addressesOf(label) } : { isHeld: false, addresses: [] }
    return new Map(labels.map((label) => [label, claimOf(label)]))
  }
}
