// An API server in memory, for Nodes and Pods, after "Kubernetes API Concepts": resourceVersion, pages, watch with bookmarks
// and 410 as an event, merge patches, the status subresource, conflicts, RBAC. test/compliance/kubernetes-api.ts holds it
// to what a real server does.
import { PassThrough } from 'node:stream'
import type { Clock } from '../../../src/base/clock.ts'
import type { ApiResponse } from '../../../src/daemon/store/kubernetes/connection.ts'

// biome-ignore lint/suspicious/noExplicitAny: objects of the API are JSON of any shape.
export type ApiObject = Record<string, any>

export interface AccessRule {
  readonly resources: readonly string[]
  readonly verbs: readonly string[]
}

export interface ModelRequest {
  readonly method: string
  readonly path: string
  readonly token: string
  readonly contentType?: string | undefined
  readonly body?: ApiObject | undefined
}

export const ADMIN_TOKEN = 'admin-token'
export const DAEMON_TOKEN = 'daemon-token'
const PATH = /^\/api\/v1\/(?:namespaces\/[^/]+\/)?(nodes|pods)(?:\/([^/]+)(\/status)?)?$/
/** A bookmark precedes the end of a watch by this time, milliseconds. */
const LAST_BOOKMARK_MS = 2000

class Refusal extends Error {
  readonly code: number

  constructor(code: number, message: string) {
    super(message)
    this.code = code
  }

  get status() {
    return { kind: 'Status', status: 'Failure', message: this.message, code: this.code }
  }
}

export class ApiModel {
  /** What DAEMON_TOKEN may do. */
  rules: readonly AccessRule[] = []
  readonly #clock: Clock
  readonly #nodes = new Map<string, ApiObject>()
  readonly #pods = new Map<string, ApiObject>()
  #version = 1
  /** The events after `#oldest`. */
  #history: ApiObject[] = []
  #oldest = 0
  readonly #watches = new Map<PassThrough, string | null>()
  /** The rest of each paged listing, by its token. */
  readonly #listings = new Map<string, { readonly items: ApiObject[]; readonly resourceVersion: string }>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  get openWatches(): number {
    return this.#watches.size
  }

  /** A server that starts has no events of the time before. */
  forgetEvents(): void {
    this.#history = []
    this.#oldest = this.#version
  }

  /** The objects of a watch come as a stream, which its reader destroys; any other answer as one JSON value. */
  answer(request: ModelRequest): { readonly status: number; readonly content: ApiObject | PassThrough } {
    try {
      return { status: request.method === 'POST' ? 201 : 200, content: this.#serve(request) }
    } catch (error) {
      if (!(error instanceof Refusal)) throw error
      return { status: error.code, content: error.status }
    }
  }

  /** As `answer`, with the body as text. */
  respond(request: ModelRequest): ApiResponse & { readonly body: PassThrough } {
    const { status, content } = this.answer(request)
    const body = content instanceof PassThrough ? content : new PassThrough().end(JSON.stringify(content))
    return { status, body: body.setEncoding('utf8') }
  }

  #serve({ method, path, token, contentType = '', body = {} }: ModelRequest): ApiObject | PassThrough {
    const { pathname, searchParams: query } = new URL(path, 'https://server')
    const [, kind, name, subresource = ''] = PATH.exec(pathname) ?? []
    const reading = name === undefined ? (query.get('watch') === 'true' ? 'watch' : 'list') : 'get'
    const verb = { POST: 'create', PATCH: 'patch', DELETE: 'delete' }[method] ?? reading
    this.#authorize(token, verb, `${kind}${subresource}`)
    const objects = kind === 'pods' ? this.#pods : this.#nodes
    const selected = query.get('fieldSelector')?.replace('metadata.name=', '') ?? null
    if (verb === 'list') return this.#list(query, selected)
    if (verb === 'watch') return this.#watch(query, selected)
    if (verb === 'create')
      return this.#store(objects, 'ADDED', merge(body, { metadata: { uid: `uid-${this.#version}` } }, false))
    if (name === undefined) {
      for (const one of objects.values()) this.#store(objects, 'DELETED', one)
      return {}
    }
    const present = objects.get(decodeURIComponent(name))
    if (present === undefined) throw new Refusal(404, `${kind} "${name}" not found`)
    if (verb === 'get') return present
    if (verb === 'delete') return this.#store(objects, 'DELETED', present)
    if ((body.metadata?.resourceVersion ?? present.metadata.resourceVersion) !== present.metadata.resourceVersion) {
      throw new Refusal(409, `Operation cannot be fulfilled on ${kind} "${name}": the object has been modified`)
    }
    const { [subresource === '' ? 'status' : 'spec']: _ignored, ...patch } = body
    const patched = merge(present, patch, contentType.includes('strategic'))
    return JSON.stringify(patched) === JSON.stringify(present) ? present : this.#store(objects, 'MODIFIED', patched)
  }

  #authorize(token: string, verb: string, resource: string): void {
    if (token === ADMIN_TOKEN) return
    if (token !== DAEMON_TOKEN) throw new Refusal(401, 'Unauthorized')
    if (this.rules.some(({ resources, verbs }) => resources.includes(resource) && verbs.includes(verb))) return
    throw new Refusal(403, `forbidden: User "daemon" cannot ${verb} resource "${resource}" in API group ""`)
  }

  #store(objects: Map<string, ApiObject>, type: string, content: ApiObject): ApiObject {
    this.#version += 1
    const object = merge(content, { metadata: { resourceVersion: String(this.#version) } }, false)
    if (type === 'DELETED') objects.delete(object.metadata.name)
    else objects.set(object.metadata.name, object)
    if (objects !== this.#nodes) return object
    this.#history.push({ type, object })
    for (const [stream, selected] of this.#watches) send(stream, selected, { type, object })
    return object
  }

  #list(query: URLSearchParams, selected: string | null): ApiObject {
    const all = () => [...this.#nodes.values()].filter(({ metadata }) => (selected ?? metadata.name) === metadata.name)
    const { items, resourceVersion } = this.#listings.get(query.get('continue') ?? '') ?? {
      items: all(),
      resourceVersion: String(this.#version),
    }
    // The server's cache answers in one piece.
    const limit = query.get('resourceVersion') === '0' ? items.length : Number(query.get('limit') ?? items.length)
    const token = items.length > limit ? `page-${this.#listings.size}` : undefined
    if (token !== undefined) this.#listings.set(token, { items: items.slice(limit), resourceVersion })
    return { kind: 'NodeList', metadata: { resourceVersion, continue: token }, items: items.slice(0, limit) }
  }

  #watch(query: URLSearchParams, selected: string | null): PassThrough {
    const stream = new PassThrough()
    const from = Number(query.get('resourceVersion'))
    if (from < this.#oldest) {
      send(stream, null, { type: 'ERROR', object: new Refusal(410, `too old resource version: ${from}`).status })
      return stream.end()
    }
    for (const event of this.#history)
      if (Number(event.object.metadata.resourceVersion) > from) send(stream, selected, event)
    const lifetimeMs = 1000 * Number(query.get('timeoutSeconds') ?? 1800)
    const bookmark = this.#clock.after(lifetimeMs - LAST_BOOKMARK_MS, () => {
      const object = { kind: 'Node', metadata: { resourceVersion: String(this.#version) } }
      if (query.get('allowWatchBookmarks') === 'true') send(stream, null, { type: 'BOOKMARK', object })
    })
    const end = this.#clock.after(lifetimeMs, () => {
      this.#watches.delete(stream)
      stream.end()
    })
    this.#watches.set(stream, selected)
    return stream.on('close', () => {
      this.#watches.delete(stream)
      bookmark.cancel()
      end.cancel()
    })
  }
}

function send(stream: PassThrough, selected: string | null, event: ApiObject): void {
  if (selected === null || selected === event.object.metadata.name) stream.write(`${JSON.stringify(event)}\n`)
}

/** RFC 7386. A strategic merge patch merges conditions by their type. */
function merge(target: ApiObject, patch: ApiObject, isStrategic: boolean): ApiObject {
  const merged = { ...target }
  for (const [key, value] of Object.entries(patch)) {
    if (value === null) delete merged[key]
    else if (key === 'conditions' && isStrategic) {
      merged[key] = [...new Map([...(target[key] ?? []), ...value].map((one) => [one.type, one])).values()]
    } else
      merged[key] =
        typeof value === 'object' && !Array.isArray(value) ? merge(target[key] ?? {}, value, isStrategic) : value
  }
  return merged
}
