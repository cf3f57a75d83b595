// An exercise can turn `why` off, so that the learner has to find the fault with other tools.
import { FlanneletteError } from '../../../base/errors.ts'
import { sh, step, steps } from '../../../base/remedy.ts'
import { readLabState } from '../lab-state.ts'
import { labFlag } from '../plan.ts'

/** @throws FlanneletteError `lab-state` if the lab runs an exercise that was started with `--no-why` */
export function refuseWhyIfOff(lab: string): void {
  if (readLabState(lab)?.exercise?.isWhyOff !== true) return
  throw new FlanneletteError('lab-state', 'the why command is turned off in this exercise', {
    remedy: steps(
      step('Send test traffic to see what fails.', sh`flannelette lab exercise check ${labFlag(lab)}`),
      step('Or watch real packets.', sh`flannelette trace ${labFlag(lab, '--lab')}`),
    ),
  })
}
