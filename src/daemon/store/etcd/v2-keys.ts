// Reads etcd's v2 key space, in which flannel up to 0.17 keeps config and leases. It is separate from the keys of v3, and
// is served as JSON over HTTP on the same endpoints. Nothing here writes.
import { once } from 'node:events'
import { get as httpGet, type IncomingMessage } from 'node:http'
import { get as httpsGet } from 'node:https'
import { posix } from 'node:path'
import { FlanneletteError } from '../../../base/errors.ts'
import { isJsonObject, parseJsonObject } from '../../../base/json-object.ts'
import { sanitize } from '../../../base/text.ts'
import { readBody } from '../../../base/text-input.ts'
import type { EtcdOptions } from '../../../config/etcd-options.ts'
import { tlsTrust } from '../tls-trust.ts'
import { readTlsMaterial } from './credentials.ts'
import { type EtcdFailure, failureOf, storeError } from './failure.ts'

/** Milliseconds that one request at one endpoint may take. */
const ATTEMPT_MS = 4000
/** The `errorCode` of a key that does not exist. */
const KEY_NOT_FOUND = 100

export interface V2Key {
  /** The last part of the key. */
  readonly name: string
  readonly value: string
  /** Seconds until the server deletes the key; `null` if it never does. */
  readonly ttlSeconds: number | null
}

/**
 * Returns the key `name` under the prefix, or the keys in it if it is a directory. The endpoints are tried in turn.
 * @throws FlanneletteError `store-unreadable`, `store-refused`, `input-too-large`; `usage` for a TLS file
 */
export async function readV2Keys(options: EtcdOptions, name: string, signal?: AbortSignal): Promise<V2Key[]> {
  const key = posix.join('/', options.prefix, name)
  const path = `/v2/keys${key.split('/').map(encodeURIComponent).join('/')}?quorum=true`
  const failures: EtcdFailure[] = []
  for (const endpoint of options.endpoints) {
    const outcome = await readAt(endpoint, path, options, signal)
    if (Array.isArray(outcome)) return outcome
    failures.push(outcome)
    if (!outcome.tryNext) break
  }
  throw storeError(failures, undefined)
}

async function readAt(
  endpoint: string,
  path: string,
  options: EtcdOptions,
  signal: AbortSignal | undefined,
): Promise<V2Key[] | EtcdFailure> {
  const limit = AbortSignal.timeout(ATTEMPT_MS)
  try {
    const { status, body } = await get(new URL(path, endpoint), options, AbortSignal.any([limit, signal ?? limit]))
    const answer = parseJsonObject(body)
    if (status === 200 && isJsonObject(answer?.node)) return keysIn(answer.node)
    if (answer?.errorCode === KEY_NOT_FOUND) return []
    return refusal(endpoint, status, typeof answer?.message === 'string' ? answer.message : null, options)
  } catch (error) {
    if (error instanceof FlanneletteError) throw error
    const { code = '', message } = error as NodeJS.ErrnoException
    // Some errors of sockets name their cause only in the code.
    const cause = code === 'ECONNRESET' || message === '' ? code : message
    return failureOf(limit.aborted ? 'no answer in time' : cause, endpoint, options)
  }
}

async function get(url: URL, options: EtcdOptions, signal: AbortSignal): Promise<{ status: number; body: string }> {
  const { username, password } = options
  // A separate agent leaves no connection open, and follows no proxy variable.
  const common = { agent: false, signal, ...(username === null ? {} : { auth: `${username}:${password ?? ''}` }) }
  const request =
    url.protocol === 'https:' ? httpsGet(url, { ...common, ...tlsOf(url, options) }) : httpGet(url, common)
  request.on('error', () => {}) // once there is a response, it reports the error
  try {
    const [response] = (await once(request, 'response')) as [IncomingMessage]
    const body = await readBody(response, `the answer of ${url.origin}`, 'etcdV2Response')
    return { status: response.statusCode ?? 0, body }
  } finally {
    request.destroy()
  }
}

function tlsOf({ hostname }: URL, options: EtcdOptions) {
  const { ca, ...client } = readTlsMaterial(options)
  return { ...tlsTrust(hostname, ca), ...client }
}

/** Directories inside a directory have no value, and are left out. */
function keysIn(node: Readonly<Record<string, unknown>>): V2Key[] {
  const nodes: unknown[] = Array.isArray(node.nodes) ? node.nodes : [node]
  return nodes.filter(isJsonObject).flatMap(({ key, value, ttl, expiration }) => {
    if (typeof key !== 'string' || typeof value !== 'string') return []
    // The server omits a `ttl` of 0.
    const ttlSeconds = typeof ttl === 'number' ? ttl : expiration === undefined ? null : 0
    return [{ name: posix.basename(key), value, ttlSeconds }]
  })
}

/** `message`: that of the response; `null` if the response is not JSON. */
function refusal(endpoint: string, status: number, message: string | null, { username }: EtcdOptions): EtcdFailure {
  if (status === 401 || status === 403) {
    const why = `the API v2 denies access ${username === null ? 'without a user' : `to user "${username}"`}`
    const remedy =
      'Set --etcd-username and --etcd-password to a user that may read the prefix. The v2 API has its own users.'
    return { kind: 'refused', tryNext: false, endpoint, why, remedy }
  }
  if (status === 404 && message === null) {
    const remedy = 'Start etcd 3.4 or 3.5 with --enable-v2. Later versions do not have the v2 API.'
    return { kind: 'refused', tryNext: true, endpoint, why: 'it does not serve the API v2', remedy }
  }
  const why = `the API v2 answers with status ${status}${message === null ? '' : `, ${sanitize(message)}`}`
  return { kind: 'unreachable', tryNext: true, endpoint, why, remedy: "Check --etcd-endpoints and etcd's log." }
}
