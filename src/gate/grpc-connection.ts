// The calls of one connection to etcd's API. Those of root and of members pass as they are; rights.ts checks all others.
//
// A member connects with the certificate of its host. It is recognised by its password, which etcd checks.

import { once } from 'node:events'
import {
  type ClientHttp2Stream,
  type IncomingHttpHeaders,
  performServerHandshake,
  type ServerHttp2Stream,
} from 'node:http2'
import type { TLSSocket } from 'node:tls'
import type { ReadableRange } from '../model/state/keeper-messages.ts'
import { Call } from './call.ts'
import type { Client } from './client.ts'
import { announcedBytes, decode, Refusal, readMessages, withoutPrefix } from './grpc.ts'
import type { KeeperLink } from './keeper-link.ts'
import type { MemberEtcd } from './member-etcd.ts'
import { AUTHENTICATE, type CheckedCall, checkCall, failedLogin, isMemberUser, WATCH } from './rights.ts'
import type { LeaseWatches, SharedWatch } from './shared-watch.ts'

/** The parts of the gate that its connections use. */
export interface GateParts {
  readonly keeper: KeeperLink
  readonly etcd: MemberEtcd
  readonly watches: LeaseWatches
  readonly readable: readonly ReadableRange[]
}

/** etcd may have done the work of a call that is cancelled. */
const CANCELLED_CALL_BYTES = 256 * 1024

const SESSION_LIMITS = {
  settings: { maxConcurrentStreams: 32, maxHeaderListSize: 8192 },
  // In MiB.
  maxSessionMemory: 4,
}

export class GrpcConnection {
  readonly #client: Client
  readonly #parts: GateParts
  /** What etcd has answered to the login of a member on this connection. */
  #memberToken: string | null = null

  constructor(socket: TLSSocket, client: Client, parts: GateParts) {
    this.#client = client
    this.#parts = parts
    const session = performServerHandshake(socket, SESSION_LIMITS)
    // An error ends only this connection.
    session.on('error', () => {})
    session.on('stream', (stream, headers) => void this.#serve(stream as ServerHttp2Stream, headers))
  }

  async #serve(stream: ServerHttp2Stream, headers: IncomingHttpHeaders): Promise<void> {
    const call = new Call(stream, headers, this.#parts.etcd, this.#client)
    const isTrusted = this.#client.kind === 'root' || call.token === this.#memberToken
    try {
      if (isTrusted) return void stream.pipe(call.forward())
      await this.#client.serve(() => this.#pass(call), call.gone)
    } catch (error) {
      call.refuse(refusalFor(error))
    }
  }

  /** Resolves when the stream has closed. Until then it holds memory, so it counts as an open call even if it was refused. */
  async #pass(call: Call): Promise<void> {
    this.#client.countToken(call.token)
    const passed = call.path === WATCH ? this.#passWatches(call) : this.#passCall(call)
    await passed.catch((error: unknown) => call.refuse(refusalFor(error)))
    await this.#client.awaitEnd(call.closed)
    // A status would wait behind a response that is not read.
    call.stream.destroy()
  }

  async #passCall(call: Call): Promise<void> {
    const checked = await this.#check(call.path, await this.#client.awaitMessage(readFirstMessage(call)))
    if (checked.storedBytes > 0) this.#client.countWrite(checked.storedBytes)
    await this.#client.sendInTurn(() => this.#send(call, checked), checked.account, call.gone)
  }

  /** Resolves when the response begins, or the call has ended. */
  async #send(call: Call, { message, account, user }: CheckedCall): Promise<void> {
    const upstream = call.forward()
    let hasResponse = false
    const begun = new Promise<void>((resolve) => {
      upstream.once('response', () => {
        hasResponse = true
      })
      upstream.prependOnceListener('data', (beginning: Buffer) => {
        this.#client.countTraffic(announcedBytes(beginning), account)
        resolve()
        if (user !== undefined && beginning[0] === 0) this.#noteLogin(user, beginning)
      })
    })
    upstream.end(message)
    await Promise.race([begun, call.closed])
    if (!hasResponse) this.#client.countTraffic(CANCELLED_CALL_BYTES, account)
  }

  #noteLogin(user: string, response: Buffer): void {
    const { token = '' } = decode<{ token?: string }>('AuthenticateResponse', withoutPrefix(response))
    this.#client.noteToken(token)
    if (isMemberUser(user)) this.#memberToken = token || null
  }

  async #passWatches(call: Call): Promise<void> {
    const client = this.#client
    const end = (refusal: Refusal): void => call.refuse(refusal)
    let upstream: ClientHttp2Stream | undefined
    let shared: SharedWatch | null = null
    let watches = 0
    client.watchEnds.add(end)
    try {
      for await (const received of readMessages(call.stream)) {
        await client.awaitTurn(call.gone)
        const { message, account, watch: request = {} } = await this.#check(WATCH, received)
        if (request.create_request !== undefined) {
          // The responses of a stream are not told apart.
          if (account === 'network') call.account = account
          await client.payDebt(call.account, call.gone)
          client.addWatch()
          watches++
        }
        if (shared !== null) {
          if (request.progress_request === undefined) throw new Refusal('invalid', 'this stream has only one watch')
          shared.reportProgress(call)
          continue
        }
        if (upstream === undefined && call.isOfDaemon) shared = await this.#parts.watches.join(call, request)
        if (shared !== null) continue
        const send = (): void => {
          upstream ??= call.forward()
          upstream.write(message)
        }
        if (account === 'network' && Number(request.create_request?.start_revision) > 0) {
          // An unread response would hide the size of the next one.
          await call.awaitReader()
          await client.replayInTurn(send, call.gone)
        } else send()
        if (upstream?.writableNeedDrain) await Promise.race([once(upstream, 'drain'), call.closed])
      }
      upstream?.end()
      await call.closed
    } finally {
      client.watchEnds.delete(end)
      client.removeWatches(watches)
    }
  }

  /** The roster may lag behind the store, so a call is refused only by the present one. */
  async #check(path: string, message: Buffer): Promise<CheckedCall> {
    this.#client.countTraffic(message.length)
    try {
      return this.#checkByRoster(path, message)
    } catch {
      await this.#parts.keeper.refresh()
      return this.#checkByRoster(path, message)
    }
  }

  #checkByRoster(path: string, message: Buffer): CheckedCall {
    const { keeper, readable } = this.#parts
    if (keeper.hosts === null) throw new Refusal('unavailable', 'the keeper of this member cannot read the store')
    if (this.#client.kind === 'token') return checkTokenCall(path, message, readable)
    const host = keeper.hosts.get(this.#client.serial)
    if (host === undefined) throw failedLogin()
    return checkCall(path, message, { readable, host })
  }
}

function refusalFor(error: unknown): Refusal {
  return error instanceof Refusal ? error : new Refusal('unavailable', 'the call has broken off')
}

async function readFirstMessage({ stream }: Call): Promise<Buffer> {
  for await (const message of readMessages(stream)) return message
  throw new Refusal('invalid', 'the call has no message')
}

/** `join` of 0.12.0 begins by reading the record of its token, and prints the text of an error that it does not know. */
function checkTokenCall(path: string, bytes: Buffer, readable: readonly ReadableRange[]): CheckedCall {
  if (path !== AUTHENTICATE && bytes.includes('/flannelette/tokens/')) {
    throw new Refusal('invalid', 'this network needs flannelette 0.13.0 or later to join, so upgrade this host')
  }
  return checkCall(path, bytes, { readable, host: null })
}
