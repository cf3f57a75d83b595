// Restarts the unit without a failed lookup. While the service is away a query would be lost, and a resolver waits seconds
// before it repeats one. So other sockets take the queries meanwhile, and pass them on afterwards.
import { createSocket, type RemoteInfo, type Socket } from 'node:dgram'
import { once } from 'node:events'
import { setTimeout as pause } from 'node:timers/promises'
import { holdFileLock, isLocked } from '../base/file-lock.ts'
import { attempt, run } from '../host/command.ts'
import { findStatus } from '../model/instances/status-source.ts'
import { SERVICE_PORT, socketTypeOf } from './dns-transport.ts'
import { NAMES_RUN_DIRECTORY, NAMES_UNIT } from './name-files.ts'
import { type NameServerPlace, nameServerOf, serverAddresses } from './name-plan.ts'
import { ADDRESSES_FOR_HOST, bindDatagrams } from './responder.ts'

const RESTART = ['systemctl', 'try-restart', NAMES_UNIT]
const RESTART_LOCK = `${NAMES_RUN_DIRECTORY}/restart`
/** Each needs a socket of its own. A client repeats a further query after its timeout. */
const MAX_HELD_QUERIES = 500
/** Time in which the old service finishes the queries that it has forwarded. */
const DRAIN_MS = 200
const RESPONSE_LIMIT_MS = 4000

interface HeldQuery {
  readonly query: Buffer
  readonly client: RemoteInfo
  readonly standIn: Socket
}

/** Resolves with whether a service that stops now must leave its rules to the next one. */
export function isRestarting(): Promise<boolean> {
  return isLocked(RESTART_LOCK)
}

/** Does nothing if the unit is stopped. @throws FlanneletteError `host-command` */
export async function restartNames(stateDirectory: string): Promise<void> {
  const found = await findStatus({ stateDirectory }).catch(() => null)
  const place = found && nameServerOf(found.status)
  const isActive = (await attempt(['systemctl', 'is-active', '--quiet', NAMES_UNIT])).exitCode === 0
  if (place === null || !isActive) return void (await run(RESTART))
  const release = await holdFileLock(RESTART_LOCK, 0)
  const held: HeldQuery[] = []
  const standIns = await holdQueries(place, held)
  try {
    await pause(DRAIN_MS)
    await run(RESTART)
    await Promise.allSettled(held.map(passOn))
  } finally {
    for (const standIn of standIns) standIn.close()
    release?.()
  }
}

async function holdQueries(place: NameServerPlace, held: HeldQuery[]): Promise<Socket[]> {
  const hold = (query: Buffer, client: RemoteInfo, standIn: Socket): void => {
    if (query.length > 0 && held.length < MAX_HELD_QUERIES) held.push({ query, client, standIn })
  }
  const addresses = [...serverAddresses(place), ...ADDRESSES_FOR_HOST]
  // Without an address no client can ask there, and the restart must happen all the same.
  const bound = await Promise.allSettled(addresses.map((address) => bindDatagrams(address, hold)))
  return bound.flatMap((result) => (result.status === 'fulfilled' ? result.value : []))
}

async function passOn({ query, client, standIn }: HeldQuery): Promise<void> {
  // The kernel sends a datagram for :: to ::1.
  const { address } = standIn.address()
  const socket = createSocket(socketTypeOf(address))
  try {
    socket.send(query, SERVICE_PORT, address)
    const [response] = await once(socket, 'message', { signal: AbortSignal.timeout(RESPONSE_LIMIT_MS) })
    await new Promise((resolve) => standIn.send(response, client.port, client.address, resolve))
  } finally {
    socket.close()
  }
}
