// Passes the queries for other names from dnsmasq to the host's name servers, as a resolver would: in their order, and on to the
// next server if one is unreachable, fails or stays silent.
//
// dnsmasq cannot do that itself. By default it takes the fastest response, so a public server hides the names of a VPN. With
// --strict-order it goes on only when the client repeats its query, so a dead first server delays every lookup by seconds. It
// also misses changes of a resolv.conf that has become a link. So dnsmasq has this relay on loopback as its only server.
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { type AddressInfo, createServer, type Socket } from 'node:net'
import {
  DNS_HEADER_BYTES,
  type Exchange,
  exchangeOverTcp,
  exchangeOverUdp,
  onFramedMessages,
  withLengthPrefix,
} from './dns-transport.ts'
import type { HostServers } from './host-servers.ts'

const LOOPBACK = '127.0.0.1'
/** dnsmasq forgets a query after this time. */
const QUERY_LIMIT_MS = 10_000

// RFC 1035 §4.1.1.
const FLAGS_OFFSET = 2
const RECURSIVE_RESPONSE = 0x8080
const CODE_MASK = 0x000f
const SERVER_FAILURE = 2
const NOT_IMPLEMENTED = 4
const REFUSED = 5

export interface UpstreamRelay {
  /** In the notation of dnsmasq. */
  readonly server: string
  close(): void
}

/** @throws Error if the port that the kernel has chosen for TCP is in use for UDP; the next start gets another one */
export async function startUpstreamRelay(readServers: () => HostServers): Promise<UpstreamRelay> {
  const closing = new AbortController()
  const relay = async (query: Buffer, exchange: Exchange, respond: (response: Buffer) => void): Promise<void> => {
    if (query.length < DNS_HEADER_BYTES) return
    const response = await askInOrder(query, readServers(), exchange)
    if (!closing.signal.aborted) respond(response)
  }
  const serveConnection = (client: Socket): void => {
    client.unref()
    client.on('error', () => {}) // dnsmasq has given up
    onFramedMessages(client, (query) => {
      void relay(query, exchangeOverTcp, (response) => client.write(withLengthPrefix(response)))
    })
  }
  const tcp = createServer(serveConnection).listen({ port: 0, host: LOOPBACK, signal: closing.signal })
  await once(tcp, 'listening')
  const { port } = tcp.address() as AddressInfo
  const udp = createSocket({ type: 'udp4', signal: closing.signal }, (query, client) => {
    void relay(query, exchangeOverUdp, (response) => udp.send(response, client.port, client.address))
  })
  try {
    await once(udp.bind(port, LOOPBACK), 'listening')
  } catch (error) {
    closing.abort()
    throw error
  }
  for (const listener of [tcp, udp]) listener.on('error', () => {}) // one query is lost, and its client repeats it
  return { server: `${LOOPBACK}#${port}`, close: () => closing.abort() }
}

/** Resolves with the first usable response. A server that has lost its turn by silence may still give it. */
export function askInOrder(query: Buffer, { addresses, patienceMs }: HostServers, exchange: Exchange): Promise<Buffer> {
  return new Promise((resolve) => {
    const exchanges: AbortController[] = []
    let failure = failureResponse(query)
    let failures = 0
    let turn: NodeJS.Timeout | undefined
    let isFinished = false
    const limit = setTimeout(() => finish(failure), QUERY_LIMIT_MS)

    function finish(response: Buffer): void {
      isFinished = true
      clearTimeout(limit)
      clearTimeout(turn)
      for (const each of exchanges) each.abort()
      resolve(response)
    }

    async function askNext(): Promise<void> {
      const address = addresses[exchanges.length]
      if (address === undefined) return
      const own = new AbortController()
      exchanges.push(own)
      clearTimeout(turn)
      turn = setTimeout(askNext, patienceMs)
      const response = await exchange(query, address, own.signal)
      if (isFinished) return
      if (response !== null && !isFailure(response)) return finish(response)
      failure = response ?? failure
      failures++
      if (failures === addresses.length) finish(failure)
      else if (exchanges.at(-1) === own) await askNext()
    }

    void askNext()
  })
}

/** glibc asks the next server after these codes. */
function isFailure(response: Buffer): boolean {
  return [SERVER_FAILURE, NOT_IMPLEMENTED, REFUSED].includes(response.readUInt16BE(FLAGS_OFFSET) & CODE_MASK)
}

function failureResponse(query: Buffer): Buffer {
  const response = Buffer.from(query)
  const flags = query.readUInt16BE(FLAGS_OFFSET) & ~CODE_MASK
  response.writeUInt16BE(flags | RECURSIVE_RESPONSE | SERVER_FAILURE, FLAGS_OFFSET)
  return response
}
