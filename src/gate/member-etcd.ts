// The gate's connections to the etcd of its member. All clients share a few, so a change reaches many watches in few writes.
import { once } from 'node:events'
import { type ClientHttp2Session, type ClientHttp2Stream, connect, type OutgoingHttpHeaders } from 'node:http2'
import { connect as connectTls, createSecureContext, type SecureContext } from 'node:tls'
import type { GateSettings } from '../model/state/keeper-messages.ts'

/** Some versions of etcd allow 250, and Node would hold a further stream back. */
const STREAMS_PER_CONNECTION = 200
/** Go's HTTP/2 server may starve watches behind large responses (etcd-io/etcd#15402), so they have their own connections. */
export type Lane = 'watches' | 'calls'

interface Connection {
  readonly session: ClientHttp2Session
  readonly lane: Lane
  streams: number
}

export class MemberEtcd {
  readonly #connections = new Set<Connection>()
  readonly #url: URL
  #context: SecureContext

  constructor(settings: GateSettings) {
    this.#url = new URL(settings.etcdUrl)
    this.#context = contextOf(settings)
  }

  /** Open connections stay. */
  setCertificates(settings: GateSettings): void {
    this.#context = contextOf(settings)
  }

  request(lane: Lane, headers: OutgoingHttpHeaders): ClientHttp2Stream {
    const connection = this.#connectionFor(lane)
    const stream = connection.session.request(headers)
    connection.streams++
    return stream.once('close', () => connection.streams--)
  }

  /**
   * Resolves with `null` if etcd's port is closed; else with `closed`, which resolves when that connection has ended. An etcd that
   * has started without a quorum accepts a connection, but no handshake.
   */
  async probe(): Promise<{ closed: Promise<unknown> } | null> {
    const socket = this.#connect()
    const closed = new Promise((resolve) => socket.once('close', resolve))
    connect(this.#url, { createConnection: () => socket }).on('error', () => {}) // `closed` reports it
    return once(socket, 'connect').then(
      () => ({ closed }),
      () => null,
    )
  }

  #connectionFor(lane: Lane): Connection {
    for (const connection of this.#connections) {
      const { session, streams } = connection
      if (connection.lane === lane && streams < STREAMS_PER_CONNECTION && !session.closed && !session.destroyed) {
        return connection
      }
    }
    // Its streams report an error. The limit of memory would let a client that reads nothing stop the calls of others.
    const session = connect(this.#url, { createConnection: () => this.#connect(), maxSessionMemory: 1024 })
    const connection = { session, lane, streams: 0 }
    session.on('error', () => {}).once('close', () => this.#connections.delete(connection))
    this.#connections.add(connection)
    return connection
  }

  #connect() {
    const target = { host: this.#url.hostname, port: Number(this.#url.port) }
    return connectTls({ ...target, secureContext: this.#context, ALPNProtocols: ['h2'] }).setNoDelay()
  }
}

function contextOf({ ca, chain, key }: GateSettings): SecureContext {
  return createSecureContext({ ca, cert: chain, key })
}
