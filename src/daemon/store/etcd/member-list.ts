// Keeps a node's list of the members of the store of `init`, and its copy of their trust, up to date, while the node watches the leases.
// If the store has lost revocations that the copy has, the node hands the copy to the first host.

import type { EventEmitter } from 'node:events'
import { inOneLine } from '../../../base/errors.ts'
import { parseJsonObject } from '../../../base/json-object.ts'
import { type CheckResult, Reconciler } from '../../../base/reconciler.ts'
import type { EtcdOptions } from '../../../config/etcd-options.ts'
import type { LeaseNews, StoreOptions } from '../../../model/lease/lease-store.ts'
import { KEEPER_PATHS } from '../../../model/state/keeper-messages.ts'
import {
  type KnownMembers,
  MAX_ENDPOINTS,
  MEMBER_KEY_PREFIX,
  parseMemberEntry,
  TRUST_KEY,
} from '../../../model/state/store-members.ts'
import { knowsMore, trustIn, writtenTrust } from '../../../model/state/store-trust.ts'
import type { EtcdCalls, RangeResponse } from './calls.ts'
import { isRefusal } from './failure.ts'

/** As often as an idle watch asks for progress. A second watch would double the streams of the server. */
const INTERVAL_MS = 10_000
/** The interval while the revision of the store stays the same. A command may have changed the node's list. */
const IDLE_INTERVAL_MS = 60_000

interface Tools extends Pick<StoreOptions, 'clock' | 'log'> {
  /** Sends a copy of the trust to the first host. */
  readonly offerTrust: (body: string) => Promise<unknown>
}

export function toolsOfList(etcd: EtcdOptions, known: KnownMembers, { clock, log }: StoreOptions): Tools {
  const offerTrust = async (body: string) => {
    const { askFirstHost } = await import('./first-host-request.ts')
    return askFirstHost({ ...etcd, endpoints: known.endpoints(etcd.endpoints) }, KEEPER_PATHS.revocations, body)
  }
  return { clock, log, offerTrust }
}

/**
 * Passes the news of a watch on, and lists the members in the background from its first snapshot on.
 * @param revisions reports the revision of the store in other reads, which spares the reads of an idle store
 */
export async function* learningMembers(
  news: AsyncIterable<LeaseNews>,
  calls: Pick<EtcdCalls, 'range'>,
  known: KnownMembers,
  tools: Tools,
  revisions?: EventEmitter<{ read: [number] }>,
): AsyncGenerator<LeaseNews> {
  /** The revision at which the trust was last read over this connection. */
  let trustRevision = 0
  /** The last complete check; `null` if the next one must read. */
  let checked: { readonly revision: number; readonly atMs: number } | null = null
  /** True if another read has shown since the last interval that nothing has changed. */
  let isUnchanged = false
  const ageMs = () => tools.clock.bootMs() - (checked?.atMs ?? 0)
  const onRead = (revision: number) => {
    isUnchanged = revision === checked?.revision
    if (checked !== null && !isUnchanged && ageMs() >= INTERVAL_MS) loop.kick()
  }
  const check = async (): Promise<CheckResult> => {
    const isSpared = isUnchanged && ageMs() < IDLE_INTERVAL_MS
    isUnchanged = false
    if (isSpared) return 'in-sync'
    checked = null
    try {
      const revision = await listMembers(calls, known, tools)
      trustRevision = await copyTrust(calls, known, tools, trustRevision)
      checked = { revision, atMs: tools.clock.bootMs() }
      return 'in-sync'
    } catch (error) {
      tools.log.debug('store-members-unread', `cannot learn the members of the store: ${inOneLine(error)}`)
      return { retryInMs: INTERVAL_MS }
    }
  }
  const loop = new Reconciler({ clock: tools.clock, check, intervalMs: INTERVAL_MS, isAligned: true })
  /** `null` while the store is away. */
  let leaseCount: number | null = null
  revisions?.on('read', onRead)
  try {
    for await (const item of news) {
      const count = item.type === 'snapshot' ? item.leases.length : null
      checked = null
      isUnchanged = false
      // The certificate of a removed host is revoked before its lease ends.
      if (count !== null && (leaseCount === null || count < leaseCount)) loop.kick()
      if (count === null) trustRevision = 0
      leaseCount = count
      yield item
    }
  } finally {
    revisions?.off('read', onRead)
    await loop.stop()
  }
}

/** Resolves with the revision of the store. */
async function listMembers(calls: Pick<EtcdCalls, 'range'>, known: KnownMembers, { log }: Tools): Promise<number> {
  const { pairs, revision } = await calls.range({
    from: MEMBER_KEY_PREFIX,
    to: TRUST_KEY,
    limit: MAX_ENDPOINTS,
    isOptional: true,
  })
  const entries = pairs.flatMap(({ value }) => parseMemberEntry(value) ?? [])
  const members = entries.flatMap(({ url, isLearner }) => (isLearner ? [] : [url])).sort()
  if (members.length === 0) return revision
  known.write({ learners: entries.flatMap(({ url, isLearner }) => (isLearner ? [url] : [])) })
  if (known.write({ members })) {
    log.info('store-members', `the members of the store are ${members.join(', ')}`)
  }
  return revision
}

/** Resolves with the revision of the trust. The record may be large, so it is read only if it has changed. */
async function copyTrust(calls: Pick<EtcdCalls, 'range'>, known: KnownMembers, tools: Tools, seen: number) {
  const { pairs, revision } = await readTrustAfter(calls, seen)
  const trust = trustIn(parseJsonObject(pairs[0]?.value ?? ''))
  // A store that has gone back has a lower revision.
  if (trust === null) return revision < seen ? 0 : seen
  const copy = known.read().trust
  if (copy?.seal && knowsMore(copy, trust, tools.clock.wallMs())) {
    try {
      await tools.offerTrust(JSON.stringify(writtenTrust(copy)))
      // The copy stays until the store has taken it over.
      if ((await readTrustAfter(calls, pairs[0]!.modRevision)).pairs.length > 0) return seen
    } catch (error) {
      // The first host refuses the copy of another store.
      if (!isRefusal(error)) throw error
    }
  }
  known.write({ trust })
  return pairs[0]!.modRevision
}

/** The response has no key unless the trust was written after that revision. */
function readTrustAfter(calls: Pick<EtcdCalls, 'range'>, revision: number): Promise<RangeResponse> {
  return calls.range({ from: TRUST_KEY, to: null, minModRevision: revision + 1, isOptional: true })
}
