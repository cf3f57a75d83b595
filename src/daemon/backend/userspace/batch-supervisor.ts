// Watches what becomes of the workers' batches: the path may lose them (lost-batches.ts), and the kernel may refuse them
// (refused-batches.ts). It samples the counters while packets move, and has no timer on an idle node.
import type { Timer } from '../../../base/clock.ts'
import { memoizeLast } from '../../../base/memoize.ts'
import { probeBatches } from '../../../host/batch-probe.ts'
import { batchProbeTarget, type EngineState } from '../../../model/api/engine-state.ts'
import type { Condition } from '../../../model/status/conditions.ts'
import type { LocalVtep } from '../node.ts'
import type { RouteTools } from '../routes/peer-routes.ts'
import { LostBatches } from './lost-batches.ts'
import { type BatchCounts, RefusedBatches } from './refused-batches.ts'
import type { WorkerPool } from './worker-pool.ts'

const SAMPLE_MS = 200
/** A sample reads the traffic of all peers, so a cluster of thousands is sampled less often. */
const SAMPLE_MS_PER_PEER = 0.1
/** Samples without a packet after which sampling ends. They outlast the second after which workers report new traffic. */
const SILENT_SAMPLES = 10

export interface BatchSupervisorOptions extends Pick<RouteTools, 'clock' | 'log'> {
  /** False if peers get no probes, so that only refusals are watched. */
  readonly mayProbe: boolean
  readonly workers: WorkerPool
  readonly node: () => LocalVtep
  readonly peerCount: () => number
  readonly engine: () => EngineState
}

export class BatchSupervisor {
  readonly #options: BatchSupervisorOptions
  readonly #lost: LostBatches
  readonly #refused: RefusedBatches
  #timer: Timer | null = null
  #isStopped = false
  #silentSamples = 0
  #packets = 0
  #batchedPackets = 0

  constructor(options: BatchSupervisorOptions) {
    const { clock, log, workers, node, engine } = options
    this.#options = options
    this.#lost = new LostBatches({
      clock,
      log,
      node,
      probe: async (peer, signal) => {
        const target = batchProbeTarget(engine(), peer)
        // After an upgrade has replaced the files of this version, loading the probe's module can fail.
        return target === null ? 'unknown' : probeBatches(target, clock, signal).catch(() => 'unknown')
      },
      onChange: (unbatched) => workers.group?.setUnbatchedPeers(unbatched),
    })
    this.#refused = new RefusedBatches({
      clock,
      counts: () => this.#counts(),
      forgetRefusals: () => workers.group?.forgetRefusals(),
      onAccepted: () => workers.counters.restore('udp-gso'),
    })
  }

  get condition(): Condition | null {
    return this.#lost.condition
  }

  /** To be called when packets move after a second without one. */
  wake(): void {
    this.#silentSamples = 0
    if (!this.#isStopped) this.#timer ??= this.#nextSample()
  }

  /** To be called after each new table of peers, which new workers also start with. */
  onPeers(): void {
    const { workers } = this.#options
    const peers = memoizeLast(() => workers.group?.traffic())
    this.#lost.retain((address) => peers()?.has(address) === true)
    if (this.#lost.unbatched.length > 0) workers.group?.setUnbatchedPeers(this.#lost.unbatched)
  }

  onHostChange(): void {
    this.#refused.retry()
  }

  stop(): void {
    this.#isStopped = true
    this.#timer?.cancel()
    this.#lost.stop()
    this.#refused.stop()
  }

  #nextSample(): Timer {
    const { clock, peerCount } = this.#options
    return clock.after(Math.max(SAMPLE_MS, peerCount() * SAMPLE_MS_PER_PEER), () => this.#sample())
  }

  #sample(): void {
    const { mayProbe, workers } = this.#options
    const sums = workers.counters.sums()
    const packets = (sums['outbound.packets.read'] ?? 0) + (sums['inbound.packets.read'] ?? 0)
    this.#silentSamples = packets === this.#packets ? this.#silentSamples + 1 : 0
    this.#packets = packets
    this.#timer = this.#silentSamples < SILENT_SAMPLES ? this.#nextSample() : null

    const { batchedPackets } = this.#counts()
    if (batchedPackets === this.#batchedPackets) return
    this.#batchedPackets = batchedPackets
    this.#refused.sample()
    if (mayProbe) this.#lost.sample(workers.counters.traffic())
  }

  #counts(): BatchCounts {
    const sums = this.#options.workers.counters.sums()
    const singlePackets = sums['outbound.messages.up-to-1'] ?? 0
    return {
      batchedPackets: (sums['outbound.messages.packets'] ?? 0) - singlePackets,
      refusals: sums['downgrade.udp-gso'] ?? 0,
    }
  }
}
