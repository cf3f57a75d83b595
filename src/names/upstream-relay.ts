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
const AUTHORITATIVE = 0x0400
const CODE_MASK = 0x000f
const SERVER_FAILURE = 2
const NO_SUCH_NAME = 3
const NOT_IMPLEMENTED = 4
const REFUSED = 5

/** Its listeners end with the process, and do not keep that alive. */
export class UpstreamRelay {
  /** In the notation of dnsmasq; known after `listen`. */
  server = ''
  readonly #readServers: () => HostServers

  constructor(readServers: () => HostServers) {
    this.#readServers = readServers
  }

  /** @throws Error if the port that the kernel has chosen for TCP is in use for UDP; the next start gets another one */
  async listen(): Promise<void> {
    const tcp = createServer((client) => this.#serveConnection(client)).unref()
    await once(tcp.listen(0, LOOPBACK), 'listening')
    const { port } = tcp.address() as AddressInfo
    const udp = createSocket('udp4', (query, client) => {
      void this.#relay(query, exchangeOverUdp, (response) => udp.send(response, client.port, client.address))
    })
    await once(udp.unref().bind(port, LOOPBACK), 'listening')
    for (const listener of [tcp, udp]) listener.on('error', () => {}) // one query is lost, and its client repeats it
    this.server = `${LOOPBACK}#${port}`
  }

  #serveConnection(client: Socket): void {
    client.unref()
    client.on('error', () => {}) // dnsmasq has given up
    onFramedMessages(client, (query) => {
      void this.#relay(query, exchangeOverTcp, (response) => client.write(withLengthPrefix(response)))
    })
  }

  async #relay(query: Buffer, exchange: Exchange, respond: (response: Buffer) => void): Promise<void> {
    if (query.length >= DNS_HEADER_BYTES) respond(await askInOrder(query, this.#readServers(), exchange))
  }
}

/** Resolves with the first usable response. A server that has lost its turn by silence may still give it. */
export function askInOrder(
  query: Buffer,
  { addresses, patienceMs, doubtsUnknownNames }: HostServers,
  exchange: Exchange,
): Promise<Buffer> {
  return new Promise((resolve) => {
    const exchanges: AbortController[] = []
    let failure = failureResponse(query)
    let failures = 0
    /** A response of "no such name", which counts if no later server knows better. */
    let doubted: Buffer | null = null
    let turn: NodeJS.Timeout | undefined
    let isFinished = false
    const limit = setTimeout(() => finish(doubted ?? failure), QUERY_LIMIT_MS).unref()

    function finish(response: Buffer): void {
      isFinished = true
      clearTimeout(limit)
      clearTimeout(turn)
      for (const each of exchanges) each.abort()
      resolve(response)
    }

    async function askNext(): Promise<void> {
      const address = addresses[exchanges.length]
      if (address === undefined) {
        if (doubted !== null) finish(doubted)
        return
      }
      const own = new AbortController()
      exchanges.push(own)
      clearTimeout(turn)
      turn = setTimeout(askNext, patienceMs).unref()
      const response = await exchange(query, address, own.signal)
      if (isFinished) return
      if (response !== null && doubtsUnknownNames && isDoubtful(response)) doubted = response
      else if (response !== null && !isFailure(response)) return finish(response)
      failure = response ?? failure
      failures++
      if (failures === addresses.length) finish(doubted ?? failure)
      else if (exchanges.at(-1) === own) await askNext()
    }

    void askNext()
  })
}

/** glibc asks the next server after these codes. */
function isFailure(response: Buffer): boolean {
  return [SERVER_FAILURE, NOT_IMPLEMENTED, REFUSED].includes(response.readUInt16BE(FLAGS_OFFSET) & CODE_MASK)
}

function isDoubtful(response: Buffer): boolean {
  return (response.readUInt16BE(FLAGS_OFFSET) & (AUTHORITATIVE | CODE_MASK)) === NO_SUCH_NAME
}

function failureResponse(query: Buffer): Buffer {
  const response = Buffer.from(query)
  const flags = query.readUInt16BE(FLAGS_OFFSET) & ~CODE_MASK
  response.writeUInt16BE(flags | RECURSIVE_RESPONSE | SERVER_FAILURE, FLAGS_OFFSET)
  return response
}
