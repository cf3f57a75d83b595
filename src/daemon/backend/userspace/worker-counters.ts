// Counters, traffic, features and rejected sources of the userspace engine, summed over its current workers and the workers that
// have ended because the underlay has moved.
import {
  formatAddress,
  MAX_REJECTED_SOURCES,
  mergeTraffic,
  type PeerTraffic,
  type RejectedSource,
  type UnderlayAddress,
  type WorkerGroup,
} from '../../../../dataplane/index.ts'
import type { Feature, FeatureName } from '../../../../dataplane/linux.ts'
import type { Log } from '../../../base/log.ts'
import { memoizeLast } from '../../../base/memoize.ts'
import { sumCounters } from '../report.ts'

type Counts = Readonly<Record<string, number>>

/** Prefix of the counters of refused features. */
const DOWNGRADE = 'downgrade.'

const REFUSED = 'refused by the kernel at run time'
/** The kernel answers both causes with the same errno. */
const BATCHES_REFUSED = `${REFUSED}, because checksum offload (tx-checksumming) is off or the path uses IPsec; the daemon retries every minute`

export type CountingWorkers = Pick<WorkerGroup, 'counters' | 'traffic' | 'pathLimits' | 'restarts'>

export class WorkerCounters {
  readonly #log: Log
  #workers: CountingWorkers | null = null
  /** Counts of workers that have ended. */
  #counted: Counts = {}
  /** Traffic of workers that have ended. */
  #traffic: ReadonlyMap<UnderlayAddress, PeerTraffic> = new Map()
  /** Restarts of workers that have ended. */
  #restarts: readonly number[] = []
  /** As determined before the workers started. */
  #initial: readonly Feature[] = []
  #features: readonly Feature[] = []
  /** A feature that the control plane switches while the workers run. */
  #switched: Feature | null = null
  /** The counts when the features were last tried: earlier refusals are known. */
  #tried: Counts = {}
  /** The status reads the counters every second, also on an idle node. */
  readonly #add = memoizeLast((ended: Counts, running: Counts) => sumCounters([ended, running]))
  readonly #published = memoizeLast(publishedCounters)

  constructor(log: Log) {
    this.#log = log
  }

  /** Takes the features of workers that are about to start. Logs those that the kernel has refused. */
  begin(features: readonly Feature[]): void {
    this.#initial = features
    this.tryAgain()
    for (const feature of features) if (feature.downgrade) this.#logDowngrade(feature)
  }

  /** Takes and logs the new state of the feature that the control plane switches. */
  switch(feature: Feature): void {
    this.#switched = feature
    if (feature.on) this.#logUse(feature)
    else if (feature.downgrade) this.#logDowngrade(feature)
  }

  open(workers: CountingWorkers): void {
    this.#workers = workers
  }

  /** Keeps the sums of workers that have ended. */
  close(): void {
    this.#counted = this.sums()
    this.#traffic = this.traffic()
    this.#restarts = this.workerRestarts()
    this.#workers = null
  }

  /** The engine tries again the features that it has disabled at run time. */
  tryAgain(): void {
    this.#features = this.#initial
    this.#tried = this.sums()
  }

  /** Takes and logs that a feature which was refused at run time works again. */
  restore(name: FeatureName): void {
    const initial = this.#initial.find((feature) => feature.name === name)
    if (initial === undefined || this.features().includes(initial)) return
    this.#features = this.#features.map((feature) => (feature.name === name ? initial : feature))
    this.#tried = { ...this.#tried, [DOWNGRADE + name]: this.sums()[DOWNGRADE + name] ?? 0 }
    this.#logUse(initial)
  }

  /** Counters of the backend, except those that only the device and the sockets know. */
  counters(): Counts {
    return this.#published(this.sums(), ...this.features())
  }

  /** Offloads of the driver. Logs those that the engine has disabled since the last call, because the kernel refused them. */
  features(): readonly Feature[] {
    const counts = this.sums()
    this.#features = this.#features.map((feature) => {
      const name = DOWNGRADE + feature.name
      if (!feature.on || (counts[name] ?? 0) <= (this.#tried[name] ?? 0)) return feature
      const why = feature.name === 'udp-gso' ? BATCHES_REFUSED : REFUSED
      const disabled: Feature = { ...feature, on: false, why, downgrade: true }
      this.#logDowngrade(disabled)
      return disabled
    })
    return this.#switched === null ? this.#features : [...this.#features, this.#switched]
  }

  traffic(): ReadonlyMap<UnderlayAddress, PeerTraffic> {
    if (this.#workers === null) return this.#traffic
    const traffic = this.#workers.traffic()
    mergeTraffic(traffic, this.#traffic)
    return traffic
  }

  pathLimits(): ReadonlyMap<UnderlayAddress, number> {
    return this.#workers?.pathLimits() ?? new Map()
  }

  workerRestarts(): readonly number[] {
    const restarts = this.#workers?.restarts().map((times, worker) => times + (this.#restarts[worker] ?? 0))
    return restarts ?? this.#restarts
  }

  /** The counters of the workers, in which `downgrade.*` counts each refusal. */
  sums(): Counts {
    return this.#add(this.#counted, this.#workers?.counters() ?? {})
  }

  #logUse({ name, why }: Feature): void {
    this.#log.info('feature-used', `${name} is used: ${why}`, { feature: name })
  }

  #logDowngrade({ name, why }: Feature): void {
    this.#log.warn('downgrade', `${name} is not used: ${why}`, { feature: name })
  }
}

function publishedCounters(sums: Counts, ...features: readonly Feature[]): Counts {
  const { 'socket.overflowed': overflowed = 0, ...counters } = sums
  const downgrades = features.map(({ name, downgrade }) => [DOWNGRADE + name, downgrade ? 1 : 0])
  // The kernel lost these before they were read: they are counted neither as read nor as dropped.
  return { ...counters, ...Object.fromEntries(downgrades), 'inbound.lost.rx-queue-full': overflowed }
}

/** The sources that the source check of any worker rejected recently: for the status, and for one log line per minute. */
export class RecentRejections {
  readonly #log: Log
  /** In the order in which they were last seen, the latest last. */
  readonly #seen = new Map<string, RejectedSource>()

  constructor(log: Log) {
    this.#log = log
  }

  /** Adds what a worker has seen since its last report. */
  note(rejectedSources: readonly RejectedSource[]): void {
    const inOrder = [...rejectedSources].sort((a, b) => a.lastSeenMs - b.lastSeenMs)
    for (const source of inOrder) {
      const key = `${source.outerSource} ${source.innerSource} ${source.reason}`
      const before = this.#seen.get(key)?.packets ?? 0
      this.#seen.delete(key)
      this.#seen.set(key, { ...source, packets: before + source.packets })
    }
    for (const key of [...this.#seen.keys()].slice(0, -MAX_REJECTED_SOURCES)) this.#seen.delete(key)
    const latest = inOrder.at(-1)
    if (latest !== undefined) this.#writeLog(latest)
  }

  /** The latest first, at most {@link MAX_REJECTED_SOURCES}. */
  get list(): readonly RejectedSource[] {
    return [...this.#seen.values()].reverse()
  }

  /** The sentence is always the same: the log counts repetitions, and a flood fills no disk. */
  #writeLog({ outerSource, innerSource, reason }: RejectedSource): void {
    const fields = { outerSource: formatAddress(outerSource), innerSource: formatAddress(innerSource), reason }
    this.#log.warn('packets-refused', 'the source check refused packets; status.json lists their sources', fields)
  }
}
