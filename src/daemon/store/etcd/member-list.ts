// Keeps a node's list of the members of the store of `init`, and its copy of their trust, up to date, while the node watches the leases.
import { inOneLine } from '../../../base/errors.ts'
import { parseJsonObject } from '../../../base/json-object.ts'
import { type CheckResult, Reconciler } from '../../../base/reconciler.ts'
import type { LeaseNews, StoreOptions } from '../../../model/lease/lease-store.ts'
import {
  type KnownMembers,
  MAX_ENDPOINTS,
  MEMBER_KEY_PREFIX,
  parseMemberEntry,
  TRUST_KEY,
} from '../../../model/state/store-members.ts'
import { trustIn } from '../../../model/state/store-trust.ts'
import { type EtcdCalls, keysUnder } from './calls.ts'

/** As often as an idle watch asks for progress. A second watch would double the streams of the server. */
const INTERVAL_MS = 10_000

type Tools = Pick<StoreOptions, 'clock' | 'log'>

/** Passes the news of a watch on, and lists the members in the background from its first snapshot on. */
export async function* learningMembers(
  news: AsyncIterable<LeaseNews>,
  calls: Pick<EtcdCalls, 'range'>,
  known: KnownMembers,
  tools: Tools,
): AsyncGenerator<LeaseNews> {
  const check = () => listMembers(calls, known, tools)
  const loop = new Reconciler({ clock: tools.clock, check, intervalMs: INTERVAL_MS, isAligned: true })
  /** `null` while the store is away. */
  let leaseCount: number | null = null
  try {
    for await (const item of news) {
      const count = item.type === 'snapshot' ? item.leases.length : null
      // The certificate of a removed host is revoked before its lease ends.
      if (count !== null && (leaseCount === null || count < leaseCount)) loop.kick()
      leaseCount = count
      yield item
    }
  } finally {
    await loop.stop()
  }
}

async function listMembers(calls: Pick<EtcdCalls, 'range'>, known: KnownMembers, { log }: Tools): Promise<CheckResult> {
  try {
    const { pairs } = await calls.range({ ...keysUnder(MEMBER_KEY_PREFIX), limit: MAX_ENDPOINTS, isOptional: true })
    const entries = pairs.flatMap(({ value }) => parseMemberEntry(value) ?? [])
    const members = entries.flatMap(({ url, isLearner }) => (isLearner ? [] : [url])).sort()
    const trust = trustIn(parseJsonObject(pairs.find(({ key }) => key === TRUST_KEY)?.value ?? ''))
    if (trust !== null) known.write({ trust })
    if (members.length > 0 && known.write({ members })) {
      log.info('store-members', `the members of the store are ${members.join(', ')}`)
    }
    return 'in-sync'
  } catch (error) {
    log.debug('store-members-unread', `cannot learn the members of the store: ${inOneLine(error)}`)
    return { retryInMs: INTERVAL_MS }
  }
}
