// Calls a cluster with npm's etcd3, by a list of endpoints. One endpoint is in use; if it does not answer, the next one
// is used, and the old connection is closed with its sockets. A call tries each endpoint of the list once and then
// fails. etcd3's own fault handling is switched off, and only this file and client.ts use etcd3's types.
import type { Etcd3, IKeyValue, IRangeRequest, ITxnRequest, IWatchResponse } from 'etcd3'
import { FlanneletteError } from '../../../base/errors.ts'
import type { Log } from '../../../base/log.ts'
import type { EtcdOptions } from '../../../config/etcd-options.ts'
import { parseInvitedUser } from '../../../config/invited-user.ts'
import { InvitationEndedError } from '../../../model/lease/invitation-ended.ts'
import {
  type Change,
  type ChangeResponse,
  CompactedError,
  type EtcdCalls,
  type GrantedLease,
  type KeyCondition,
  type KeyRange,
  type KeyValue,
  type RangeRequest,
  type RangeResponse,
  type WatchListener,
  type WatchMessage,
  type WatchStream,
} from './calls.ts'
import type { EtcdClient } from './client.ts'
import { readTlsMaterial } from './credentials.ts'
import { decisiveError, type EtcdFailure, failureOf, isRevoked, isWrongPassword, storeError } from './failure.ts'

export class EtcdConnection implements EtcdCalls {
  readonly #options: EtcdOptions
  readonly #log: Log
  readonly #listEndpoints: () => readonly string[]
  /** The list as it was at the last connect. */
  #endpoints: readonly string[]
  /** The endpoints that have answered a call. */
  readonly #answered = new Set<string>()
  readonly #closing = new AbortController()
  #lastEndpoint: string | undefined
  #index = 0
  #link: EtcdClient | null = null
  #withAuth = true

  /**
   * @param listEndpoints called before each connect, for a cluster whose members change
   * @throws FlanneletteError `usage` when a TLS file cannot be read
   */
  constructor(options: EtcdOptions, log: Log, listEndpoints = () => options.endpoints) {
    this.#listEndpoints = listEndpoints
    this.#endpoints = listEndpoints()
    this.#options = options
    this.#log = log
    // The operator has not chosen the files of `init` and `join`, so their faults are those of a connection.
    if (options.endpoints[0]?.startsWith('https:') && options.setupRole === undefined) readTlsMaterial(options)
  }

  get lastEndpoint(): string | undefined {
    return this.#lastEndpoint
  }

  async range(request: RangeRequest): Promise<RangeResponse> {
    const read = ({ kv }: Etcd3) => kv.range(rangeRequest(request))
    const { header, kvs, more } = await (request.isOptional ? this.#callOnce(read) : this.call(read))
    return { clusterId: header.cluster_id, revision: Number(header.revision), pairs: kvs.map(keyValueOf), more }
  }

  async commit(change: Change): Promise<ChangeResponse> {
    const answer = await this.call(({ kv }) => kv.txn(transactionOf(change)))
    const pairs = answer.responses.flatMap((response) => response.response_range?.kvs ?? []).map(keyValueOf)
    const replaced = answer.responses
      .flatMap((response) => response.response_put?.prev_kv ?? response.response_delete_range?.prev_kvs ?? [])
      .map(keyValueOf)
    return { done: answer.succeeded, revision: Number(answer.header.revision), pairs, replaced }
  }

  async grant(ttlSeconds: number): Promise<GrantedLease> {
    const { ID, TTL } = await this.call(({ leaseClient }) => leaseClient.leaseGrant({ TTL: ttlSeconds }))
    return { id: ID, ttlSeconds: Number(TTL) }
  }

  async revoke(id: string): Promise<void> {
    await this.call(({ leaseClient }) => leaseClient.leaseRevoke({ ID: id }))
  }

  async timeToLive(id: string): Promise<number | null> {
    const { TTL } = await this.call(({ leaseClient }) => leaseClient.leaseTimeToLive({ ID: id }))
    return Number(TTL) < 0 ? null : Number(TTL)
  }

  async isUnused(id: string): Promise<boolean> {
    const { TTL, keys } = await this.call(({ leaseClient }) => leaseClient.leaseTimeToLive({ ID: id, keys: true }))
    return Number(TTL) >= 0 && keys.length === 0
  }

  async watch(range: KeyRange, fromRevision: number, listener: WatchListener): Promise<WatchStream> {
    const link = await this.#current()
    let over = false
    const end = (error: Error) => {
      if (over) return
      over = true
      this.#disconnect(link)
      const failure = failureOf(error, link.endpoint, this.#options, this.#answered.has(link.endpoint))
      listener.onEnd(failure.kind === 'compacted' ? new CompactedError(0) : storeError([failure], error))
    }
    try {
      const stream = await link.call(({ watchClient }) => watchClient.watch())
      stream.on('data', (response) => {
        if (!over) listener.onMessage(watchMessageOf(response))
      })
      stream.on('error', end)
      stream.on('end', () => end(new Error('the server ended the watch')))
      stream.write({
        create_request: { ...keysOf(range), start_revision: fromRevision, progress_notify: true },
      })
      return {
        requestProgress: () => void (over || stream.write({ progress_request: {} })),
        cancel: () => {
          over = true
          this.#disconnect(link) // a watch is cancelled because it is silent, or because the store is closed
          stream.cancel()
        },
      }
    } catch (error) {
      end(error as Error)
      return { requestProgress() {}, cancel() {} }
    }
  }

  /** Asks only the endpoint in use, which has just answered a call. */
  async hasV2Config(): Promise<boolean> {
    const { readV2Keys } = await import('./v2-keys.ts')
    const options = { ...this.#options, endpoints: [this.#endpoint] }
    const keys = await readV2Keys(options, 'config', this.#closing.signal).catch(() => [])
    return keys.some(({ name }) => name === 'config')
  }

  close(): void {
    this.#closing.abort()
    this.#link?.close()
    this.#link = null
  }

  /** Also for the calls on users and members, which `EtcdCalls` lacks. `perform` may run again. */
  async call<T>(perform: (client: Etcd3) => Promise<T>): Promise<T> {
    const failures: EtcdFailure[] = []
    const errors: unknown[] = []
    // A single endpoint is tried twice: its connection may have died unnoticed.
    let left = Math.max(2, this.#endpoints.length)
    for (;;) {
      const link = await this.#current()
      try {
        const answer = await link.call(perform)
        this.#answered.add(link.endpoint)
        this.#lastEndpoint = link.endpoint
        return answer
      } catch (error) {
        if (error instanceof FlanneletteError) throw error
        const failure = failureOf(error, link.endpoint, this.#options, this.#answered.has(link.endpoint))
        if (failure.kind === 'compacted') throw new CompactedError(0)
        failures.push(failure)
        errors.push(error)
        this.#disconnect(link)
        left--
        if (failure.kind === 'auth-disabled' && this.#withAuth) this.#disableAuth()
        // Authentication is off for a while in a cluster that is set up again.
        else if (failure.kind === 'refused' && !this.#withAuth && left > 0) this.#withAuth = true
        else if (!failure.tryNext) throw storeError(failures, error)
        else if (left <= 0) throw await this.#failedEverywhere(failures, decisiveError(errors))
      }
    }
  }

  /** The password of a host never changes, so a login that no member accepts means that the host was removed. */
  async #failedEverywhere(failures: readonly EtcdFailure[], error: unknown): Promise<FlanneletteError> {
    const invitee = parseInvitedUser(this.#options.username)
    if (invitee === null || !(isWrongPassword(error) || (await isRevoked(failures, this.#options))))
      return storeError(failures, error)
    return new InvitationEndedError(invitee.name, error)
  }

  async #callOnce<T>(perform: (client: Etcd3) => Promise<T>): Promise<T> {
    const link = this.#link
    if (link === null) throw new FlanneletteError('store-unreadable', 'etcd is not connected', { retryable: true })
    return link.call(perform).catch((error: unknown) => {
      throw storeError([failureOf(error, link.endpoint, this.#options, true)], error)
    })
  }

  /** Loads the client at the first call: that takes longer than all that a restarted daemon does before it forwards. */
  async #current(): Promise<EtcdClient> {
    const { EtcdClient } = await import('./client.ts')
    if (this.#closing.signal.aborted) throw new FlanneletteError('interrupted', 'the connection to etcd is closed')
    if (this.#link === null) this.#endpoints = this.#listEndpoints()
    this.#link ??= new EtcdClient(this.#endpoint, this.#withAuth ? this.#options : { ...this.#options, username: null })
    return this.#link
  }

  get #endpoint(): string {
    return this.#endpoints[this.#index % this.#endpoints.length]!
  }

  /** The next call uses another endpoint, and in any case another connection. */
  #disconnect(link: EtcdClient): void {
    if (this.#link !== link) return
    this.#link = null
    this.#index++
    link.close()
  }

  /** As flannel does, user and password are left out if the server has authentication disabled. */
  #disableAuth(): void {
    this.#withAuth = false
    const sentence = 'etcd has authentication switched off: user and password are not used'
    this.#log.info('etcd-auth-off', sentence)
  }
}

// --- conversion to and from the messages of etcd's rpc.proto and kv.proto ---

/** Keys are bytes: one character each, so that any key in the database survives the conversion in both directions. */
const bytesOf = (key: string): Buffer => Buffer.from(key, 'latin1')

function keysOf({ from, to }: KeyRange) {
  return { key: bytesOf(from), ...(to === null ? {} : { range_end: bytesOf(to) }) }
}

function rangeRequest(request: RangeRequest): IRangeRequest {
  const { limit, revision, minModRevision } = request
  return {
    ...keysOf(request),
    ...(limit === undefined ? {} : { limit }),
    ...(revision === undefined ? {} : { revision }),
    ...(minModRevision === undefined ? {} : { min_mod_revision: minModRevision }),
  }
}

/** All of it happens at one revision; if a condition does not hold, the keys in `readOtherwise` are read instead. */
function transactionOf(change: Change): ITxnRequest {
  const puts = (change.puts ?? []).map(({ key, value, leaseId }) => ({
    request_put: { key: bytesOf(key), value: Buffer.from(value), lease: leaseId ?? 0, prev_kv: true },
  }))
  const deletes = (change.deletes ?? []).map((key) => ({ request_delete_range: { key: bytesOf(key), prev_kv: true } }))
  const read = change.readAfter === undefined ? [] : [{ request_range: rangeRequest(change.readAfter) }]
  return {
    compare: change.when.map(comparison),
    success: [...puts, ...deletes, ...read],
    failure: [{ request_range: rangeRequest(change.readOtherwise) }],
  }
}

/** Numbers of rpc.proto: result EQUAL; target VERSION and MOD. */
function comparison(condition: KeyCondition) {
  const common = { ...keysOf(condition), result: 0 }
  if ('version' in condition) return { ...common, target: 0, version: condition.version }
  return { ...common, target: 2, mod_revision: condition.modRevision }
}

/** An etcd lease of 0 means none. */
function keyValueOf(pair: IKeyValue): KeyValue {
  return {
    key: pair.key.toString('latin1'),
    value: pair.value.toString('utf8'),
    createRevision: Number(pair.create_revision),
    modRevision: Number(pair.mod_revision),
    version: Number(pair.version),
    leaseId: pair.lease === '0' ? null : pair.lease,
  }
}

function watchMessageOf(response: IWatchResponse): WatchMessage {
  return {
    revision: Number(response.header.revision),
    created: response.created,
    canceled: response.canceled,
    reason: response.cancel_reason,
    compactRevision: Number(response.compact_revision),
    events: response.events.map((event) => ({
      type: String(event.type).toUpperCase() === 'DELETE' ? 'delete' : 'put',
      pair: keyValueOf(event.kv),
    })),
  }
}
