// A client of etcd's API that sends any bytes, and repeats nothing. Call inside a test.
import { type ClientHttp2Session, type ClientHttp2Stream, connect, type OutgoingHttpHeaders } from 'node:http2'
import { onTestFinished } from 'vitest'
import type { NodeAccess } from '../../../src/setup/etcd/client.ts'
import { readStoreRecord } from '../../../src/setup/etcd/layout.ts'
import { rootIdentity } from '../../../src/setup/logins/authorities.ts'
import { readCa } from '../../../src/setup/logins/root-login.ts'
import { bytesOf, type Fields, fieldsOf, type Method, method, withPrefix } from './etcd-api.ts'

export const CODES = { ok: 0, invalid: 3, denied: 7, exhausted: 8, unavailable: 14 }

interface Status {
  /** `null` if the call has ended without a status. */
  readonly code: number | null
  readonly message: string
}

export class RawCall {
  readonly stream: ClientHttp2Stream
  readonly responses: Fields[] = []
  readonly ended: Promise<Status>
  /** `null` until the call has ended. */
  status: Status | null = null
  readonly #method: Method

  constructor(stream: ClientHttp2Stream, called: Method) {
    this.stream = stream
    this.#method = called
    let rest = Buffer.alloc(0)
    stream.on('data', (chunk: Buffer) => {
      rest = Buffer.concat([rest, chunk])
      while (rest.length >= 5 && rest.length >= 5 + rest.readUInt32BE(1)) {
        const end = 5 + rest.readUInt32BE(1)
        this.responses.push(fieldsOf(called.response, rest.subarray(5, end)))
        rest = rest.subarray(end)
      }
    })
    let last: Fields = {}
    const note = (headers: Fields): void => {
      last = headers
    }
    stream.on('response', note).on('trailers', note)
    this.ended = new Promise((resolve) => {
      const end = (error?: Error): void => {
        const { 'grpc-status': code, 'grpc-message': message = error?.message ?? '' } = last
        this.status ??= { code: code === undefined ? null : Number(code), message: decodeURI(message) }
        resolve(this.status)
        // The gate closes a connection after 1,000 resets.
        if (!stream.writableFinished) stream.destroy()
      }
      stream.on('end', end).on('error', end).on('close', end)
    })
  }

  send(fields: Fields): this {
    this.stream.write(withPrefix(bytesOf(this.#method.request, fields)))
    return this
  }

  /** The keys of the events of a watch. */
  get changedKeys(): string[] {
    return this.responses.flatMap(({ events = [] }) => events.map(({ kv }: Fields) => String(kv.key)))
  }
}

export class RawClient {
  readonly session: ClientHttp2Session
  readonly closed: Promise<unknown>
  /** Each call has them. */
  headers: OutgoingHttpHeaders = {}

  constructor(access: Pick<NodeAccess, 'endpoints' | 'caPem'> & Partial<NodeAccess>) {
    const tls = { ca: access.caPem, cert: access.certPem, key: access.keyPem }
    this.session = connect(access.endpoints[0]!, { ...tls, maxSessionMemory: 256 })
    this.session.on('error', () => {}) // `closed` and the calls report it
    this.closed = new Promise((resolve) => this.session.once('close', resolve))
    onTestFinished(() => this.session.destroy())
  }

  static async logIn(access: NodeAccess): Promise<RawClient> {
    const client = new RawClient(access)
    const { token } = await client.ask('Authenticate', { name: access.username, password: access.password })
    client.headers = { token }
    return client
  }

  open(called: Method, signal?: AbortSignal): RawCall {
    const request = { ':method': 'POST', ':path': called.path, 'content-type': 'application/grpc', te: 'trailers' }
    return new RawCall(this.session.request({ ...request, ...this.headers }, signal && { signal }), called)
  }

  async call(called: Method, fields: Fields): Promise<Status & { responses: Fields[] }> {
    const call = this.open(called).send(fields)
    call.stream.end()
    return { ...(await call.ended), responses: call.responses }
  }

  /** Resolves with the response. @throws Error for any status but OK */
  async ask(name: string, fields: Fields = {}): Promise<Fields> {
    const { code, message, responses } = await this.call(method(name), fields)
    if (code !== CODES.ok) throw new Error(`${name} has ended with ${code}: ${message}`)
    return responses[0]!
  }

  watch(key: string, more: Fields = {}): RawCall {
    return this.open(method('Watch')).send({ create_request: { key: Buffer.from(key), ...more } })
  }
}

/** Returns the login of root at the gate. */
export function rootAccess(directory: string): NodeAccess {
  const record = readStoreRecord(directory)
  const login = { username: 'root', password: record.rootPassword }
  return {
    endpoints: [`https://127.0.0.1:${record.port}`],
    caPem: readCa(directory),
    ...rootIdentity(record),
    ...login,
  }
}
