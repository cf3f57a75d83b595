// Notices, derived from counters and lists of a status: peers that do not answer or are not used, unreadable leases,
// rejected packets, unused features. A notice never makes a node degraded.
import { type Condition, condition } from './conditions.ts'
import type { DaemonStatus } from './daemon-status.ts'
import { isSilent } from './peer-watch.ts'
import { unreadableCondition } from './unreadable-leases.ts'

export function noticesOf(status: DaemonStatus): Condition[] {
  const { peers, leftOut, unreadableLeases, counters, features } = status
  const unreadable = unreadableLeases === undefined ? null : unreadableCondition(unreadableLeases)
  const [rejected] = status.offenders
  const ports = counters['downgrade.source-ports'] ?? 0
  const restarts = counters['worker.restarts'] ?? 0
  const silent = peers.filter(isSilent)
  const unused = Object.entries(features).filter(
    ([name, feature]) => feature?.on === false && (counters[`downgrade.${name}`] ?? 0) > 0,
  )
  return [
    ...(unreadable === null ? [] : [unreadable]),
    ...silent.map(({ publicIp, subnet, state }) =>
      condition(state === 'no-answer' ? 'peer-silent' : 'peer-never-answered', subnet, { publicIp }),
    ),
    ...leftOut.map(({ subnet, ...data }) => condition('peer-left-out', subnet, data)),
    ...(rejected === undefined ? [] : [sourceRefused(rejected)]),
    ...(restarts > 0 ? [condition('workers-restarted', 'workers', { times: restarts })] : []),
    ...unused.map(([name, feature]) => condition('feature-unused', name, { cause: feature!.why })),
    ...(ports > 0 ? [condition('source-ports-missing', 'source ports', { count: ports })] : []),
  ]
}

function sourceRefused({ outerSource, innerSource, reason }: DaemonStatus['offenders'][number]): Condition {
  return condition('source-refused', outerSource, { innerSource, reason })
}
