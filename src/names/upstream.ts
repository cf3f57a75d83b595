// Passes a query to other name servers, as a resolver would: in their order, and on to the next server if one is unreachable,
// fails or stays silent. Taking the fastest response instead would let a public server hide the names of a VPN.
import { AUTHORITATIVE_ANSWER } from 'dns-packet'
import { CODES, headerOf, newQuery } from './dns-message.ts'
import { type Exchange, exchangeOverUdp } from './dns-transport.ts'
import type { HostServers } from './host-servers.ts'

const QUERY_LIMIT_MS = 10_000
const PROBE_LIMIT_MS = 1500

/** The servers that respond to nothing. One query without a response proves little, because its domain may be at fault. */
export class SilentServers {
  readonly #exchange: Exchange
  readonly #silent = new Set<string>()
  readonly #probed = new Set<string>()

  constructor(exchange = exchangeOverUdp) {
    this.#exchange = exchange
  }

  has(server: string): boolean {
    return this.#silent.has(server)
  }

  /** Asks the server for the root domain, and so finds that it is dead, or has returned. */
  async probe(server: string): Promise<void> {
    if (this.#probed.has(server)) return
    this.#probed.add(server)
    const end = new AbortController()
    const limit = setTimeout(() => end.abort(), PROBE_LIMIT_MS).unref()
    const response = await this.#exchange(newQuery('.', 'NS'), server, end.signal)
    clearTimeout(limit)
    end.abort()
    if (response === null) this.#silent.add(server)
    else this.#silent.delete(server)
    this.#probed.delete(server)
  }
}

/** Resolves with the first usable response; `null` if none comes. A server that has lost its turn may still give it. */
export function askInOrder(
  query: Buffer,
  { addresses, patienceMs, doubtsUnknownNames, source }: HostServers,
  exchange: Exchange,
  silent: SilentServers,
  signal?: AbortSignal,
): Promise<Buffer | null> {
  return new Promise((resolve) => {
    const exchanges: AbortController[] = []
    let failure: Buffer | null = null
    let failures = 0
    /** A response of "no such name", which counts if no later server knows better. */
    let doubted: Buffer | null = null
    let turn: NodeJS.Timeout | undefined
    let isFinished = false
    const limit = setTimeout(() => finish(doubted ?? failure), QUERY_LIMIT_MS).unref()
    signal?.addEventListener('abort', () => finish(doubted ?? failure))

    function finish(response: Buffer | null): void {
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
      const endTurn = (): void => {
        if (exchanges.length < addresses.length) void silent.probe(address)
        void askNext()
      }
      turn = setTimeout(endTurn, silent.has(address) ? 0 : patienceMs).unref()
      const response = await exchange(query, address, own.signal, source)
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
  const { code } = headerOf(response)
  return code === CODES.serverFailure || code === CODES.notImplemented || code === CODES.refused
}

function isDoubtful(response: Buffer): boolean {
  const { code, flags } = headerOf(response)
  return code === CODES.noSuchName && (flags & AUTHORITATIVE_ANSWER) === 0
}
