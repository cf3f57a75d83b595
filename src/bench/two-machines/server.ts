// `bench serve`: admits one client at a time, and only one that has the same version and knows the secret.

import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { type AddressInfo, createServer, type Server, type Socket } from 'node:net'
import { checkCount } from '../../base/check-count.ts'
import { FlanneletteError, inOneLine } from '../../base/errors.ts'
import { parseJsonObject } from '../../base/json-object.ts'
import type { Remedy } from '../../base/remedy.ts'
import { sanitize, withPort } from '../../base/text.ts'
import { packageVersion } from '../../base/version.ts'
import { MAX_ROUND_SECONDS } from '../round.ts'
import { ControlChannel } from './channel.ts'
import { type BenchServer, controlEnds, greeting, isProofOfSecret, silenceLimitMs } from './protocol.ts'
import { ServedRun } from './served-run.ts'
import type { Tunnels } from './tunnels.ts'

/** Without a host: all addresses. */
export type ListeningPoint = Partial<BenchServer> & Pick<BenchServer, 'port'>

export interface TunnelServerOptions {
  readonly secret: string
  readonly tunnels: Tunnels
  readonly signal: AbortSignal
  onListening(at: AddressInfo): Promise<void>
  /** Receives a line for each client that comes or goes. */
  report(line: string): void
}

const MAX_CONNECTIONS = 16
const USE_PRINTED_LINE = 'Run the command that the server printed when it started.'

export class TunnelServer {
  readonly #options: TunnelServerOptions
  #client: string | null = null

  constructor(options: TunnelServerOptions) {
    this.#options = options
  }

  /** Serves clients until the signal fires. @throws FlanneletteError `port-busy` */
  async serve(at: ListeningPoint): Promise<void> {
    const { signal, onListening } = this.#options
    const visits = new Set<Promise<unknown>>()
    // The server closes its side last, so that a client ends only when both machines are clean.
    const server = createServer({ allowHalfOpen: true }, (socket) => {
      const visit: Promise<unknown> = this.#visit(socket).finally(() => visits.delete(visit))
      visits.add(visit)
    })
    await listenAt(server, at)
    try {
      await onListening(server.address() as AddressInfo)
      if (!signal.aborted) await once(signal, 'abort')
    } finally {
      server.close()
      await Promise.all(visits)
    }
  }

  async #visit(socket: Socket): Promise<void> {
    const { tunnels, signal, report } = this.#options
    const ends = controlEnds(socket, 'server')
    const channel = new ControlChannel(socket, 'the client', signal)
    try {
      await this.#admit(channel)
      await this.#run(channel, ends.peer, new ServedRun(tunnels, ends, socket.localPort!, channel.signal))
    } catch (error) {
      channel.send(JSON.stringify({ error: inOneLine(error) }))
      report(`${ends.peer}: ${(error as Error).message}`)
    }
    await channel.close()
  }

  /** @throws FlanneletteError, worded for the client */
  async #admit(channel: ControlChannel): Promise<void> {
    checkGreeting(await channel.receive())
    const challenge = randomUUID()
    sendValue(channel, challenge)
    const { proof, roundSeconds } = parseJsonObject(await channel.receive()) ?? {}
    if (!isProofOfSecret(proof, this.#options.secret, challenge)) {
      throw refusal('the secret is wrong (--secret)', `${USE_PRINTED_LINE} The secret changes at each start.`)
    }
    checkCount('--time', Number(roundSeconds), 1, MAX_ROUND_SECONDS)
    channel.startHeartbeat(silenceLimitMs(Number(roundSeconds)))
  }

  async #run(channel: ControlChannel, client: string, run: ServedRun): Promise<void> {
    const { report } = this.#options
    if (this.#client !== null) {
      throw refusal(
        `the server is busy with a benchmark for ${this.#client}`,
        'Try again when that benchmark has finished.',
      )
    }
    this.#client = client
    report(`${client}: admitted; the results appear there`)
    sendValue(channel, null)
    await handleRequests(channel, run)
    await run.end().finally(() => {
      this.#client = null
    })
    // The remedy is for the operator of the client. This server just waits for the next one.
    report(`${client}: ${(channel.signal.reason as Error).message}; no tunnel is left`)
  }
}

/** @throws FlanneletteError `port-busy` */
async function listenAt(server: Server, at: ListeningPoint): Promise<void> {
  server.maxConnections = MAX_CONNECTIONS
  await once(server.listen(at), 'listening').catch((error: NodeJS.ErrnoException) => {
    const message = `cannot listen on ${withPort(at.host ?? '*', at.port)}: ${error.code}`
    throw new FlanneletteError('port-busy', message, { remedy: 'Give an address of this host and a free port.' })
  })
}

async function handleRequests(channel: ControlChannel, run: ServedRun): Promise<void> {
  while (!channel.signal.aborted) {
    try {
      sendValue(channel, await run.handle(parseJsonObject(await channel.receive()) ?? {}))
    } catch (error) {
      if (!channel.signal.aborted) channel.send(JSON.stringify({ error: inOneLine(error) }))
    }
  }
}

function checkGreeting(line: string): void {
  if (line === greeting()) return
  const version = /^tunnels (.+)/.exec(line)?.[1]
  if (version === undefined)
    throw refusal('the server accepts only clients that use --to and --secret', USE_PRINTED_LINE)
  const message = `the server has flannelette ${packageVersion()}, and the client ${sanitize(version, 40)}`
  throw refusal(message, 'Install the same version on both machines.')
}

function refusal(message: string, remedy: Remedy): FlanneletteError {
  return new FlanneletteError('host-command', message, { remedy })
}

function sendValue(channel: ControlChannel, value: unknown): void {
  channel.send(JSON.stringify({ value: value ?? null }))
}
