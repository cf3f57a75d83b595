// Reads the status of a node for commands: from the local socket of its daemon, else from the last status file.

import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { FlanneletteError } from '../../base/errors.ts'
import { isJsonObject } from '../../base/json-object.ts'
import { getFromSocket, isSocketDenied, localSocketError } from '../../base/local-socket.ts'
import { orNull } from '../../base/or-null.ts'
import { readOwnFile } from '../../base/own-file.ts'
import { sh, step } from '../../base/remedy.ts'
import { withRemedies } from '../../base/remedy-json.ts'
import { sanitize } from '../../base/text.ts'
import { STATUS_FILE } from '../state/file-names.ts'
import type { DaemonStatus, StatusFound } from '../status/daemon-status.ts'
import { apiSocketOf } from './daemon-arguments.ts'
import { instanceOf } from './registry.ts'

/** Milliseconds without a response after which a daemon counts as dead. */
const RESPONSE_TIMEOUT_MS = 5000

export interface StatusLocation {
  readonly stateDirectory: string
  /** Absent: as the daemon's flags say, else in the state directory. */
  readonly apiSocket?: string
}

/** @throws FlanneletteError `daemon-unreachable` if there is neither a daemon nor a status file */
export async function findStatus(location: StatusLocation): Promise<StatusFound> {
  const { stateDirectory } = location
  // The file is read only where it is needed, because a read makes the daemon write it often.
  const readLast = () => orNull(() => readStatusFile(stateDirectory))
  const socket =
    location.apiSocket ??
    (await instanceOf(stateDirectory))?.apiSocket ??
    apiSocketOf(readLast()?.pid ?? null, stateDirectory)
  try {
    return { isLive: true, status: await askStatus(socket) }
  } catch (error) {
    if (isSocketDenied(error)) throw localSocketError(socket, error)
    if (error instanceof StatusProblem) {
      const remedy = step(
        'Use the same version of flannelette as the daemon. Check the version of this program.',
        sh`flannelette --version`,
      )
      throw new FlanneletteError('daemon-unreachable', `the answer of ${socket} ${error.message}`, { remedy })
    }
    const last = readLast()
    if (last !== null) return { isLive: false, status: last }
    const message = `no daemon answers at ${socket}`
    const remedy =
      'Start the daemon with one of the commands `init` (new network), `join` (existing network) or `run`. If the daemon is already running with a different state directory, pass --state-dir.'
    throw new FlanneletteError('daemon-unreachable', message, { remedy, retryable: true, cause: error })
  }
}

/** The registry comes first: on a full disk the status file, and so `lastPid`, is that of an earlier daemon. */
export async function locateSocket(stateDirectory: string, lastPid: number | null): Promise<string> {
  return (await instanceOf(stateDirectory))?.apiSocket ?? apiSocketOf(lastPid, stateDirectory)
}

/**
 * Returns the response of a local socket that is silent for `limitMs` at most.
 * @throws Error without a response, StatusProblem when it is not a status
 */
export async function askStatus(socketPath: string, limitMs = RESPONSE_TIMEOUT_MS): Promise<DaemonStatus> {
  const response = await getFromSocket(socketPath, '/status', limitMs)
  const body = await text(response)
  if (response.statusCode !== 200) throw new Error(body.trim())
  return statusIn(JSON.parse(body))
}

/**
 * Returns the last status written by the daemon of a state directory. @throws Error without a file, or with another
 * content
 */
export function readStatusFile(directory: string): DaemonStatus {
  return statusIn(JSON.parse(readOwnFile(join(directory, STATUS_FILE))))
}

/** A response that is not a status of this version: it comes from another version, or another program. */
export class StatusProblem extends Error {}

const PARTS: Readonly<Record<string, (part: unknown) => boolean>> = {
  pid: (part) => typeof part === 'number',
  state: (part) => typeof part === 'string',
  store: isJsonObject,
  features: isJsonObject,
  counters: isJsonObject,
  peers: isListOfObjects,
  leftOut: isListOfObjects,
  offenders: isListOfObjects,
  conflicts: Array.isArray,
}

/** Checks a status by its version and its parts. @throws StatusProblem */
function statusIn(value: unknown): DaemonStatus {
  if (!isJsonObject(value)) throw new StatusProblem('is not a status')
  if (value.version !== 1) throw new StatusProblem(`is a status of version ${sanitize(`${value.version}`)}, not 1`)
  const wrong = Object.entries(PARTS).find(([name, isRight]) => !isRight(value[name]))
  if (wrong !== undefined) throw new StatusProblem(`is a status without ${wrong[0]}`)
  // A stored status may have no conditions.
  return withRemedies({ ...value, conditions: value.conditions ?? [] }) as unknown as DaemonStatus
}

function isListOfObjects(value: unknown): boolean {
  return Array.isArray(value) && value.every(isJsonObject)
}
