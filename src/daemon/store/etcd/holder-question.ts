// The question whether the holder of a lease still runs. A starting daemon sets `Asked` in the holder's name key, and a
// running daemon, which watches that key, clears it. The lease is not touched, so a question harms no node of any version.
import { isDeepStrictEqual } from 'node:util'
import { type Clock, delay } from '../../../base/clock.ts'
import { inOneLine } from '../../../base/errors.ts'
import { orNull } from '../../../base/or-null.ts'
import { parseLeaseValue } from '../../../model/lease/flannel-json.ts'
import { formatHolder, type Holder, parseHolder } from '../../../model/lease/holder.ts'
import { identityInWords } from '../../../model/lease/lease.ts'
import { type HolderState, RESPONSE_TIMEOUT_MS, type StoreOptions } from '../../../model/lease/lease-store.ts'
import type { EtcdCalls, KeyValue } from './calls.ts'
import { isRefusal } from './failure.ts'
import { WatchSession } from './watch-session.ts'

const POLL_MS = 250
/** Pause before a broken watch of the name key is opened again. Well below `RESPONSE_TIMEOUT_MS`. */
const RETRY_MS = 2000

/** Asks the holder whose record is `pair`. @throws FlanneletteError of the store */
export async function askHolder(
  pair: KeyValue,
  holder: Holder,
  { calls, clock, signal }: { readonly calls: EtcdCalls; readonly clock: Clock; readonly signal: AbortSignal },
): Promise<HolderState> {
  const range = { from: pair.key, to: null }
  await putQuestion(pair, holder, calls)
  const endMs = clock.bootMs() + RESPONSE_TIMEOUT_MS
  while (!signal.aborted) {
    const isLastRead = clock.bootMs() >= endMs
    const [current] = (await calls.range(range)).pairs
    // The key ends with its lease.
    if (current === undefined) return 'silent'
    if (parseHolder(current.value)?.isAsked !== true) return 'running'
    if (isLastRead) return 'silent'
    await delay(clock, POLL_MS, signal)
  }
  return 'running'
}

/** Writes nothing if the holder has just written, or another process has asked. The next read of the record tells which. */
export async function putQuestion(pair: KeyValue, holder: Holder, calls: EtcdCalls): Promise<void> {
  const range = { from: pair.key, to: null }
  const question = { key: pair.key, value: formatHolder({ ...holder, isAsked: true }), leaseId: pair.leaseId }
  await calls.commit({ when: [{ ...range, modRevision: pair.modRevision }], puts: [question], readOtherwise: range })
}

export interface ResponderOptions extends StoreOptions {
  readonly calls: EtcdCalls
  readonly leaseKey: string
  readonly nameKey: string
  /** The record of this node as it is now. */
  readonly holder: () => Holder
}

/** Answers until `signal` aborts. Also writes a missing record, as after a takeover from a release that wrote none. */
export async function answerQuestions(options: ResponderOptions, signal: AbortSignal): Promise<void> {
  const { clock, log } = options
  while (!signal.aborted) {
    const session = new WatchSession(clock, signal)
    try {
      await watchNameKey(options, session)
    } catch (error) {
      if (signal.aborted) return
      log.debug('name-key-unwatched', `cannot watch the name key of this node: ${inOneLine(error)}`)
      if (isRefusal(error)) return
    } finally {
      session.close()
    }
    await delay(clock, RETRY_MS, signal)
  }
}

async function watchNameKey(options: ResponderOptions, session: WatchSession): Promise<never> {
  const revision = await restoreRecord(options)
  await session.open(options.calls, { from: options.nameKey, to: null }, revision)
  for (;;) {
    const messages = await session.next()
    const isReadDue = messages.length === 0
    if (isReadDue || messages.some(({ events }) => events.length > 0)) await restoreRecord(options)
    if (isReadDue) session.keepAlive()
  }
}

/**
 * Writes the record if it is asked, missing or stale, and the lease has this node's address. Resolves with the revision read.
 * @param comparesOutcome false in the watch, or the two daemons of a takeover would overwrite each other without end
 */
export async function restoreRecord(options: ResponderOptions, comparesOutcome = false): Promise<number> {
  const { calls, leaseKey, nameKey, holder } = options
  const { pairs, revision } = await calls.range({ from: nameKey, to: null, isOptional: true })
  const own = holder()
  const found = parseHolder(pairs[0]?.value ?? '')
  const hasOtherOutcome =
    comparesOutcome && (!isDeepStrictEqual(found?.outcome, own.outcome) || found?.isInvited !== own.isInvited)
  if (found?.address === own.address && !found.isAsked && !hasOtherOutcome) return revision
  const leaseRange = { from: leaseKey, to: null }
  const [lease] = (await calls.range({ ...leaseRange, isOptional: true })).pairs
  if (lease === undefined || addressInLease(lease) !== own.address) return revision
  await calls.commit({
    when: [{ ...leaseRange, modRevision: lease.modRevision }],
    puts: [{ key: nameKey, value: formatHolder(holder()), leaseId: lease.leaseId }],
    readOtherwise: leaseRange,
  })
  return revision
}

/** Returns `null` for a key that holds no lease; the watch of the leases reports that. */
function addressInLease({ value }: KeyValue): string | null {
  return orNull(() => identityInWords(parseLeaseValue(value)))
}
