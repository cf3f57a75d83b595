// The file descriptors that pass from a daemon to its successor, by name: locks, listeners, TUN queues, UDP sockets. Their
// owner takes the inherited ones in place of opening new ones, and offers those that it uses. Names are part of the protocol
// between versions (src/daemon/takeover/channel.ts).
import { closeSync } from 'node:fs'

export type NamedDescriptors = ReadonlyMap<string, readonly number[]>

export class SharedDescriptors {
  readonly #inherited: Map<string, readonly number[]>
  readonly #offers = new Map<string, () => readonly number[]>()
  readonly #readers: ((isStandby: boolean) => Promise<void> | undefined)[] = []
  #isStandby: boolean

  constructor(inherited: NamedDescriptors = new Map()) {
    this.#inherited = new Map(inherited)
    this.#isStandby = inherited.size > 0
  }

  /** True while the other daemon reads the packets: two readers would reorder them. */
  get isStandby(): boolean {
    return this.#isStandby
  }

  /** Resolves when all readers of packets have followed. */
  async setStandby(isStandby: boolean): Promise<void> {
    this.#isStandby = isStandby
    await Promise.all(this.#readers.map((follow) => follow(isStandby)))
  }

  onStandby(follow: (isStandby: boolean) => Promise<void> | undefined): void {
    this.#readers.push(follow)
  }

  /** Returns the inherited descriptors of that name, once; the caller closes them. Empty if there are no such descriptors. */
  take(name: string): readonly number[] {
    const fds = this.#inherited.get(name) ?? []
    this.#inherited.delete(name)
    return fds
  }

  /** Closes what no owner has taken, such as the listener of a port that is no longer wanted. */
  closeUntaken(): void {
    for (const name of this.#inherited.keys()) for (const fd of this.take(name)) closeSync(fd)
  }

  /** `current` is called at a takeover: descriptors change at run time. */
  offer(name: string, current: () => readonly number[]): void {
    this.#offers.set(name, current)
  }

  /** Forgets the offers and readers of owners that have ended, so that no successor is given a closed descriptor. */
  withdrawAllBut(kept: string): void {
    for (const name of this.#offers.keys()) if (name !== kept) this.#offers.delete(name)
    this.#readers.length = 0
  }

  offered(): NamedDescriptors {
    return new Map([...this.#offers].map(([name, current]) => [name, current()]))
  }
}
