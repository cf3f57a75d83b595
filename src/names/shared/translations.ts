// Passes each change of the names on to the kernel, and tells the kernel for how long its rules are known to be current.
import type { Clock } from '../../base/clock.ts'
import { type CheckResult, Reconciler } from '../../base/reconciler.ts'

export const HEARTBEAT_MS = 5000
/** After a heartbeat, the kernel follows the rules for this time. */
export const CURRENT_MS = 2 * HEARTBEAT_MS
/** Rules that have waited longer for a write are not current. */
const WRITE_MS = 3000

/** New connections from the subnet of a peer to an address are dropped, so their clients try again. */
export type Hold = readonly [peer: string, address: string]

export interface RuleChanges {
  /** By stable address, the addresses of the containers; none refuses connections. */
  readonly targets: ReadonlyMap<string, readonly string[]>
  /** All of them. The first address of this host's subnet stands for the whole subnet. */
  readonly holds: readonly Hold[]
}

export interface NameKernel {
  /** False if the kernel cannot translate. */
  readonly diverts: boolean
  /** Returns whether the last write has told the kernel of a container with this address. */
  knows(address: string): boolean
  /** Resolves with whether the kernel has all changes so far. */
  write(changes: RuleChanges): Promise<boolean>
  /** @param isCurrent true lets the kernel follow the rules for another {@link CURRENT_MS} */
  beat(isCurrent: boolean): void
}

export class Translations {
  readonly #kernel: NameKernel
  readonly #clock: Clock
  readonly #targetsOf: (address: string) => readonly string[]
  readonly #beats: Reconciler
  /** The stable addresses that have yet to be passed on, and those whose write has yet to succeed. */
  readonly #changed = new Set<string>()
  readonly #unwritten = new Set<string>()
  #holds: string | null = null
  /** Since when a write is under way, or fails. */
  #writingSinceMs: number | null = null
  #beatAtMs = Number.NEGATIVE_INFINITY
  #hasSkippedBeat = true

  /** @param onWake is called if the process was frozen. The heartbeat then waits for the next write. */
  constructor(kernel: NameKernel, clock: Clock, targetsOf: (address: string) => readonly string[], onWake: () => void) {
    this.#kernel = kernel
    this.#clock = clock
    this.#targetsOf = targetsOf
    this.#beats = new Reconciler({
      clock,
      intervalMs: HEARTBEAT_MS,
      isAligned: true,
      check: async () => this.#beat(onWake),
    })
  }

  noteChanged(addresses: Iterable<string>): void {
    for (const address of addresses) this.#changed.add(address)
  }

  /** Makes the next update call the kernel in any case. */
  noteContainers(): void {
    this.#holds = null
  }

  /** True if the kernel may have yet to learn of a container. */
  get hasNewContainers(): boolean {
    return this.#holds === null || this.#writingSinceMs !== null
  }

  isWritten(address: string): boolean {
    return !this.#changed.has(address) && !this.#unwritten.has(address)
  }

  /** Resolves with whether the kernel has the rules. Calls must not overlap. */
  async update(holds: readonly Hold[]): Promise<boolean> {
    if (this.#changed.size > 0 || this.#writingSinceMs !== null || holds.join() !== this.#holds) {
      const targets = new Map([...this.#changed].map((address) => [address, this.#targetsOf(address)]))
      for (const address of this.#changed) this.#unwritten.add(address)
      this.#changed.clear()
      this.#holds = holds.join()
      this.#writingSinceMs ??= this.#clock.bootMs()
      if (!(await this.#kernel.write({ targets, holds }))) return false
      this.#unwritten.clear()
      this.#writingSinceMs = null
    }
    if (this.#hasSkippedBeat && this.#changed.size === 0) {
      this.#beatAtMs = this.#clock.bootMs()
      this.#beats.kick()
    }
    return true
  }

  stop(): Promise<void> {
    return this.#beats.stop()
  }

  #beat(onWake: () => void): CheckResult {
    const nowMs = this.#clock.bootMs()
    const wasFrozen = nowMs - this.#beatAtMs > CURRENT_MS
    this.#hasSkippedBeat = wasFrozen || nowMs - (this.#writingSinceMs ?? nowMs) > WRITE_MS
    this.#beatAtMs = nowMs
    this.#kernel.beat(!this.#hasSkippedBeat)
    if (wasFrozen) onWake()
    return 'in-sync'
  }
}
