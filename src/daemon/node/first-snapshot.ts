// The wait of a start for the leases of its peers. Docker and the kubelet start after the daemon, so an outage of the store
// ends the wait. The time that the backend needs for the peers does not count as an outage.
import type { FlanneletteError } from '../../base/errors.ts'
import { withDeadline } from '../../model/lease/lease-store.ts'
import type { AgentOptions } from './agent-options.ts'

export class FirstSnapshot {
  #programmed: Promise<void> | null = null
  #wake!: () => void
  #resolveStopped!: () => void
  readonly #woken = new Promise<void>((resolve) => {
    this.#wake = resolve
  })
  readonly #stopped = new Promise<void>((resolve) => {
    this.#resolveStopped = resolve
  })

  get hasArrived(): boolean {
    return this.#programmed !== null
  }

  /** @param programmed resolves when the backend has the peers of the snapshot */
  onSnapshot(programmed: Promise<void>): void {
    this.#programmed ??= programmed
    this.#wake()
  }

  onOutage(): void {
    this.#wake()
  }

  stop(): void {
    this.#wake()
    this.#resolveStopped()
  }

  /** Resolves when the peers are programmed, at an outage, or at a stop. Calls `onTimeout` if the store stays silent. */
  async wait({ clock, store }: AgentOptions, onTimeout: (error: FlanneletteError) => void): Promise<void> {
    await withDeadline(clock, this.#woken, store.name).catch(onTimeout)
    await Promise.race([this.#programmed, this.#stopped])
  }
}
