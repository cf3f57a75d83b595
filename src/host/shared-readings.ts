// Lets the steps of a daemon's start share the listings of its host. A listing is used again until the kernel reports a change
// of its subject, so each step sees what a program of its own would show.
import { nftGeneration } from '../../dataplane/internal.ts'
import type { ChangeCounts } from './change-counts.native.ts'
import type { InNamespace } from './command.ts'
import { nativeCode } from './native-code.ts'

/** `links` includes their addresses, and `routes` the policy rules. */
type Subject = 'links' | 'routes' | 'nf_tables' | 'programs'

class SharedReadings {
  #counts: ChangeCounts | null = null
  readonly #readings = new Map<string, { readonly version: number; readonly result: Promise<unknown> }>()

  /** Shares the readings until `work` has ended. Without koffi it shares none. */
  async during<T>(work: () => Promise<T>): Promise<T> {
    const open = async () => new (await import('./change-counts.native.ts')).ChangeCounts()
    const counts = await nativeCode.use(open).catch(() => null)
    this.#counts = counts
    try {
      return await work()
    } finally {
      this.#counts = null
      this.forget()
      counts?.close()
    }
  }

  /** Returns whether a reading would be shared now. A whole listing then costs less than a selection. */
  areShared({ namespace }: InNamespace): boolean {
    return this.#counts !== null && namespace === undefined
  }

  /** Several callers may get the same result, so none may change it. A failure is not kept. */
  async read<T>(subject: Subject, key: string, where: InNamespace, read: () => Promise<T>): Promise<T> {
    const version = this.areShared(where) ? await this.#versionOf(subject) : null
    if (version === null || !this.areShared(where)) return read()
    const known = this.#readings.get(key)
    if (known?.version === version) return known.result as Promise<T>
    const result = read()
    this.#readings.set(key, { version, result })
    result.catch(() => this.#readings.delete(key))
    return result
  }

  /** For the changes of a link that the kernel reports late, or not at all while the link is down. */
  forget(): void {
    this.#readings.clear()
  }

  async #versionOf(subject: Subject): Promise<number | null> {
    if (subject === 'programs') return 0
    return subject === 'nf_tables' ? nftGeneration() : this.#counts!.read(subject)
  }
}

/** A process has one network namespace, so there is one of these. */
export const sharedReadings = new SharedReadings()
