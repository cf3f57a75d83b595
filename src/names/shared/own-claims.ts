// The names of this host's containers, and the moment at which this host takes each of them.
import type { Claim, Claims } from './name-list.ts'
import type { PeerLink } from './peer-link.ts'

/** A silent peer may have the name. This is the time for the other peers to say so. */
const OBJECTION_MS = 1000

export type KnownPeer = Pick<PeerLink, 'list' | 'responds' | 'askedAtMs'>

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

  /**
   * Takes each name that no peer claims, once all have been asked since the claim. Of two hosts that claim a name at the same
   * time, at least one so sees the other's claim. Returns whether a name still waits for that.
   */
  takeFreeNames(peers: readonly KnownPeer[], nowMs: number): boolean {
    let isWaiting = false
    for (const [label, sinceMs] of this.#waiting) {
      if (peers.some(({ list }) => list.claims.has(label))) continue
      const hasAsked = ({ responds, askedAtMs }: KnownPeer) =>
        responds === false ? nowMs - sinceMs >= OBJECTION_MS : askedAtMs >= sinceMs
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
