// A stand-in for the backlog of a worker, with which a test decides when the engine gives a congestion signal.
import type { Backlog } from '../../../dataplane/engine/scheduler/backlog.ts'
import type { Direction } from '../../../dataplane/step.ts'

const WAITING_BYTES = 2 ** 20

/** After `crowd`, each flow of that direction is heavy. The backlog never turns over, so a flow gets one signal. */
export function crowdableBacklogs() {
  const empty = () => ({
    isCrowded: false,
    isFlooded: false,
    totalReleasedBytes: 0,
    waitingBytes: WAITING_BYTES,
    waitingBytesOf: () => WAITING_BYTES,
  })
  const backlogs = { outbound: empty(), inbound: empty() }
  return {
    backlogs: backlogs as unknown as Record<Direction, Backlog>,
    crowd(direction: Direction): void {
      backlogs[direction].isCrowded = true
    },
  }
}
