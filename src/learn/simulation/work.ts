// The work of running actions, counted in exchanges of small packets, and its limits: they keep a tab responsive.
import { usageError } from '../../base/errors.ts'
import { type Action, RANGES } from './scenario.ts'

const MAX_WORK = 20_000
/** The work between two turns of the browser's event loop, unless one action has more. */
const SLICE_WORK = 250
/** An action cannot be interrupted, so one with more work runs only when the user asks for it. */
const MAX_UNASKED_WORK = 1000
const CHANGE_WORK = 4
const HANDSHAKE_WORK = 2

function workOf(action: Action): number {
  if (action.kind !== 'send') return CHANGE_WORK
  const [leastMtuBytes] = RANGES.mtuBytes
  const { count = 1, protocol, sizeBytes } = action
  return count * (Math.ceil(sizeBytes / leastMtuBytes) + (protocol === 'tcp' ? HANDSHAKE_WORK : 0))
}

/** Returns the work of a scenario with one more action. @throws FlanneletteError `usage` above the limit */
export function addWork(work: number, action: Action): number {
  const sum = work + workOf(action)
  if (sum <= MAX_WORK) return sum
  throw usageError(
    `the simulation is full: it holds at most ${MAX_WORK} small exchanges of packets, or fewer large ones`,
    'Undo some actions with the Back button, or start a new cluster.',
  )
}

export function isLargeAction(action: Action): boolean {
  return workOf(action) > MAX_UNASKED_WORK
}

/** Returns the position at which a replay from `start` towards `goal` pauses next. It runs at least one action. */
export function sliceEnd(actions: readonly Action[], start: number, goal: number): number {
  let work = 0
  for (let position = start; position < goal; position++) {
    work += workOf(actions[position]!)
    if (work > SLICE_WORK && position > start) return position
  }
  return goal
}
