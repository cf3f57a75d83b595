// An etcd in memory behind the interface `EtcdCalls`: keys, revisions, history with compaction, leases, and watch streams
// that a test can break and send messages on.
import type { Clock } from '../../../src/base/clock.ts'
import { FlanneletteError } from '../../../src/base/errors.ts'
import type {
  Change,
  ChangeResponse,
  EtcdCalls,
  GrantedLease,
  KeyCondition,
  KeyRange,
  KeyValue,
  RangeRequest,
  RangeResponse,
  WatchListener,
  WatchMessage,
  WatchStream,
} from '../../../src/daemon/store/etcd/calls.ts'
import { EtcdStore } from '../../../src/daemon/store/etcd/etcd-store.ts'
import { RecordingLog } from '../host/recording-log.ts'
import { VirtualClock } from '../host/virtual-clock.ts'
import { etcdOptionsFor } from './etcd-harness.ts'

type Event = WatchMessage['events'][number]

interface Watcher {
  readonly range: KeyRange
  readonly listener: WatchListener
}

/** An etcd store on an empty stub. */
export function stubStore({ clock = new VirtualClock(), prefix = '/net', random = (): number => 0 } = {}) {
  const etcd = new StubEtcd(clock)
  const log = new RecordingLog()
  return {
    clock,
    etcd,
    log,
    store: new EtcdStore(etcdOptionsFor(['http://192.0.2.10:2379'], prefix), etcd, { clock, log, random }),
  }
}

export class StubEtcd implements EtcdCalls {
  clusterId = '1'
  revision = 1
  compacted = 0
  /** Every call fails. */
  away = false
  /** The message of these failures. */
  why = 'the stub is away'
  /** Streams are opened, and send no message, not even that they are open. */
  mute = false
  /** Streams do not answer progress requests. */
  silent = false
  hasConfigInV2 = false
  /** Names of the calls, and from which revision streams were opened. */
  readonly asked: string[] = []
  readonly grants = new Map<string, number>()
  readonly #clock: Clock
  #pairs = new Map<string, KeyValue>()
  #history: Event[] = []
  readonly #watchers = new Set<Watcher>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Number of open streams. */
  get streams(): number {
    return this.#watchers.size
  }

  /** How often a call was made: `range`, `commit`, `watch`, … */
  count(call: string): number {
    return this.asked.filter((one) => one.startsWith(call)).length
  }

  put(key: string, value: string, leaseId: string | null = null): void {
    this.revision++
    this.#put(key, value, leaseId)
  }

  delete(key: string): void {
    this.revision++
    this.#delete(key)
  }

  compact(): void {
    this.compacted = this.revision
  }

  /** Goes back to a backup of that revision; 1 is an empty store. */
  restore(revision: number): void {
    this.breakStreams()
    this.revision = revision
    this.#pairs = this.#pairsAt(revision)
    this.#history = this.#history.filter(({ pair }) => pair.modRevision <= revision)
  }

  /** Ends all streams, as a server does that stops. */
  breakStreams(): void {
    const watchers = [...this.#watchers]
    this.#watchers.clear()
    for (const { listener } of watchers) listener.onEnd(this.#gone())
  }

  /** The open streams stay open, and receive nothing more. */
  stallStreams(): void {
    this.#watchers.clear()
  }

  /** Sends a message on all streams. */
  send(message: Partial<WatchMessage>): void {
    for (const { listener } of [...this.#watchers]) listener.onMessage(this.#message(message))
  }

  async range(request: RangeRequest): Promise<RangeResponse> {
    this.#ask(`range${request.revision === undefined ? '' : ` at ${request.revision}`}`)
    const found = this.#within(request).filter((pair) => pair.modRevision >= (request.minModRevision ?? 0))
    const pairs = found.slice(0, request.limit ?? found.length)
    return { clusterId: this.clusterId, revision: this.revision, pairs, more: pairs.length < found.length }
  }

  async commit(change: Change): Promise<ChangeResponse> {
    this.#ask('commit')
    const done = change.when.every((condition) => this.#holds(condition))
    const written = done ? [...(change.puts ?? []).map(({ key }) => key), ...(change.deletes ?? [])] : []
    const replaced = written.flatMap((key) => this.#pairs.get(key) ?? [])
    if (done) {
      this.revision++
      for (const { key, value, leaseId } of change.puts ?? []) this.#put(key, value, leaseId)
      for (const key of change.deletes ?? []) this.#delete(key)
    }
    const read = done ? change.readAfter : change.readOtherwise
    const found = read === undefined ? [] : this.#within(read)
    const pairs = found.filter((pair) => pair.modRevision >= (read?.minModRevision ?? 0))
    return { done, revision: this.revision, pairs, replaced }
  }

  async grant(ttlSeconds: number): Promise<GrantedLease> {
    this.#ask('grant')
    const id = String(1000 + this.asked.length)
    this.grants.set(id, this.#clock.bootMs() + ttlSeconds * 1000)
    return { id, ttlSeconds }
  }

  async revoke(id: string): Promise<void> {
    this.#ask('revoke')
    this.grants.delete(id)
    for (const pair of [...this.#pairs.values()]) if (pair.leaseId === id) this.delete(pair.key)
  }

  async timeToLive(id: string): Promise<number | null> {
    this.#ask('timeToLive')
    const end = this.grants.get(id)
    return end === undefined ? null : Math.floor((end - this.#clock.bootMs()) / 1000)
  }

  async isUnused(id: string): Promise<boolean> {
    this.#ask('isUnused')
    return this.grants.has(id) && ![...this.#pairs.values()].some(({ leaseId }) => leaseId === id)
  }

  async watch(range: KeyRange, fromRevision: number, listener: WatchListener): Promise<WatchStream> {
    this.#ask(`watch from ${fromRevision}`)
    const watcher = { range, listener }
    if (!this.mute) queueMicrotask(() => this.#begin(watcher, fromRevision))
    this.#watchers.add(watcher)
    return {
      requestProgress: () => {
        // As etcd 3.7 does, which sends no progress before the first revision of a watch.
        if (fromRevision > this.revision) return
        if (!this.silent && this.#watchers.has(watcher)) listener.onMessage(this.#message({}))
      },
      cancel: () => void this.#watchers.delete(watcher),
    }
  }

  async hasV2Config(): Promise<boolean> {
    return this.hasConfigInV2
  }

  close(): void {
    this.breakStreams()
  }

  #begin({ range, listener }: Watcher, fromRevision: number): void {
    listener.onMessage(this.#message({ created: true }))
    const events = this.#history.filter(({ pair }) => pair.modRevision >= fromRevision && isWithin(range, pair.key))
    if (fromRevision < this.compacted) {
      listener.onMessage(this.#message({ canceled: true, compactRevision: this.compacted }))
    } else if (events.length > 0) {
      listener.onMessage(this.#message({ events }))
    }
  }

  #ask(what: string): void {
    this.asked.push(what)
    if (this.away) throw this.#gone()
  }

  #gone(): FlanneletteError {
    return new FlanneletteError('store-unreadable', this.why, { retryable: true })
  }

  #put(key: string, value: string, leaseId: string | null): void {
    const createRevision = this.#pairs.get(key)?.createRevision ?? this.revision
    const version = (this.#pairs.get(key)?.version ?? 0) + 1
    const pair = { key, value, leaseId, version, createRevision, modRevision: this.revision }
    this.#pairs.set(key, pair)
    this.#notify({ type: 'put', pair })
  }

  #delete(key: string): void {
    if (!this.#pairs.delete(key)) return
    const pair = { key, value: '', leaseId: null, version: 0, createRevision: 0, modRevision: this.revision }
    this.#notify({ type: 'delete', pair })
  }

  #notify(event: Event): void {
    this.#history.push(event)
    for (const { range, listener } of [...this.#watchers]) {
      if (isWithin(range, event.pair.key)) listener.onMessage(this.#message({ events: [event] }))
    }
  }

  #pairsAt(revision: number): Map<string, KeyValue> {
    const pairs = new Map<string, KeyValue>()
    for (const { type, pair } of this.#history.filter(({ pair }) => pair.modRevision <= revision)) {
      if (type === 'put') pairs.set(pair.key, pair)
      else pairs.delete(pair.key)
    }
    return pairs
  }

  #within(range: RangeRequest): KeyValue[] {
    const pairs = range.revision === undefined ? this.#pairs : this.#pairsAt(range.revision)
    const found = [...pairs.values()].filter(({ key }) => isWithin(range, key))
    return found.sort((a, b) => (a.key < b.key ? -1 : 1))
  }

  #holds(condition: KeyCondition): boolean {
    const found = this.#within(condition)
    if ('version' in condition) return condition.version === 0 && found.length === 0
    if (found.length === 0) return condition.modRevision === 0
    return found.every(({ modRevision }) => modRevision === condition.modRevision)
  }

  #message(part: Partial<WatchMessage>): WatchMessage {
    const progress = { created: false, canceled: false, reason: '', compactRevision: 0, events: [] }
    return { revision: this.revision, ...progress, ...part }
  }
}

function isWithin({ from, to }: KeyRange, key: string): boolean {
  return to === null ? key === from : key >= from && key < to
}
