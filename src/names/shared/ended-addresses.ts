// The addresses that a name has left, and that the rules of a peer may still lead to. The engine may give such an address to
// another container at once, so this host holds that peer's new connections back until the peer has applied the change.
import type { Clock } from '../../base/clock.ts'
import { orNull } from '../../base/or-null.ts'
import type { Claims } from './claim.ts'
import type { SharedFile } from './shared-file.ts'
import type { Hold } from './translations.ts'

/** After this time a peer has given the addresses up, even if it hears nothing, its nft fails, or its service is frozen. */
export const HOLD_MS = 30_000

interface Ended {
  /** That of this host's list after the change. */
  readonly serial: number
  readonly untilMs: number
}

interface Watcher {
  readonly askedAtMs: number
  /** The serial number of this host's list that its rules follow. */
  readonly applied: number
}

export class EndedAddresses {
  readonly #clock: Clock
  readonly #file: SharedFile
  /** The peers that translate stable addresses. */
  readonly #watchers = new Map<string, Watcher>()
  readonly #ended = new Map<string, Ended>()

  /** @param file lasts until the next boot. It has a line `ADDRESS LABEL` for each target, and `ADDRESS` for each that has ended. */
  constructor(clock: Clock, file: SharedFile) {
    this.#clock = clock
    this.#file = file
  }

  /**
   * Takes over from the last process, whose list these peers may still follow. After a quick boot they may use any address.
   * @param subnet its first address
   */
  resume(peers: readonly string[], claims: Claims, subnet: string): void {
    for (const peer of peers) this.noteQuestion(peer, -1)
    const present = new Set(linesOf(claims))
    const gone = (this.#file.read().match(/.+/g) ?? []).filter((line) => !present.has(line))
    for (const line of gone) this.noteEnded(line.split(' ')[0]!, 0)
    this.#ended.set(subnet, { serial: 0, untilMs: HOLD_MS })
  }

  /** Without the file, a restart of the service may end a hold early. */
  store(claims: Claims): void {
    orNull(() => this.#file.write([...linesOf(claims), ...this.#ended.keys(), ''].join('\n'), 'replace'))
  }

  /** Returns whether the holds may have changed. @param applied `null` if the peer does not translate */
  noteQuestion(peer: string, applied: number | null): boolean {
    if (applied === null) this.#watchers.delete(peer)
    else this.#watchers.set(peer, { askedAtMs: this.#clock.bootMs(), applied })
    return this.#ended.size > 0
  }

  noteEnded(address: string, serial: number): void {
    this.#ended.set(address, { serial, untilMs: this.#clock.bootMs() + HOLD_MS })
  }

  holds(): Hold[] {
    const nowMs = this.#clock.bootMs()
    for (const [address, { untilMs }] of this.#ended) if (nowMs >= untilMs) this.#ended.delete(address)
    const holds: Hold[] = []
    for (const [address, { serial }] of this.#ended) {
      for (const [peer, { askedAtMs, applied }] of this.#watchers) {
        if (applied < serial && nowMs - askedAtMs < HOLD_MS) holds.push([peer, address])
      }
    }
    return holds
  }
}

function linesOf(claims: Claims): string[] {
  return [...claims].flatMap(([label, { addresses }]) => addresses.map((address) => `${address} ${label}`))
}
