// Watches a start until the node forwards, or the deadline of its trial has passed.
import { type Clock, delay } from '../../base/clock.ts'
import { FlanneletteError } from '../../base/errors.ts'
import { type Condition, messageOf } from '../../model/status/conditions.ts'
import { failedCheck, type NodeStage } from '../../model/status/node-state.ts'
import type { Rollout } from './rollout.ts'
import { CHANGE_LIMIT_MS } from './rollout-state.ts'

/** Interval at which a trial reads the report and the clock, milliseconds. */
const POLL_MS = 500
/** Time for which a supervised daemon must stay alive before the supervisor of its predecessor stops standing by, milliseconds. */
const PROBATION_MS = 2000

interface StartReport {
  readonly stage: NodeStage
  readonly conditions: readonly Condition[]
}

interface WatchedStart {
  readonly rollout: Rollout
  readonly clock: Clock
  readonly report: () => StartReport
  /** False for a successor, which has forwarded before its predecessor ended. */
  readonly mustForward: boolean
}

/**
 * Resolves when the node has started and a trial, if there is one, has passed.
 * @throws what `starting` throws; FlanneletteError `change-failed` at the deadline
 */
export async function watchStart(starting: Promise<void>, start: WatchedStart): Promise<void> {
  const ended = new AbortController()
  try {
    const passed = starting.then(() => awaitForwarding(start, ended.signal))
    await Promise.race([passed, enforceDeadline(start, ended.signal)])
  } finally {
    ended.abort()
  }
  start.rollout.dispatch({ type: 'forwarding' })
}

async function awaitForwarding({ rollout, clock, report, mustForward }: WatchedStart, ended: AbortSignal) {
  const { current } = rollout
  if (current.state !== 'trying') return
  if (current.isReplacement) await delay(clock, PROBATION_MS, ended)
  while (mustForward && !ended.aborted && !isForwarding(report())) await delay(clock, POLL_MS, ended)
}

/** A start that waits for its config or its subnet is not on trial yet, and has no deadline. */
async function enforceDeadline({ rollout, clock, report }: WatchedStart, ended: AbortSignal): Promise<void> {
  while (rollout.current.state !== 'trying' || clock.bootMs() < rollout.current.deadlineMs) {
    await delay(clock, POLL_MS, ended)
    if (ended.aborted) return
  }
  const { conditions, stage } = report()
  const dropCause = conditions.find(stage === 'running' ? stopsAllPackets : ({ code }) => code === 'store-waiting')
  const cause = dropCause === undefined ? '' : `: ${messageOf(dropCause)}`
  throw new FlanneletteError('change-failed', `the node did not forward within ${CHANGE_LIMIT_MS / 1000} s${cause}`)
}

function stopsAllPackets(fault: Condition): boolean {
  return failedCheck(fault) === 'device'
}

/** A pending peer does not count: one faulty peer must not keep this node from a config that all others use. */
function isForwarding({ stage, conditions }: StartReport): boolean {
  return stage === 'running' && !conditions.some(stopsAllPackets)
}
