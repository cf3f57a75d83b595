// A stand-in for the backlogs of a worker, with which a test decides when the engine gives a congestion signal.
import type { VerdictSource } from '../../../dataplane/engine/scheduler/congestion-signal.ts'
import type { Direction } from '../../../dataplane/step.ts'

/** After `crowd`, the next packet of that direction that can carry a signal gets one. */
export function crowdableBacklogs() {
  const backlogs: Record<Direction, VerdictSource> = { outbound: { verdict: 'pass' }, inbound: { verdict: 'pass' } }
  return {
    backlogs,
    crowd(direction: Direction): void {
      backlogs[direction].verdict = 'signal'
    },
  }
}
