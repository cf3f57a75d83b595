// One connection to one endpoint of etcd: its TLS, its login and the options of its calls.
//
// etcd3's own TLS and login are not used. Its TLS trusts only roots and sends an address as server name. Its login uses a
// second connection, which all clients of the process share, which follows `http_proxy`, and whose death nothing notices.
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { type ConnectionOptions, connect, createSecureContext } from 'node:tls'
import { CallCredentials, Channel, ChannelCredentials, type ClientOptions, type experimental } from '@grpc/grpc-js'
import { Etcd3, type IOptions } from 'etcd3'
import type { EtcdOptions } from '../../../config/etcd-options.ts'
import { tlsTrust } from '../tls-trust.ts'
import { readTlsMaterial, type TlsFiles, targetOf } from './credentials.ts'

/** Milliseconds that one attempt at one endpoint may take. */
const ATTEMPT_MS = 4000
/** Milliseconds between two pings. etcd closes a connection that pings more often than every 5 s. */
const PING_INTERVAL_MS = 6000
/** Milliseconds without a response to a ping after which the connection is dead. */
const PING_TIMEOUT_MS = 3000

/** etcd's responses to a token that has expired, or that is older than a change of users or roles. */
const STALE_TOKEN = /invalid auth token|revision of auth store is old/
/** Replaces those responses, at the first of which etcd3 would repeat the call without end. */
const TOKEN_REFUSED = 'etcd does not accept the token of the login'

/** For one call. Each host that joins changes users and roles several times. */
const MAX_LOGINS = 10

/** A retry policy of etcd3 that runs a call once. */
const ONCE = { execute: <T>(call: (context: object) => T) => Promise.resolve().then(() => call({})) }

type Interceptor = NonNullable<Extract<IOptions['defaultCallOptions'], { deadline?: unknown }>['interceptors']>[number]

export class EtcdClient {
  readonly endpoint: string
  readonly #etcd: Etcd3
  readonly #user: { readonly name: string; readonly password: string } | null
  /** Shared by concurrent calls; `null` before the first. */
  #login: Promise<void> | null = null
  #token: string | null = null

  /** @throws FlanneletteError `usage` when a TLS file cannot be read */
  constructor(endpoint: string, options: EtcdOptions) {
    const { username, password } = options
    const policy = ONCE as unknown as NonNullable<NonNullable<IOptions['faultHandling']>['global']>
    const { url, files } = targetOf(endpoint, options)
    this.endpoint = endpoint
    this.#user = username === null ? null : { name: username, password: password ?? '' }
    this.#etcd = new Etcd3({
      hosts: url.replace(/^https?:\/\//, ''),
      faultHandling: { host: () => policy, global: policy },
      // A stream has no deadline: WatchSession checks that it is not silent.
      defaultCallOptions: ({ isStream, method }) => ({
        interceptors: [withMetadata(method === 'authenticate' ? null : this.#token)],
        ...(isStream ? {} : { deadline: Date.now() + ATTEMPT_MS }),
      }),
      grpcOptions: channelOptions(url, files) as NonNullable<IOptions['grpcOptions']>,
    })
  }

  /** Makes a call as the user, with another login if the token has become stale. @throws Error of etcd3 */
  async call<T>(perform: (etcd: Etcd3) => Promise<T>): Promise<T> {
    this.#login ??= this.#logIn()
    for (let logins = 1; ; logins++) {
      const login: Promise<void> = this.#login
      await login
      try {
        return await perform(this.#etcd)
      } catch (error) {
        if (logins === MAX_LOGINS || !String(error).includes(TOKEN_REFUSED)) throw error
        if (this.#login === login) this.#login = this.#logIn()
      }
    }
  }

  close(): void {
    this.#etcd.close()
  }

  async #logIn(): Promise<void> {
    if (this.#user !== null) this.#token = (await this.#etcd.auth.authenticate(this.#user)).token
  }
}

/** Adds the token to a call, and marks it so that a member that has lost its cluster refuses it instead of delaying it. */
function withMetadata(token: string | null): Interceptor {
  return (options, nextCall) => {
    const call = nextCall(options)
    const start = call.start.bind(call)
    call.start = (metadata, listener) => {
      const marked = metadata.clone()
      marked.set('hasleader', 'true')
      if (token !== null) marked.set('token', token)
      start(marked, {
        onReceiveMetadata: (received) => listener?.onReceiveMetadata?.(received),
        onReceiveMessage: (message) => listener?.onReceiveMessage?.(message),
        onReceiveStatus: (status) => {
          listener?.onReceiveStatus?.(STALE_TOKEN.test(status.details) ? { ...status, details: TOKEN_REFUSED } : status)
        },
      })
    }
    return call as ReturnType<Interceptor>
  }
}

function channelOptions(endpoint: string, files: TlsFiles): ClientOptions {
  const credentials = endpoint.startsWith('https:')
    ? new TlsCredentials(new URL(endpoint).hostname, files)
    : ChannelCredentials.createInsecure()
  return {
    channelFactoryOverride: (address, _, others) => new Channel(address, credentials, others),
    'grpc.max_receive_message_length': -1,
    'grpc.keepalive_time_ms': PING_INTERVAL_MS,
    'grpc.keepalive_timeout_ms': PING_TIMEOUT_MS,
    // Unique: gRPC shares a connection between clients with equal options, even a broken one.
    'grpc.primary_user_agent': `flannelette/${randomUUID()}`,
    'grpc.enable_retries': 0,
    'grpc.enable_http_proxy': 0,
    // A record in the DNS could otherwise select a load balancer whose .proto files the bundle lacks.
    'grpc.service_config_disable_resolution': 1,
  }
}

/** The credentials of grpc-js always send a server name, also for an address, which Node 26 refuses. */
class TlsCredentials extends ChannelCredentials {
  readonly #options: ConnectionOptions

  constructor(host: string, files: TlsFiles) {
    super()
    const { ca, ...client } = readTlsMaterial(files)
    const trust = tlsTrust(host, ca)
    this.#options = { ...trust, secureContext: createSecureContext({ ...trust, ...client }), ALPNProtocols: ['h2'] }
  }

  _isSecure(): boolean {
    return true
  }

  _equals(other: ChannelCredentials): boolean {
    return other === this
  }

  _createSecureConnector(): experimental.SecureConnector {
    return {
      connect: async (plain) => {
        const socket = connect({ ...this.#options, socket: plain })
        socket.on('error', () => {}) // after the handshake, the HTTP/2 session reports the error
        await once(socket, 'secureConnect')
        return { socket, secure: true }
      },
      waitForReady: async () => {},
      getCallCredentials: () => CallCredentials.createEmpty(),
      destroy() {},
    }
  }
}
