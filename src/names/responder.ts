// The sockets of the name service. They pass each query to one function, and send its response back.
import { createSocket, type Socket as Datagrams, type RemoteInfo } from 'node:dgram'
import { once } from 'node:events'
import { createServer, type Socket } from 'node:net'
import { networkInterfaces } from 'node:os'
import { FlanneletteError } from '../base/errors.ts'
import { sh, step } from '../base/remedy.ts'
import { parseQuery, type Query } from './dns-message.ts'
import { LOOPBACK_ADDRESSES, onFramedMessages, SERVICE_PORT, socketTypeOf, withLengthPrefix } from './dns-transport.ts'
import { FairLimit } from './fair-limit.ts'

const MAX_CONNECTIONS = 1024
const IDLE_CONNECTION_MS = 15_000
/** The rules divert a query for a link-local server to the client's own link-local address, and those come and go. */
const ANY_IPV6_ADDRESS = '::'
/** Where the diverted queries of the host's own programs arrive. */
export const ADDRESSES_FOR_HOST: readonly string[] = [...LOOPBACK_ADDRESSES, ANY_IPV6_ADDRESS]

export interface Client {
  readonly address: string
  /** True for a program of the host, whose query the rules have diverted. */
  readonly isOnLoopback: boolean
}

export interface ResponderListener {
  readonly respond: (query: Query, client: Client) => Promise<Buffer>
  /** Is called for an empty datagram, by which the service tests its rules. */
  readonly onHeartbeat: () => void
}

/** Resolves with a bound socket. The one that was bound last gets the datagrams, which lets a restart hold the queries. */
export async function bindDatagrams(
  address: string,
  onMessage: (bytes: Buffer, client: RemoteInfo, socket: Datagrams) => void,
): Promise<Datagrams> {
  const isWildcard = address === ANY_IPV6_ADDRESS
  const socket = createSocket({ type: socketTypeOf(address), reuseAddr: true, ipv6Only: isWildcard })
  socket.on('message', (bytes, client) => {
    if (!isWildcard || isOwnLinkLocal(client.address)) onMessage(bytes, client, socket)
  })
  try {
    await once(socket.bind(SERVICE_PORT, address), 'listening')
  } catch (error) {
    socket.close()
    throw error
  }
  return socket.on('error', () => {}) // one response is lost, and its client repeats the query
}

/** @param scoped as in `fe80::1%eth0` */
function isOwnLinkLocal(scoped: string): boolean {
  const [address, device] = scoped.split('%')
  return device !== undefined && (networkInterfaces()[device] ?? []).some((own) => own.address === address)
}

/** Its sockets end with the process, and do not keep that alive. */
export class Responder {
  readonly #listener: ResponderListener
  readonly #connections = new FairLimit(MAX_CONNECTIONS)

  constructor(listener: ResponderListener) {
    this.#listener = listener
  }

  /** Only the first address is needed, because a host may have IPv6 turned off. @throws FlanneletteError `port-busy` */
  async listen([first, ...others]: readonly [string, ...string[]]): Promise<void> {
    try {
      await this.#listenAt(first)
    } catch (cause) {
      const message = `the name server cannot listen on port ${SERVICE_PORT} of ${first} (${(cause as NodeJS.ErrnoException).code})`
      const remedy = step('Find the program that uses the port.', sh`ss -lntup sport = ${`:${SERVICE_PORT}`}`)
      throw new FlanneletteError('port-busy', message, { remedy, cause })
    }
    await Promise.allSettled([...others, ...ADDRESSES_FOR_HOST].map((address) => this.#listenAt(address)))
  }

  async #listenAt(address: string): Promise<void> {
    const isOnLoopback = ADDRESSES_FOR_HOST.includes(address)
    const udp = await bindDatagrams(address, (bytes, client, socket) => {
      if (bytes.length === 0) return this.#listener.onHeartbeat()
      const send = (response: Buffer) => socket.send(response, client.port, client.address)
      void this.#serve(parseQuery(bytes, false), { address: client.address, isOnLoopback }, send)
    })
    udp.unref()
    if (isOnLoopback) return
    const tcp = createServer((connection) => this.#serveConnection(connection)).unref()
    await once(tcp.listen(SERVICE_PORT, address), 'listening')
    tcp.on('error', () => {}) // one connection is lost
  }

  #serveConnection(connection: Socket): void {
    const client = { address: connection.remoteAddress ?? '', isOnLoopback: false }
    const free = this.#connections.take(client.address, () => connection.destroy())
    connection.on('close', free)
    connection.unref().setTimeout(IDLE_CONNECTION_MS, () => connection.destroy())
    connection.on('error', () => {}) // the client has given up
    onFramedMessages(connection, (bytes) => {
      // A client that does not read must not fill the memory.
      if (connection.writableNeedDrain) return void connection.destroy()
      void this.#serve(parseQuery(bytes, true), client, (response) => connection.write(withLengthPrefix(response)))
    })
  }

  async #serve(query: Query | null, client: Client, send: (response: Buffer) => void): Promise<void> {
    if (query === null) return
    try {
      send(await this.#listener.respond(query, client))
    } catch {
      // The query has a name that cannot be written again, or the port 0.
    }
  }
}
