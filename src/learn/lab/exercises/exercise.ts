// An exercise is a lab with a fault that the lab does not list. Starts one, and checks a repair by traffic.

import { spawn } from 'node:child_process'
import { createInterface } from 'node:readline'
import { FlanneletteError, usageError } from '../../../base/errors.ts'
import { sh, step } from '../../../base/remedy.ts'
import { inNamespace, run } from '../../../host/command.ts'
import { EXERCISE_NAMES, EXERCISES, type ExerciseName } from '../../../tools/web/texts/exercise-catalog.ts'
import { Lab } from '../lab.ts'
import { type ExerciseState, ownsLabs, readLabState } from '../lab-state.ts'
import type { UpContext } from '../lifecycle.ts'
import { echoFrom } from '../member-echo.ts'
import type { Endpoint } from '../ping.ts'
import { checkLabName } from '../plan.ts'
import { EXERCISE_HOSTS, SCENES, variantOf } from './scenes.ts'

/** Accepts a number from 1, or a name. @throws FlanneletteError `usage` */
export function parseExercise(word: string): ExerciseName {
  const name = EXERCISE_NAMES.find((known, index) => word === known || word === String(index + 1))
  if (name !== undefined) return name
  const remedy = step(
    `Give a number from 1 to ${EXERCISE_NAMES.length}. List the exercises to see their titles.`,
    sh`flannelette lab exercise list`,
  )
  throw usageError(`there is no exercise "${word}"`, remedy)
}

/**
 * Brings up a lab with the fault of an exercise. Replaces an earlier exercise in a lab of that name, but no other lab.
 * @throws FlanneletteError as `Lab.up` does; the lab is then removed
 */
export async function startLabExercise(
  labName: string,
  { name, seed, isWhyOff }: Required<Pick<ExerciseState, 'name' | 'seed' | 'isWhyOff'>>,
  context: UpContext,
): Promise<Lab> {
  checkLabName(labName)
  if (ownsLabs() && readLabState(labName)?.exercise !== undefined) await Lab.down(labName)
  const variant = variantOf(name, seed)
  const kernel = EXERCISES[name].needsKernel ? [variant.host] : []
  const { addressOffsets } = variant
  const lab = await Lab.up({ name: labName, hosts: EXERCISE_HOSTS, pods: 1, kernel, addressOffsets }, context)
  try {
    const repair = await SCENES[name](lab, variant)
    context.signal?.throwIfAborted()
    await lab.setExercise({ name, seed, repair, hintsShown: 0, solutionShown: false, isWhyOff })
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
  const remedy = step('Start an exercise.', sh`flannelette lab exercise start 1`)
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
/** Covers two retransmissions of a SYN, milliseconds. Only traffic that is lost takes this long. */
const WAIT_MS = 4000

/** Sends traffic between all ordered pairs of pods at once. @throws FlanneletteError `host-command` */
export async function checkTraffic(lab: Lab): Promise<PairCheck[]> {
  const pods = lab.pods.map(({ name }) => lab.endpoint(name))
  return Promise.all(pods.flatMap((from) => pods.filter((to) => to !== from).map((to) => checkPair(from, to))))
}

async function checkPair(from: Endpoint, to: Endpoint): Promise<PairCheck> {
  // One response is enough: path MTU discovery may cost a request.
  const options = { count: 3, anyResponse: true, waitMs: WAIT_MS }
  const [small, large, tcp] = await Promise.all([
    echoFrom(from.namespace, to.address, options),
    echoFrom(from.namespace, to.address, { ...options, packetBytes: LARGE_BYTES }),
    tcpEcho(from, to, LARGE_BYTES, WAIT_MS),
  ])
  return { from: from.name, to: to.name, ping: small.received > 0, largePing: large.received > 0, tcp }
}

/** Prints its port. Ends with its standard input, and so also when its parent is killed. */
const SERVER = `
  const server = net.createServer((socket) => socket.on('error', () => {}).pipe(socket))
  server.listen(0, () => console.log(String(server.address().port)))
  process.stdin.resume().on('end', () => process.exit())`

/** Prints the number of bytes that came back. Its time limit does not include the start of the process. */
const CLIENT = `
  const { host, port, bytes, waitMs } = JSON.parse(process.argv[1])
  const socket = net.connect({ host, port, timeout: waitMs }).resume().end(Buffer.alloc(bytes))
  socket.on('error', () => {}).on('timeout', () => socket.destroy())
  socket.on('close', () => console.log(String(socket.bytesRead)))`

/**
 * Returns whether `bytes` reach `to` and come back, with no silence longer than `waitMs`. Each end is a Node process in the
 * member's namespace. iperf3 stops after a time, and on a busy machine may report no bytes for a path that works.
 * @throws FlanneletteError `host-command` if an end cannot run
 */
async function tcpEcho(from: Endpoint, to: Endpoint, bytes: number, waitMs: number): Promise<boolean> {
  const [program = '', ...words] = inNamespace(to.namespace, [process.execPath, '-e', SERVER])
  const server = spawn(program, words, { stdio: ['pipe', 'pipe', 'inherit'] }).on('error', () => {})
  try {
    for await (const port of createInterface(server.stdout)) {
      const argv = [process.execPath, '-e', CLIENT, JSON.stringify({ host: to.address, port, bytes, waitMs })]
      return Number(await run(argv, { namespace: from.namespace })) === bytes
    }
    throw new FlanneletteError('host-command', `cannot start a TCP server in ${to.name}`)
  } finally {
    server.kill()
  }
}
