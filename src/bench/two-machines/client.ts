// The client's connection to `bench serve`: it proves the secret, and then sends one request at a time.

import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { FlanneletteError } from '../../base/errors.ts'
import { parseJsonObject } from '../../base/json-object.ts'
import { sh, step, steps } from '../../base/remedy.ts'
import { SerialQueue } from '../../base/serial-queue.ts'
import { sanitize, withPort } from '../../base/text.ts'
import { packageVersion } from '../../base/version.ts'
import { ControlChannel } from './channel.ts'
import { benchPortsText } from './closed-ports.ts'
import {
  type BenchRequest,
  type BenchServer,
  type ControlEnds,
  controlEnds,
  greeting,
  proofOfSecret,
  silenceLimitMs,
} from './protocol.ts'

export interface TunnelClientOptions {
  readonly secret: string
  readonly roundSeconds: number
  readonly signal: AbortSignal
}

const CONNECT_LIMIT_MS = 8000
/** Of a text of the server that is printed. */
export const MAX_REMOTE_CHARACTERS = 1000

export class TunnelClient {
  readonly server: BenchServer
  readonly ends: ControlEnds
  readonly #channel: ControlChannel
  readonly #requests = new SerialQueue()

  private constructor(server: BenchServer, socket: Socket, signal: AbortSignal) {
    this.server = server
    this.ends = controlEnds(socket, 'client')
    this.#channel = new ControlChannel(socket, server.host, signal)
  }

  /** @throws FlanneletteError `host-command`; the reason of the signal */
  static async connect(server: BenchServer, options: TunnelClientOptions): Promise<TunnelClient> {
    const { secret, roundSeconds, signal } = options
    const client = new TunnelClient(server, await openSocket(server, signal), signal)
    try {
      const challenge = String(await client.#exchange(greeting()))
      await client.ask({ verb: 'begin', proof: proofOfSecret(secret, challenge), roundSeconds })
      client.#channel.startHeartbeat(silenceLimitMs(roundSeconds))
      return client
    } catch (error) {
      await client.close()
      throw error
    }
  }

  /** Fires when the user interrupts the run, or the server is gone. */
  get signal(): AbortSignal {
    return this.#channel.signal
  }

  /** @throws FlanneletteError `host-command` with the server's words; the reason of `signal` */
  ask<T>(request: BenchRequest): Promise<T> {
    return this.#requests.run(() => this.#exchange(JSON.stringify(request))) as Promise<T>
  }

  close(): Promise<void> {
    return this.#channel.close()
  }

  async #exchange(line: string): Promise<unknown> {
    this.signal.throwIfAborted()
    this.#channel.send(line)
    const { value, error } = parseJsonObject(await this.#channel.receive()) ?? {}
    if (value !== undefined) return value
    const { host, port } = this.server
    if (typeof error === 'string') {
      throw new FlanneletteError('host-command', `${host}: ${sanitize(error, MAX_REMOTE_CHARACTERS)}`)
    }
    throw new FlanneletteError('host-command', `the program at ${withPort(host, port)} is not a benchmark server`, {
      remedy: step(`Start the server, using flannelette ${packageVersion()}.`, sh`flannelette bench serve`, host),
    })
  }
}

async function openSocket({ host, port }: BenchServer, signal: AbortSignal): Promise<Socket> {
  const socket = connect({ host, port })
  const limit = setTimeout(() => socket.destroy(new Error('no response')), CONNECT_LIMIT_MS)
  try {
    await once(socket, 'connect', { signal })
    return socket
  } catch (error) {
    socket.destroy()
    signal.throwIfAborted()
    const { code, message } = error as NodeJS.ErrnoException
    throw new FlanneletteError('host-command', `cannot connect to TCP port ${port} of ${host}: ${code ?? message}`, {
      remedy: steps(
        step('Start the server if it is not running.', sh`flannelette bench serve`, host),
        'Add any firewall rules that the server prints.',
        'Check that the firewall of this machine allows the outgoing connection and its replies.',
        'If the server is behind NAT, give its public address in --to.',
        `Firewalls on the path must allow ${benchPortsText(port)}.`,
      ),
    })
  } finally {
    clearTimeout(limit)
  }
}
