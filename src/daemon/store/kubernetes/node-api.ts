// The calls of the Kubernetes API that the store makes, as "Kubernetes API Concepts" describes them: get, list in pages,
// watch, patch. Every wait for the server has a deadline.
import type { V1Node } from '@kubernetes/client-node'
import { type Clock, delay } from '../../../base/clock.ts'
import { withDeadline } from '../../../model/lease/lease-store.ts'
import type { ApiConnection, ApiRequest } from './connection.ts'
import {
  AccessError,
  type ApiAction,
  ApiStatusError,
  connectionError,
  hasStatus,
  REACH_SERVER,
  TOO_MANY_REQUESTS,
} from './failure.ts'
import { ListReader } from './list-reader.ts'

/** A Node as JSON; the server always sets these two fields. */
export type NodeObject = V1Node & { readonly metadata: { readonly name: string; readonly resourceVersion: string } }

export interface NodeEvent {
  /** The object of a bookmark has nothing but a resourceVersion. */
  readonly type: 'ADDED' | 'MODIFIED' | 'DELETED' | 'BOOKMARK'
  readonly object: NodeObject
}

/** A page of a listing as `ListReader` leaves it, with a 0 in place of each Node. */
interface Envelope {
  readonly metadata: { readonly resourceVersion: string; readonly continue?: string }
  readonly items: readonly unknown[] | null
}

/** The Nodes of a listing as they arrive. Only the last part has the resourceVersion. */
interface ListingPart {
  readonly nodes: readonly NodeObject[]
  readonly resourceVersion?: string
}

interface Status {
  readonly kind: string
  readonly code: number
  readonly message: string
  readonly details?: { readonly retryAfterSeconds?: number }
}

export interface NodeScope {
  /** Default: all nodes. */
  readonly name?: string | undefined
  readonly signal: AbortSignal
}

/** Longest silence of the server in a call, milliseconds. */
const CALL_SILENCE_MS = 15_000
/** Longest time after which the server ends a watch, seconds. */
export const WATCH_SECONDS = 60
/** A stream that is silent for longer than the server may keep it open is dead, milliseconds. */
export const WATCH_SILENCE_MS = 1000 * WATCH_SECONDS + CALL_SILENCE_MS
/** A Node has up to some ten kilobytes, and the server holds a page in memory. */
const PAGE_NODES = 250
/** Most characters of one object or event; etcd stores at most 1.5 MiB by default. */
const LONGEST_TEXT = 16 * 1024 * 1024
/** A call waits for a busy server for this long in all, and then fails. Milliseconds. */
const CALL_PATIENCE_MS = 3000
/** Bounds of the wait that a server may ask for, milliseconds. */
const SHORTEST_WAIT_MS = 1000
const LONGEST_WAIT_MS = 600_000

export class NodeApi {
  readonly #connection: ApiConnection
  readonly #clock: Clock
  readonly #pending = new Set<AbortController>()
  readonly #closed = new AbortController()
  /** By verb: the boot-clock time before which the server wants no such request, and its response that said so. */
  readonly #holds = new Map<ApiAction['verb'], { readonly untilMs: number; readonly error: ApiStatusError }>()

  constructor(connection: ApiConnection, clock: Clock) {
    this.#connection = connection
    this.#clock = clock
  }

  /** Resolves with `null` if there is no such Node. @throws FlanneletteError of the store, as all calls */
  async get(name: string): Promise<NodeObject | null> {
    try {
      return await this.#call({ verb: 'get', resource: 'nodes' }, { path: nodePath(name) }, isNode)
    } catch (error) {
      if (hasStatus(error, 404)) return null
      throw error
    }
  }

  async nodeOfPod(namespace: string, name: string): Promise<string> {
    const path = `/api/v1/namespaces/${encodeURIComponent(namespace)}/pods/${encodeURIComponent(name)}`
    const isScheduled = (pod: { spec: { nodeName: string } }) => typeof pod.spec.nodeName === 'string'
    return (await this.#call({ verb: 'get', resource: 'pods' }, { path }, isScheduled)).spec.nodeName
  }

  patchStatus(name: string, patch: unknown): Promise<NodeObject> {
    return this.#call({ verb: 'patch', resource: 'nodes/status' }, { path: `${nodePath(name)}/status`, patch }, isNode)
  }

  /**
   * Yields all Nodes at one resourceVersion. That is the most recent one, unless `mayBeOld`: then the server answers from
   * its cache, which spares etcd when many daemons start.
   */
  async *list({ name, signal }: NodeScope, mayBeOld: boolean): AsyncGenerator<ListingPart> {
    const isEnvelope = ({ metadata, items }: Envelope) =>
      typeof metadata.resourceVersion === 'string' && (items === null || items.every((item) => item === 0))
    let position: Readonly<Record<string, string>> = mayBeOld ? { resourceVersion: '0' } : {}
    try {
      for (;;) {
        const path = nodesPath(name, { limit: String(PAGE_NODES), ...position })
        const reader = new ListReader()
        for await (const chunk of this.#patientChunks({ verb: 'list', resource: 'nodes' }, { path }, signal)) {
          yield { nodes: reader.push(chunk).map((item) => decode(item, isNode)) }
          bounded(reader.envelope + reader.unfinished)
        }
        const { resourceVersion, continue: token } = decode(reader.envelope, isEnvelope).metadata
        if (!token) return yield { nodes: [], resourceVersion }
        position = { continue: token }
      }
    } catch (error) {
      throw connectionError(this.#connection.server, error)
    }
  }

  /**
   * Yields no events when the stream is open, then those after `resourceVersion` as they arrive. Ends when the server
   * closes the stream, after `seconds` at the latest, and when the connection breaks.
   * @throws ApiStatusError 410 if the server no longer has these events
   */
  async *watch(
    { name, signal }: NodeScope,
    resourceVersion: string,
    seconds: number,
  ): AsyncGenerator<readonly NodeEvent[]> {
    const action = { verb: 'watch', resource: 'nodes' } as const
    const query = { watch: 'true', resourceVersion, allowWatchBookmarks: 'true', timeoutSeconds: String(seconds) }
    let isOpen = false
    let rest = ''
    try {
      for await (const chunk of this.#chunks(action, { path: nodesPath(name, query) }, signal)) {
        isOpen = true
        const lines = bounded(rest + chunk).split('\n')
        rest = lines.pop()!
        yield lines.filter((line) => line.trim() !== '').map((line) => this.#eventOf(line, action))
      }
    } catch (error) {
      if (isOpen && (error as NodeJS.ErrnoException).code === 'ECONNRESET') return
      throw connectionError(this.#connection.server, error)
    }
  }

  /** Ends all calls, and fails later ones. */
  close(): void {
    this.#closed.abort()
    this.#connection.close?.()
    for (const call of this.#pending) call.abort()
  }

  /** An event of the type ERROR has a Status in place of a Node. */
  #eventOf(line: string, action: ApiAction): NodeEvent {
    type Event = NodeEvent | { readonly type: 'ERROR'; readonly object: Status }
    const isEvent = ({ type, object }: Event) =>
      type === 'ERROR'
        ? object.code > 0
        : type === 'BOOKMARK'
          ? typeof object.metadata.resourceVersion === 'string'
          : isNode(object)
    const event = decode(line, isEvent)
    if (event.type !== 'ERROR') return event
    const { code, message, details } = event.object
    const waitMs = waitOf(code, String(details?.retryAfterSeconds ?? ''), this.#clock.wallMs())
    throw new ApiStatusError(this.#connection.server, action, code, String(message), waitMs)
  }

  async #call<T>(action: ApiAction, request: ApiRequest, isValid: (response: T) => boolean): Promise<T> {
    try {
      let text = ''
      for await (const chunk of this.#patientChunks(action, request)) text = bounded(text + chunk)
      return decode(text, isValid)
    } catch (error) {
      throw connectionError(this.#connection.server, error)
    }
  }

  /** As `#chunks`, but sends no request before the time that a busy server has named, and repeats it after a short wait. */
  async *#patientChunks(action: ApiAction, request: ApiRequest, signal?: AbortSignal): AsyncGenerator<string> {
    const giveUpAtMs = this.#clock.bootMs() + CALL_PATIENCE_MS
    for (;;) {
      const hold = this.#holds.get(action.verb)
      if (hold !== undefined && hold.untilMs > giveUpAtMs) throw hold.error
      const waitMs = (hold?.untilMs ?? 0) - this.#clock.bootMs()
      if (waitMs > 0) await delay(this.#clock, waitMs, this.#closed.signal)
      try {
        return yield* this.#chunks(action, request, signal)
      } catch (error) {
        if (!(error instanceof ApiStatusError) || error.retryAfterMs === null) throw error
        this.#holds.set(action.verb, { untilMs: this.#clock.bootMs() + error.retryAfterMs, error })
      }
    }
  }

  /** Yields an empty text once the server has accepted the request, then the body. @throws ApiStatusError, Error */
  async *#chunks(action: ApiAction, request: ApiRequest, signal?: AbortSignal): AsyncGenerator<string> {
    const { server } = this.#connection
    const call = new AbortController()
    const end = () => call.abort()
    this.#pending.add(call)
    signal?.addEventListener('abort', end)
    if (this.#closed.signal.aborted || signal?.aborted) end()
    try {
      const {
        status,
        retryAfter = '',
        body,
      } = await withDeadline(
        this.#clock,
        this.#connection.send(request, call.signal),
        server,
        CALL_SILENCE_MS,
        REACH_SERVER,
      )
      const isAccepted = status === 200
      const silenceMs = isAccepted && action.verb === 'watch' ? WATCH_SILENCE_MS : CALL_SILENCE_MS
      const chunks = body[Symbol.asyncIterator]()
      let refusal = ''
      for (let chunk: IteratorResult<string> = { value: '' }; !chunk.done; ) {
        if (isAccepted) yield chunk.value
        else refusal = bounded(refusal + chunk.value)
        chunk = await withDeadline(this.#clock, chunks.next(), server, silenceMs)
      }
      if (!isAccepted)
        throw statusError(server, action, status, refusal, waitOf(status, retryAfter, this.#clock.wallMs()))
    } finally {
      end()
      signal?.removeEventListener('abort', end)
      this.#pending.delete(call)
    }
  }
}

function nodePath(name: string): string {
  return `/api/v1/nodes/${encodeURIComponent(name)}`
}

function nodesPath(name: string | undefined, query: Readonly<Record<string, string>>): string {
  const selector = name === undefined ? {} : { fieldSelector: `metadata.name=${name}` }
  return `/api/v1/nodes?${new URLSearchParams({ ...query, ...selector })}`
}

function isNode({ metadata }: NodeObject): boolean {
  return typeof metadata.name === 'string' && typeof metadata.resourceVersion === 'string'
}

function bounded(text: string): string {
  if (text.length > LONGEST_TEXT) throw new Error('its answer has no end')
  return text
}

/** `isValid` may throw for a value of another shape. */
function decode<T>(text: string, isValid: (value: T) => boolean): T {
  try {
    const value = JSON.parse(text) as T
    if (isValid(value)) return value
  } catch {
    // Reported below.
  }
  throw new Error('its answer is not an object of the Kubernetes API')
}

/**
 * Returns the milliseconds that a Retry-After names in seconds or as a date (RFC 9110); `null` if the response asks for no
 * wait. As with client-go, it counts for 429 and for errors of the server.
 */
function waitOf(status: number, retryAfter: string, nowMs: number): number | null {
  const namedMs = /^\d+$/.test(retryAfter) ? 1000 * Number(retryAfter) : Date.parse(retryAfter) - nowMs
  if (status !== TOO_MANY_REQUESTS && (status < 500 || Number.isNaN(namedMs))) return null
  return Math.min(Math.max(namedMs || 0, SHORTEST_WAIT_MS), LONGEST_WAIT_MS)
}

/**
 * The server asks for a wait in plain text. Any other response without a Status comes from a proxy or from another server: its
 * 404 does not mean that a Node is gone.
 */
function statusError(server: string, action: ApiAction, status: number, body: string, waitMs: number | null): Error {
  try {
    const { message } = decode(body, ({ kind }: Status) => kind === 'Status')
    return new ApiStatusError(server, action, status, String(message), waitMs)
  } catch {
    if (waitMs !== null) return new ApiStatusError(server, action, status, body.trim(), waitMs)
    if (status === 400 && /HTTP request .*to (an )?HTTPS/.test(body)) {
      return new AccessError(
        'it expects TLS',
        "Begin the server's URL with https://. As with kubectl, a bare host:port means plain HTTP.",
      )
    }
    return new Error(`HTTP status ${status} without a Status of the Kubernetes API`)
  }
}
