// The calls of the Kubernetes API that the store makes, as "Kubernetes API Concepts" describes them: get, list in pages,
// watch, patch. Every wait for the server has a deadline.
import type { V1Node } from '@kubernetes/client-node'
import type { Clock } from '../../base/clock.ts'
import { withDeadline } from '../../lease/lease-store.ts'
import type { ApiConnection, ApiRequest } from './connection.ts'
import { type ApiAction, ApiStatusError, connectionError, hasStatus } from './failure.ts'

/** A Node as JSON; the server always sets these two fields. */
export type NodeObject = V1Node & { readonly metadata: { readonly name: string; readonly resourceVersion: string } }

export interface NodeEvent {
  /** The object of a bookmark has nothing but a resourceVersion. */
  readonly type: 'ADDED' | 'MODIFIED' | 'DELETED' | 'BOOKMARK'
  readonly object: NodeObject
}

interface NodePage {
  readonly metadata: { readonly resourceVersion: string; readonly continue?: string }
  readonly items: readonly NodeObject[]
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
/** A Node has up to some ten kilobytes, and a page is parsed as a whole. */
const PAGE_NODES = 250
/** Most characters of a page or of an event. */
const LONGEST_TEXT = 64 * 1024 * 1024

export class NodeApi {
  readonly #connection: ApiConnection
  readonly #clock: Clock
  readonly #pending = new Set<AbortController>()
  #isClosed = false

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

  /** Yields the pages of the most recent state, all at one resourceVersion. */
  async *list({ name, signal }: NodeScope): AsyncGenerator<NodePage> {
    const isPage = (page: NodePage) => typeof page.metadata.resourceVersion === 'string' && page.items.every(isNode)
    let token: string | undefined
    do {
      const path = nodesPath(name, { limit: String(PAGE_NODES), ...(token ? { continue: token } : {}) })
      const page: NodePage = await this.#call({ verb: 'list', resource: 'nodes' }, { path }, isPage, signal)
      yield page
      token = page.metadata.continue
    } while (token)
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
    this.#isClosed = true
    for (const call of this.#pending) call.abort()
  }

  /** An event of the type ERROR has a Status in place of a Node. */
  #eventOf(line: string, action: ApiAction): NodeEvent {
    type Event =
      | NodeEvent
      | { readonly type: 'ERROR'; readonly object: { readonly code: number; readonly message: string } }
    const isEvent = ({ type, object }: Event) =>
      type === 'ERROR'
        ? object.code > 0
        : type === 'BOOKMARK'
          ? typeof object.metadata.resourceVersion === 'string'
          : isNode(object)
    const event = decode(line, isEvent)
    if (event.type !== 'ERROR') return event
    throw new ApiStatusError(this.#connection.server, action, event.object.code, String(event.object.message))
  }

  async #call<T>(
    action: ApiAction,
    request: ApiRequest,
    isValid: (answer: T) => boolean,
    signal?: AbortSignal,
  ): Promise<T> {
    try {
      let text = ''
      for await (const chunk of this.#chunks(action, request, signal)) text = bounded(text + chunk)
      return decode(text, isValid)
    } catch (error) {
      throw connectionError(this.#connection.server, error)
    }
  }

  /** Yields an empty text once the server has accepted the request, then the body. @throws ApiStatusError, Error */
  async *#chunks(action: ApiAction, request: ApiRequest, signal?: AbortSignal): AsyncGenerator<string> {
    const { server } = this.#connection
    const call = new AbortController()
    const end = () => call.abort()
    this.#pending.add(call)
    signal?.addEventListener('abort', end)
    if (this.#isClosed || signal?.aborted) end()
    try {
      const { status, body } = await withDeadline(
        this.#clock,
        this.#connection.send(request, call.signal),
        server,
        CALL_SILENCE_MS,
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
      if (!isAccepted) throw statusError(server, action, status, refusal)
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

/** An answer without a Status comes from a proxy or from another server: its 404 does not mean that a Node is gone. */
function statusError(server: string, action: ApiAction, status: number, body: string): Error {
  try {
    const { message } = decode(body, ({ kind }: { kind: string; message: string }) => kind === 'Status')
    return new ApiStatusError(server, action, status, String(message))
  } catch {
    return new Error(`HTTP status ${status} without a Status of the Kubernetes API`)
  }
}
