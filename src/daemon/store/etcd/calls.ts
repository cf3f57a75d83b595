// The calls to an etcd server that the store makes. connection.ts implements them with npm's etcd3, and tests with a
// server in memory. Revisions are numbers (they stay far below 2^53), ids of etcd leases are text (63 bits).
import { FlanneletteError } from '../../../base/errors.ts'

/** A key as stored by the server. */
export interface KeyValue {
  readonly key: string
  /** Empty in a delete event. */
  readonly value: string
  readonly createRevision: number
  readonly modRevision: number
  /** The number of writes since the key was created. */
  readonly version: number
  /** The etcd lease after whose end the server deletes the key, `null` for none. */
  readonly leaseId: string | null
}

/** All keys from `from` up to and without `to`; with `to` null only the key `from`. */
export interface KeyRange {
  readonly from: string
  readonly to: string | null
}

export interface RangeRequest extends KeyRange {
  readonly limit?: number
  /** Reads the state at that revision instead of the present state. */
  readonly revision?: number
  /** Only keys written at or after that revision. */
  readonly minModRevision?: number
  /** Tries once, on the connection in use, and keeps that after a failure: the watch shares it. */
  readonly isOptional?: true
}

export interface RangeResponse {
  /** Derived from the members' URLs and the cluster token: a restored cluster often has its previous id. */
  readonly clusterId: string
  /** Revision of the whole server at the instant of the read. */
  readonly revision: number
  readonly pairs: readonly KeyValue[]
  readonly more: boolean
}

/** Conditions hold for every key of the range; a range without keys has version and revision 0. */
export type KeyCondition = KeyRange & ({ readonly version: number } | { readonly modRevision: number })

/** Writes that happen at one revision, and only if all conditions hold. */
export interface Change {
  readonly when: readonly KeyCondition[]
  readonly puts?: readonly { readonly key: string; readonly value: string; readonly leaseId: string | null }[]
  readonly deletes?: readonly string[]
  /** Range read in the same instant after the writes. */
  readonly readAfter?: RangeRequest
  /** Range read in the same instant if a condition does not hold. */
  readonly readOtherwise: RangeRequest
}

export interface ChangeResponse {
  readonly done: boolean
  readonly revision: number
  /** The result of `readAfter` or `readOtherwise`. */
  readonly pairs: readonly KeyValue[]
  /** The keys that were overwritten or deleted, as they were before. */
  readonly replaced: readonly KeyValue[]
}

export interface GrantedLease {
  readonly id: string
  readonly ttlSeconds: number
}

export interface WatchMessage {
  readonly revision: number
  readonly created: boolean
  readonly canceled: boolean
  readonly reason: string
  /** If not 0, the server has compacted its history before this revision, including the requested one. */
  readonly compactRevision: number
  readonly events: readonly { readonly type: 'put' | 'delete'; readonly pair: KeyValue }[]
}

export interface WatchListener {
  onMessage(message: WatchMessage): void
  /** The stream has ended. Called once and last. */
  onEnd(error: Error): void
}

export interface WatchStream {
  /** Asks the server for a progress message with its present revision. */
  requestProgress(): void
  cancel(): void
}

/**
 * Every call ends within a bounded time.
 * @throws FlanneletteError `store-unreadable`, `store-refused`; CompactedError
 */
export interface EtcdCalls {
  /** The endpoint that has answered the last call. */
  readonly lastEndpoint?: string | undefined
  range(request: RangeRequest): Promise<RangeResponse>
  commit(change: Change): Promise<ChangeResponse>
  grant(ttlSeconds: number): Promise<GrantedLease>
  /** Ends an etcd lease and deletes the keys that have it. */
  revoke(id: string): Promise<void>
  /** Returns the seconds that an etcd lease has left; `null` when it is gone. */
  timeToLive(id: string): Promise<number | null>
  /** Returns whether an etcd lease exists and no key has it. */
  isUnused(id: string): Promise<boolean>
  /** Reports every change in the range from that revision on. */
  watch(range: KeyRange, fromRevision: number, listener: WatchListener): Promise<WatchStream>
  /** Returns whether the separate v2 key space has the network config; false also if that cannot be found out. */
  hasV2Config(): Promise<boolean>
  close(): void
}

/** The server has compacted the requested revision. */
export class CompactedError extends FlanneletteError {
  constructor(revision: number) {
    super('store-unreadable', `etcd has compacted its history up to revision ${revision || 'unknown'}`, {
      remedy: 'No action is needed: the daemon reads all leases again.',
      retryable: true,
    })
    this.name = 'CompactedError'
  }
}

/** One character per byte, as in all keys of calls. */
export function inBytes(key: string): string {
  return Buffer.from(key).toString('latin1')
}

/** The range of all keys that begin with `prefix`. */
export function keysUnder(prefix: string): KeyRange {
  // The first key after the range; the last character of our prefixes is ASCII.
  const to = prefix.slice(0, -1) + String.fromCharCode(prefix.charCodeAt(prefix.length - 1) + 1)
  return { from: prefix, to }
}
