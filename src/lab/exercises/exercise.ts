// An exercise is a lab with a fault that the lab does not list. Starts one, and checks a repair by traffic.
import { FlanneletteError, usageError } from '../../base/errors.ts'
import { isInstalled, MissingProgramError } from '../../host/command.ts'
import { EXERCISE_NAMES, EXERCISES, type ExerciseName } from '../exercise-catalog.ts'
import { Lab } from '../lab.ts'
import { type ExerciseState, readLabState } from '../lab-state.ts'
import type { UpContext } from '../lifecycle.ts'
import { checkLabName } from '../plan.ts'
import { EXERCISE_HOSTS, SCENES, variantOf } from './scenes.ts'

/** Accepts a number from 1, or a name. @throws FlanneletteError `usage` */
export function parseExercise(word: string): ExerciseName {
  const name = EXERCISE_NAMES.find((one, index) => word === one || word === String(index + 1))
  if (name !== undefined) return name
  const remedy = `use 1 to ${EXERCISE_NAMES.length}, or one of ${EXERCISE_NAMES.toSorted().join(', ')}`
  throw usageError(`there is no exercise "${word}"`, remedy)
}

/**
 * Brings up a lab with the fault of an exercise. Replaces an earlier exercise in a lab of that name, but no other lab.
 * @throws FlanneletteError as `Lab.up` does; the lab is then removed
 */
export async function startExercise(
  labName: string,
  name: ExerciseName,
  seed: string,
  context: UpContext,
): Promise<Lab> {
  checkLabName(labName)
  if (readLabState(labName)?.exercise !== undefined) await Lab.down(labName)
  const variant = variantOf(name, seed)
  const kernel = EXERCISES[name].needsKernel ? [variant.host] : []
  const { addressOffsets } = variant
  const lab = await Lab.up({ name: labName, hosts: EXERCISE_HOSTS, pods: 1, kernel, addressOffsets }, context)
  try {
    const repair = await SCENES[name](lab, variant)
    context.signal?.throwIfAborted()
    await lab.setExercise({ name, seed, repair, hintsShown: 0, solutionShown: false })
    return lab
  } catch (error) {
    await lab.down()
    context.signal?.throwIfAborted()
    throw error
  }
}

/** @throws FlanneletteError `lab-state` unless a lab of that name runs an exercise */
export function requireExercise(labName: string): ExerciseState {
  checkLabName(labName)
  const exercise = readLabState(labName)?.exercise
  if (exercise !== undefined) return exercise
  const remedy = 'start one: flannelette lab exercise start 1'
  throw new FlanneletteError('lab-state', `no exercise runs in a lab "${labName}"`, { remedy })
}

/** Whether each kind of traffic passed from one pod to another. */
export interface PairCheck {
  readonly from: string
  readonly to: string
  readonly ping: boolean
  readonly largePing: boolean
  readonly tcp: boolean
}

/** More than any MTU of the lab: the first fragment or segment is as large as the sender believes the path allows. */
const LARGE_BYTES = 4000
const PING = { count: 3, waitMs: 2000 } as const
/** One port for each pair, apart from that of `lab iperf`. */
const FIRST_PORT = 5301

/** Sends traffic between all ordered pairs of pods at once. @throws FlanneletteError `host-command` */
export async function checkTraffic(lab: Lab): Promise<PairCheck[]> {
  for (const program of ['ping', 'iperf3']) if (!isInstalled(program)) throw new MissingProgramError(program)
  const names = lab.pods.map(({ name }) => name)
  const pairs = names.flatMap((from) => names.filter((to) => to !== from).map((to) => ({ from, to })))
  return Promise.all(pairs.map(({ from, to }, index) => checkPair(lab, from, to, FIRST_PORT + index)))
}

async function checkPair(lab: Lab, from: string, to: string, port: number): Promise<PairCheck> {
  // One answer is enough: path MTU discovery may cost a request.
  const [ping, largePing, tcp] = await Promise.allSettled([
    lab.ping(from, to, PING),
    lab.ping(from, to, { ...PING, sizeBytes: LARGE_BYTES }),
    lab.iperf(from, to, { seconds: 1, bitrate: '1M', lengthBytes: LARGE_BYTES, port }),
  ])
  return {
    from,
    to,
    ping: ping.status === 'fulfilled' && ping.value.received > 0,
    largePing: largePing.status === 'fulfilled' && largePing.value.received > 0,
    tcp: tcp.status === 'fulfilled' && tcp.value.bytes >= LARGE_BYTES,
  }
}
