// Restarts the unit without a failed lookup. While dnsmasq is away the kernel would refuse each query, and a resolver gives up
// at once. So a second socket takes the queries meanwhile, and passes them on afterwards. That works because dnsmasq sets
// SO_REUSEADDR, and Linux gives a datagram to the socket that was bound last.
import { createSocket, type RemoteInfo, type Socket } from 'node:dgram'
import { once } from 'node:events'
import { isIPv6 } from 'node:net'
import { setTimeout as pause } from 'node:timers/promises'
import { run } from '../host/command.ts'
import { DNS_PORT } from './dns-transport.ts'
import { NAMES_UNIT, readNamedNodes } from './name-files.ts'

const RESTART = ['systemctl', 'try-restart', NAMES_UNIT]
/** Each needs a socket of its own. A client repeats a further query after its timeout. */
const MAX_HELD_QUERIES = 500
/** Time in which the old dnsmasq finishes the queries that it has forwarded. */
const DRAIN_MS = 200
const RESPONSE_LIMIT_MS = 2000

/** Does nothing if the unit is stopped. @throws FlanneletteError `host-command` */
export async function restartNames(): Promise<void> {
  const address = readNamedNodes().find(({ isThisHost }) => isThisHost)?.address
  if (address === undefined) return void (await run(RESTART))
  const type = isIPv6(address) ? 'udp6' : 'udp4'
  const standIn = createSocket({ type, reuseAddr: true })
  const held: { query: Buffer; client: RemoteInfo }[] = []
  standIn.on('message', (query, client) => {
    if (held.length < MAX_HELD_QUERIES) held.push({ query, client })
  })
  standIn.on('error', () => {}) // without the address no client can ask, and the restart must happen all the same
  standIn.bind(DNS_PORT, address)
  try {
    await pause(DRAIN_MS)
    await run(RESTART)
    await Promise.allSettled(
      held.map(({ query, client }) => passOn(query, createSocket(type), address, standIn, client)),
    )
  } finally {
    standIn.close()
  }
}

async function passOn(
  query: Buffer,
  socket: Socket,
  server: string,
  standIn: Socket,
  client: RemoteInfo,
): Promise<void> {
  try {
    socket.send(query, DNS_PORT, server)
    const [response] = await once(socket, 'message', { signal: AbortSignal.timeout(RESPONSE_LIMIT_MS) })
    await new Promise((resolve) => standIn.send(response, client.port, client.address, resolve))
  } finally {
    socket.close()
  }
}
