// The kernel drops packets from a full queue before the daemon reads them. They have no steps, so `trace` reports them
// from the counters.
import { setTimeout as pause } from 'node:timers/promises'
import { DROP_REASONS } from '../../../dataplane/index.ts'
import { pluralize } from '../../base/text.ts'
import { askStatus } from '../../model/instances/status-source.ts'
import type { TracedDaemon } from '../../tools/trace/journey/live.ts'
import type { SelectionFlags } from '../../tools/trace/journey/selection.ts'
import { dropSentence } from '../../tools/trace/view/step-text.ts'

const REASONS = ['tun-queue-full', 'rx-queue-full'] as const
const INTERVAL_MS = 1000

/**
 * Reports each increase if the flags ask for drops; with `lastDrops`, the totals. Resolves with a function that makes the
 * last report.
 */
export async function watchQueueDrops(
  daemons: readonly TracedDaemon[],
  flags: SelectionFlags,
  inform: (line: string) => void,
): Promise<() => Promise<void>> {
  const wantsDrops = flags.drops || flags.lastDrops || flags.verdict === 'dropped'
  const reasons = REASONS.filter((reason) => flags.reason?.split(',').includes(reason) ?? wantsDrops)
  if (reasons.length === 0) return async () => {}
  const counted = new Map<string, number>()
  const check = async ({ node, socketPath }: TracedDaemon) => {
    // A stalled daemon is asked again; the trace reports one that has ended.
    const status = await askStatus(socketPath, INTERVAL_MS).catch(() => null)
    if (status === null) return
    for (const reason of reasons) {
      const key = `${socketPath} ${reason}`
      const total = status.counters[`${DROP_REASONS[reason].where}.lost.${reason}`] ?? 0
      const added = total - (flags.lastDrops ? 0 : (counted.get(key) ?? total))
      counted.set(key, total)
      if (added > 0)
        inform(`${pluralize(added, 'packet')} of unknown flows dropped on ${node.name}: ${dropSentence(reason)}`)
    }
  }
  const checkAll = async () => void (await Promise.all(daemons.map(check)))
  if (flags.lastDrops) return checkAll
  await checkAll()
  const stop = new AbortController()
  const repeat = async () => {
    while (await pause(INTERVAL_MS, true, { signal: stop.signal, ref: false }).catch(() => false)) await checkAll()
  }
  const repeating = repeat()
  return () => {
    stop.abort()
    return repeating.then(checkAll)
  }
}
