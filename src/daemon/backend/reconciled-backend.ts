// The skeleton of the backends that program the kernel or WireGuard: one check compares the host with the node and its
// peers. It runs after each change of these, and whenever the Reconciler finds it due.
import { type CheckResult, Reconciler, type ReconcilerOptions } from '../../base/reconciler.ts'
import { SerialQueue } from '../../base/serial-queue.ts'
import type { Lease } from '../../model/lease/lease.ts'

/** `Running` is what the start creates. */
export abstract class ReconciledBackend<Node, Running> {
  protected running: Running | null = null
  /** `null` until the first set is known; what an earlier run has programmed stays until then. */
  protected peers: readonly Lease[] | null = null
  readonly #queue = new SerialQueue()
  #loop: Reconciler | null = null
  #generation = 0
  #isStopped = false

  /** Compares and repairs. Never rejects. */
  protected abstract check(running: Running): Promise<CheckResult>
  /** Applies a changed node. No check runs meanwhile, and one follows unless this rejects. */
  protected abstract move(running: Running, node: Node): Promise<void>
  /** Removes from the host what the backend has made. It is also called if the start has failed. */
  protected abstract remove(): Promise<void>

  /** Programs new peers without a check. Resolves with false if a check is needed. Never rejects. */
  protected applyPeers?(running: Running): Promise<boolean>

  /** The last step of a start. */
  protected startChecks(running: Running, options: Omit<ReconcilerOptions, 'check' | 'queue'>): void {
    this.running = running
    this.#loop = new Reconciler({ ...options, queue: this.#queue, check: () => this.check(running) })
  }

  protected requireRunning(): Running {
    if (this.running === null) throw new Error('the backend is not started')
    return this.running
  }

  async update(node: Node): Promise<void> {
    const running = this.requireRunning()
    await this.#queue.run(() => this.move(running, node))
    await this.#loop?.run()
  }

  async setPeers(peers: readonly Lease[]): Promise<number> {
    const running = this.requireRunning()
    this.peers = peers
    this.#generation += 1
    const generation = this.#generation
    const apply = async () => !this.#isStopped && this.applyPeers!(running)
    const isApplied = this.applyPeers !== undefined && (await this.#queue.run(apply))
    if (!isApplied) await this.#loop?.run()
    return generation
  }

  async stop(mode: 'keep' | 'remove'): Promise<void> {
    this.#isStopped = true
    await this.#loop?.stop()
    if (mode === 'remove') await this.remove()
  }
}
