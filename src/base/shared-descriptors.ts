// The file descriptors that pass from a daemon to its successor, by name: locks, listeners, TUN queues, UDP sockets. Their
// owner takes the inherited ones in place of opening new ones, and offers those that it uses. Names are part of the protocol
// between versions (src/daemon/takeover/channel.ts).
import { closeSync } from 'node:fs'

export type NamedDescriptors = ReadonlyMap<string, readonly number[]>

/** Sets whether the kernel sends packets to some descriptors. */
type SetUsed = (isUsed: boolean) => Promise<void>

export class SharedDescriptors {
  readonly #inherited: Map<string, readonly number[]>
  readonly #offers = new Map<string, () => readonly number[]>()
  readonly #optional = new Map<string, SetUsed>()
  readonly #taken: string[] = []
  #retired: readonly SetUsed[] = []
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
    if (fds.length > 0) this.#taken.push(name)
    return fds
  }

  /** The names of the inherited descriptors that owners have taken. */
  get taken(): readonly string[] {
    return this.#taken
  }

  /** Closes what no owner has taken, such as the listener of a port that is no longer wanted. */
  closeUntaken(): void {
    for (const name of this.#inherited.keys()) for (const fd of this.take(name)) closeSync(fd)
  }

  /**
   * `current` is called at a takeover: descriptors change at run time. `setUsed` is for descriptors that receive packets, and
   * that an older successor does not know.
   */
  offer(name: string, current: () => readonly number[], setUsed?: SetUsed): void {
    this.#offers.set(name, current)
    if (setUsed !== undefined) this.#optional.set(name, setUsed)
  }

  /** Leads packets away from the descriptors that the successor has not taken, and so will not read. */
  async retireAllBut(taken: readonly string[]): Promise<void> {
    const offered = this.offered()
    const untaken = [...this.#optional].filter(([name]) => offered.get(name)!.length > 0 && !taken.includes(name))
    this.#retired = untaken.map(([, setUsed]) => setUsed)
    for (const setUsed of this.#retired) await setUsed(false)
  }

  /** Undoes {@link retireAllBut}. */
  async restoreRetired(): Promise<void> {
    for (const setUsed of this.#retired) await setUsed(true)
    this.#retired = []
  }

  /** Forgets the offers and readers of owners that have ended, so that no successor is given a closed descriptor. */
  withdrawAllBut(kept: string): void {
    for (const name of this.#offers.keys()) if (name !== kept) this.#offers.delete(name)
    this.#optional.clear()
    this.#readers.length = 0
  }

  offered(): NamedDescriptors {
    return new Map([...this.#offers].map(([name, current]) => [name, current()]))
  }
}
