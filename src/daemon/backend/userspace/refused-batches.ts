// Retries batches after the kernel has refused them. It does so on a path with IPsec, and in older versions also on an interface
// without checksum offload. Both can change at any time. A retry costs one failed send and loses no packet.
//
// `udp-gso` counts as off until batches have really left again, so that a lasting cause does not make the status flap.
import type { Clock, Timer } from '../../../base/clock.ts'

const RETRY_MS = 60_000

/** Sums over the workers, which only grow. */
export interface BatchCounts {
  readonly batchedPackets: number
  readonly refusals: number
}

export interface RefusedBatchesOptions {
  readonly clock: Clock
  readonly counts: () => BatchCounts
  /** Makes the workers try batches again. */
  readonly forgetRefusals: () => void
  /** Called when batches have left without a refusal after a retry. */
  readonly onAccepted: () => void
}

type State =
  | { readonly name: 'accepted' }
  | { readonly name: 'refused'; readonly timer: Timer }
  | { readonly name: 'retrying'; readonly batchedPackets: number }

export class RefusedBatches {
  readonly #options: RefusedBatchesOptions
  #state: State = { name: 'accepted' }
  #refusals = 0

  constructor(options: RefusedBatchesOptions) {
    this.#options = options
  }

  /** To be called regularly while packets move. */
  sample(): void {
    const { clock, counts, onAccepted } = this.#options
    const { batchedPackets, refusals } = counts()
    const isRefused = refusals > this.#refusals
    this.#refusals = refusals
    if (isRefused && this.#state.name !== 'refused') {
      this.#state = { name: 'refused', timer: clock.after(RETRY_MS, () => this.retry()) }
    } else if (this.#state.name === 'retrying' && batchedPackets > this.#state.batchedPackets) {
      this.#state = { name: 'accepted' }
      onAccepted()
    }
  }

  /** Retries at once if batches are refused, for example because the underlay has changed. */
  retry(): void {
    if (this.#state.name !== 'refused') return
    this.#state.timer.cancel()
    const { batchedPackets, refusals } = this.#options.counts()
    this.#refusals = refusals
    this.#state = { name: 'retrying', batchedPackets }
    this.#options.forgetRefusals()
  }

  stop(): void {
    if (this.#state.name === 'refused') this.#state.timer.cancel()
    this.#state = { name: 'accepted' }
  }
}
