// Keeps the list of peers whose path loses batches. A peer is probed when it first gets bulk traffic, and about every ten
// seconds while that goes on. A peer without such traffic is never probed, and keeps its last verdict.
//
// A fault must be found within a second or so: BBR takes longer loss for a policer, and then stays slow for half a minute.
// So a probe comes early when a transfer starts after a pause, or when the rate collapses. It then uses up the turn of a later
// probe, which keeps the average at one in ten seconds. Where probes give no verdict, TCP's timeouts decide (singles-trial.ts).
import { formatAddress, type PeerTraffic, type UnderlayAddress } from '../../../../dataplane/index.ts'
import { backoffMs } from '../../../base/backoff.ts'
import type { Clock } from '../../../base/clock.ts'
import type { Log } from '../../../base/log.ts'
import { namedFew } from '../../../base/text.ts'
import type { BatchVerdict } from '../../../host/batch-probe.ts'
import { type Condition, condition } from '../../../model/status/conditions.ts'
import { ConditionLog } from '../../condition-log.ts'
import type { LocalVtep } from '../node.ts'
import { SinglesTrial } from './singles-trial.ts'

/** Bytes in batches that count as bulk traffic. TCP sends little more than its initial window while batches are lost. */
const BULK_BYTES = 10_000
/** Average time between two probes of a healthy path. */
const INTERVAL_MS = 10_000
/** A probe may come this long before its turn. */
const MAX_EARLY_MS = 4 * INTERVAL_MS
const PAUSE_MS = 1000
/** The rate has collapsed if a sample has less than this share of the bytes of the previous one. */
const COLLAPSE_SHARE = 0.05
/** Delays after other verdicts, whose probes send more packets. */
const RETRIES = { firstMs: 5000, maxMs: 60_000 }
/** Bounds the traffic of probes on a node with many busy peers. */
const MAX_RUNNING = 4

export interface LostBatchesOptions {
  readonly clock: Clock
  readonly log: Log
  readonly node: () => Pick<LocalVtep, 'deviceName' | 'underlayInterface'>
  /** Never rejects. */
  readonly probe: (peer: UnderlayAddress, signal: AbortSignal) => Promise<BatchVerdict>
  /** Called with the whole list whenever it changes. */
  readonly onChange: (unbatched: readonly UnderlayAddress[]) => void
}

interface PeerState {
  /** The last sample in which the peer got batches: its boot time, the total of batched bytes, and their increase. */
  last: { readonly atMs: number; readonly bytes: number; readonly newBytes: number }
  /** The total of batched bytes when the last probe began. */
  probedBytes: number
  /** True if traffic has resumed or collapsed since the last probe began. */
  hasChanged: boolean
  /** Boot time of the next regular probe. */
  dueMs: number
  /** Probes in a row in which no batch has arrived. */
  failures: number
  isLost: boolean
  /** Set from a probe without a verdict until the next verdict. */
  trial: SinglesTrial | null
}

const NEW_PEER: Readonly<PeerState> = {
  last: { atMs: 0, bytes: 0, newBytes: 0 },
  probedBytes: 0,
  hasChanged: false,
  dueMs: 0,
  failures: 0,
  isLost: false,
  trial: null,
}

export class LostBatches {
  readonly #options: LostBatchesOptions
  readonly #conditionLog: ConditionLog
  readonly #peers = new Map<UnderlayAddress, PeerState>()
  readonly #running = new Set<UnderlayAddress>()
  readonly #stopped = new AbortController()
  #unbatched: readonly UnderlayAddress[] = []

  constructor(options: LostBatchesOptions) {
    this.#options = options
    this.#conditionLog = new ConditionLog(options.log)
  }

  get unbatched(): readonly UnderlayAddress[] {
    return this.#unbatched
  }

  get condition(): Condition | null {
    return this.#conditionLog.conditions[0] ?? null
  }

  /** Starts the probes that are due, first for the peers that have waited longest. */
  sample(traffic: ReadonlyMap<UnderlayAddress, PeerTraffic>): void {
    const nowMs = this.#options.clock.bootMs()
    const due: [UnderlayAddress, PeerState][] = []
    let hasTrialChanged = false
    for (const [address, { batchedBytes = 0, timeouts = 0 }] of traffic) {
      if (batchedBytes === (this.#peers.get(address)?.last.bytes ?? 0)) continue
      const peer = this.#peers.get(address) ?? { ...NEW_PEER }
      this.#peers.set(address, peer)
      addSample(peer, batchedBytes, nowMs)
      if (peer.trial?.sample({ nowMs, bytes: batchedBytes, timeouts })) hasTrialChanged = true
      if (isDue(peer, nowMs) && !this.#running.has(address)) due.push([address, peer])
    }
    if (hasTrialChanged) this.#publish()
    due.sort(([, one], [, other]) => one.dueMs - other.dueMs)
    for (const [address, peer] of due.slice(0, MAX_RUNNING - this.#running.size)) void this.#probe(address, peer)
  }

  /** Forgets the peers that have left. */
  retain(isPeer: (address: UnderlayAddress) => boolean): void {
    for (const address of this.#peers.keys()) if (!isPeer(address)) this.#peers.delete(address)
    this.#publish()
  }

  stop(): void {
    this.#stopped.abort()
  }

  async #probe(address: UnderlayAddress, peer: PeerState): Promise<void> {
    const { clock, probe } = this.#options
    const { signal } = this.#stopped
    peer.probedBytes = peer.last.bytes
    peer.hasChanged = false
    this.#running.add(address)
    const verdict = await probe(address, signal)
    this.#running.delete(address)
    if (signal.aborted) return
    peer.failures = verdict === 'arrive' ? 0 : peer.failures + 1
    if (verdict === 'arrive') peer.dueMs = Math.max(peer.dueMs, clock.bootMs()) + INTERVAL_MS
    else peer.dueMs = clock.bootMs() + backoffMs(RETRIES, peer.failures)
    if (verdict !== 'unknown') peer.isLost = verdict === 'lost'
    peer.trial = verdict === 'unknown' ? (peer.trial ?? new SinglesTrial()) : null
    this.#publish()
  }

  #publish(): void {
    const peersWhere = (holds: (peer: PeerState) => boolean) =>
      [...this.#peers].flatMap(([address, peer]) => (holds(peer) ? [address] : []))
    const unbatched = peersWhere(({ isLost, trial }) => isLost || trial?.isRunning === true)
    const proven = peersWhere(({ isLost, trial }) => isLost || trial?.isProven === true)
    if (unbatched.join() !== this.#unbatched.join()) {
      this.#unbatched = unbatched
      this.#options.onChange(unbatched)
    }
    const { deviceName, underlayInterface } = this.#options.node()
    const data = { peers: namedFew(proven.map(formatAddress)), underlayInterface }
    this.#conditionLog.replace(proven.length === 0 ? [] : [condition('batches-lost', deviceName, data)])
  }
}

function addSample(peer: PeerState, bytes: number, nowMs: number): void {
  const { last } = peer
  const newBytes = bytes - last.bytes
  if (nowMs - last.atMs > PAUSE_MS || newBytes < last.newBytes * COLLAPSE_SHARE) peer.hasChanged = true
  peer.last = { atMs: nowMs, bytes, newBytes }
}

function isDue({ last, probedBytes, hasChanged, dueMs, failures }: PeerState, nowMs: number): boolean {
  if (last.bytes - probedBytes < BULK_BYTES) return false
  const mayBeEarly = hasChanged && failures === 0
  return nowMs >= dueMs - (mayBeEarly ? MAX_EARLY_MS : 0)
}
