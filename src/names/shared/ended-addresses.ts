// The addresses that a name has left, and that the rules of a peer may still lead to. The engine may give such an address to
// another container at once, so this host holds that peer's new connections back until the peer has applied the change.
import type { Claims, ListQuestion } from './name-list.ts'

/** After this time a peer has given the addresses up, even if it hears nothing or its service is frozen. */
const HOLD_MS = 10_000

export class EndedAddresses {
  /** By peer, when it has last watched this host. */
  readonly #watchers = new Map<string, number>()
  readonly #holds = new Map<string, { readonly addresses: ReadonlySet<string>; readonly untilMs: number }>()

  /** Returns whether a hold has ended. */
  noteQuestion(peer: string, { isWatching, applied }: ListQuestion, version: string, nowMs: number): boolean {
    if (isWatching) this.#watchers.set(peer, nowMs)
    return applied === version && this.#holds.delete(peer)
  }

  noteChange(before: Claims, after: Claims, nowMs: number): void {
    const ended = [...before].flatMap(([label, { addresses }]) =>
      addresses.filter((address) => !after.get(label)?.addresses.includes(address)),
    )
    if (ended.length === 0) return
    for (const [peer, atMs] of this.#watchers) {
      if (nowMs - atMs > 2 * HOLD_MS) continue
      const addresses = new Set([...(this.#holds.get(peer)?.addresses ?? []), ...ended])
      this.#holds.set(peer, { addresses, untilMs: nowMs + HOLD_MS })
    }
  }

  /** Returns the addresses by peer. */
  holds(nowMs: number): Map<string, string[]> {
    for (const [peer, { untilMs }] of this.#holds) if (nowMs >= untilMs) this.#holds.delete(peer)
    return new Map([...this.#holds].map(([peer, { addresses }]) => [peer, [...addresses]]))
  }
}
