// The texts of the exercises that the playground has. They are those of the lab.
import { EXERCISES, type ExerciseName } from '../../../lab/exercise-catalog.ts'

function textsOf(name: ExerciseName) {
  const { title, story, prediction, hints, explanation } = EXERCISES[name]
  return { title, story, question: prediction.question, choices: prediction.choices, hints, explanation }
}

export const exercises = {
  port: textsOf('port'),
  lease: textsOf('lease'),
  vni: textsOf('vni'),
  mac: textsOf('mac'),
  spoof: textsOf('spoof'),
  mtu: textsOf('mtu'),
}
