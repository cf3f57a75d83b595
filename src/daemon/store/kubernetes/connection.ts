// HTTP requests to the API server, directly or through a proxy, with the server and the credentials that kubectl would use.

import { once } from 'node:events'
import { existsSync, statSync } from 'node:fs'
import { type ClientRequest, request as httpRequest, type IncomingMessage } from 'node:http'
import { request as httpsRequest, type RequestOptions } from 'node:https'
import type { Socket } from 'node:net'
import { unescape as percentDecode } from 'node:querystring'
import { pipeline, type Readable } from 'node:stream'
import { createGunzip } from 'node:zlib'
import type { Clock } from '../../../base/clock.ts'
import { usageError } from '../../../base/errors.ts'
import { sanitize, withPort } from '../../../base/text.ts'
import { packageVersion } from '../../../base/version.ts'
import { type KubernetesOptions, withScheme } from '../../../config/kubernetes-options.ts'
import { tlsTrust } from '../tls-trust.ts'
import { Credentials } from './credentials.ts'
import { AccessError } from './failure.ts'
import { emptyContext, type KubeContext, readKubeconfig } from './kubeconfig.ts'
import { portOfUrl, proxyOf } from './proxy-choice.ts'

export interface ApiRequest {
  /** From `/api` on, with the query. */
  readonly path: string
  /** A strategic merge patch, which makes the request a PATCH; default: a GET. */
  readonly patch?: unknown
}

export interface ApiResponse {
  readonly status: number
  /** The header Retry-After. */
  readonly retryAfter?: string | undefined
  readonly body: AsyncIterable<string>
}

export interface ApiConnection {
  /** URL of the server. */
  readonly server: string
  /**
   * Resolves with the head of the response; `signal` ends request and body.
   * @throws AccessError, Error of the network or of TLS
   */
  send(request: ApiRequest, signal: AbortSignal): Promise<ApiResponse>
  /** Ends the processes that the connection has started. */
  close?(): void
}

const UNAUTHORIZED = 401

/** Silence after which TCP probes the server, milliseconds. Node gives up after ten probes, one second apart. */
const KEEPALIVE_MS = 10_000
const PROXY_REMEDY =
  'Check HTTPS_PROXY, or proxy-url in the kubeconfig. To bypass the proxy, add the server to NO_PROXY.'

type Options = RequestOptions & { readonly signal: AbortSignal }

/** Each request has a new TCP connection, so that none waits behind a dead one. */
export class HttpConnection implements ApiConnection {
  readonly server: string
  readonly #options: KubernetesOptions
  readonly #clock: Clock
  readonly #proxy: URL | null
  #context: KubeContext
  /** `null` after the server has rejected them: the next request reads the kubeconfig again. */
  #credentials: Credentials | null

  /** @throws FlanneletteError `usage` without a server */
  constructor(options: KubernetesOptions, clock: Clock) {
    this.#options = options
    this.#clock = clock
    this.#context = loadAccess(options)
    this.#credentials = new Credentials(this.#context, clock)
    this.#proxy = proxyOf(this.#context.cluster, process.env)
    this.server = this.#context.cluster.server
  }

  async send({ path, patch }: ApiRequest, signal: AbortSignal): Promise<ApiResponse> {
    signal.throwIfAborted()
    const url = new URL(this.server + path)
    this.#credentials ??= this.#reload()
    const credentials = this.#credentials
    // As with client-go, no credentials are sent without TLS.
    const { authorization = null, tls = {} } = url.protocol === 'https:' ? await credentials.get() : {}
    const headers = {
      ...this.#commonHeaders(),
      ...(authorization === null ? {} : { authorization }),
      ...(patch === undefined ? {} : { 'content-type': 'application/strategic-merge-patch+json' }),
    }
    const options = { ...tls, method: patch === undefined ? 'GET' : 'PATCH', headers, signal }
    const response = await sendRequest(url, this.#proxy, options, JSON.stringify(patch))
    if (response.statusCode === UNAUTHORIZED && credentials === this.#credentials) {
      credentials.close()
      this.#credentials = null
    }
    const body = decompressed(response).setEncoding('utf8')
    return { status: response.statusCode ?? 0, retryAfter: response.headers['retry-after'], body }
  }

  close(): void {
    this.#credentials?.close()
  }

  #commonHeaders(): Record<string, string | string[]> {
    const { cluster, user } = this.#context
    // Node sends a header as Latin-1, and the server reads UTF-8.
    const asBytes = (text: string) => Buffer.from(text).toString('latin1')
    return {
      accept: 'application/json',
      'user-agent': `flannelette/${packageVersion()}`,
      ...(cluster.disablesCompression ? {} : { 'accept-encoding': 'gzip' }),
      ...Object.fromEntries(Object.entries(user.impersonation).map(([name, values]) => [name, values.map(asBytes)])),
    }
  }

  /**
   * The previous settings stay if the kubeconfig is a pipe, which can be read once, if it is being replaced, or if it names
   * another server, whose credentials must not reach this one.
   */
  #reload(): Credentials {
    const { kubeconfigFile } = this.#options
    try {
      const context = kubeconfigFile === null || statSync(kubeconfigFile).isFile() ? loadAccess(this.#options) : null
      if (context?.cluster.server === this.server) this.#context = context
    } catch {
      // The server rejects the request again, and that error is reported.
    }
    return new Credentials(this.#context, this.#clock)
  }
}

function decompressed(response: IncomingMessage): Readable {
  return response.headers['content-encoding'] === 'gzip' ? pipeline(response, createGunzip(), () => {}) : response
}

const SERVICE_ACCOUNT = '/var/run/secrets/kubernetes.io/serviceaccount'

/**
 * Chooses server and credentials: those of the kubeconfig, else the pod's service account. `--kube-api-url` replaces the server.
 * The server of the result is a URL without a final slash.
 * @throws FlanneletteError `usage`
 */
function loadAccess({ kubeconfigFile, apiUrl, serviceAccount }: KubernetesOptions): KubeContext {
  const found = kubeconfigFile === null ? null : readKubeconfig(kubeconfigFile)
  const { cluster, user } = found === null || typeof found === 'string' ? podContext(serviceAccount) : found
  const server = withScheme(apiUrl ?? cluster.server).replace(/\/+$/, '')
  if (/^https?:\/\//.test(server) && URL.canParse(server)) return { cluster: { ...cluster, server }, user }
  if (found === null) {
    const remedy = 'Set --kubeconfig-file, or run the daemon in a pod with a service account.'
    throw usageError('found no Kubernetes API server', remedy)
  }
  if (typeof found === 'string') {
    const remedy = 'Use a kubeconfig that sets current-context, or set --kube-api-url.'
    throw usageError(`--kubeconfig-file ${kubeconfigFile} ${found}, and so has no server`, remedy)
  }
  const remedy =
    "Set the server of the context's cluster to a URL such as https://192.0.2.10:6443, or set --kube-api-url."
  throw usageError(`the current context of ${kubeconfigFile} has no server with a valid URL`, remedy)
}

/** Outside a pod nothing is set. As with client-go, the CAs of the system stand in for a missing ca.crt. */
function podContext(account: KubernetesOptions['serviceAccount']): KubeContext {
  const { cluster, user } = emptyContext()
  const { KUBERNETES_SERVICE_HOST: host, KUBERNETES_SERVICE_PORT: port } = process.env
  const tokenFile = account?.tokenFile ?? `${SERVICE_ACCOUNT}/token`
  const path = account?.caFile ?? `${SERVICE_ACCOUNT}/ca.crt`
  if (!existsSync(tokenFile)) return { cluster, user }
  // These ports are those of `kubectl proxy` and of a server without TLS.
  const scheme = ['80', '8080', '8001'].includes(port ?? '') ? 'http' : 'https'
  const server = host ? `${scheme}://${withPort(host, port || null)}` : ''
  return { cluster: { ...cluster, server, ca: existsSync(path) ? { path } : null }, user: { ...user, tokenFile } }
}

/** Resolves with the head of the response. @throws AccessError, Error of the network or of TLS */
async function sendRequest(url: URL, proxy: URL | null, options: Options, body?: string): Promise<IncomingMessage> {
  const request = await openRequest(url, proxy, options)
  const [response] = await once(request.end(body), 'response')
  return response
}

async function openRequest(url: URL, proxy: URL | null, options: Options): Promise<ClientRequest> {
  if (proxy === null) return open(url, options)
  if (proxy.protocol.startsWith('socks')) {
    const { throughSocks } = await import('./client-library.ts')
    return open(url, await throughSocks(proxy, url.origin, options))
  }
  if (url.protocol === 'http:') {
    return openAtProxy(proxy, { ...options, path: url.href, headers: { ...options.headers, host: url.host } })
  }
  const tunnel = { socket: await openTunnel(url, proxy, options) }
  return open(url, { ...options, ...tunnel })
}

function open(url: URL, options: RequestOptions): ClientRequest {
  const request = (url.protocol === 'https:' ? httpsRequest : httpRequest)(url, { agent: false, ...options })
  request.setSocketKeepAlive(true, KEEPALIVE_MS)
  return request.on('error', () => {}) // after the head, the body reports the error
}

/** The certificate of a proxy may be of the cluster's CA, as with kubectl, or of one of the system. */
function openAtProxy(proxy: URL, { method, path, headers, signal, ca }: Options): ClientRequest {
  const login = Buffer.from(percentDecode(`${proxy.username}:${proxy.password}`)).toString('base64')
  const authorization = proxy.username === '' ? {} : { 'proxy-authorization': `Basic ${login}` }
  const trust = proxy.protocol === 'https:' ? tlsTrust(proxy.hostname, null) : null
  const tls = trust === null ? {} : { ...trust, ca: [trust.ca, ca ?? []].flat() }
  return open(new URL(proxy.origin), { method, path, signal, headers: { ...headers, ...authorization }, ...tls })
}

/** RFC 9110, section 9.3.6. The proxy gets no credentials of the cluster. */
async function openTunnel(url: URL, proxy: URL, { signal, ca }: Options): Promise<Socket> {
  const target = `${url.hostname}:${portOfUrl(url)}`
  const request = openAtProxy(proxy, { method: 'CONNECT', path: target, headers: { host: target }, signal, ca })
  try {
    const [{ statusCode }, socket] = (await once(request.end(), 'connect')) as [IncomingMessage, Socket]
    signal.addEventListener('abort', () => socket.destroy())
    if (statusCode === 200) return socket.on('error', () => {}) // the TLS socket on top of it reports the error
    socket.destroy()
    throw new AccessError(`the proxy ${proxy.host} answers with HTTP status ${statusCode}`, PROXY_REMEDY)
  } catch (error) {
    if (error instanceof AccessError) throw error
    throw new AccessError(`the proxy ${proxy.host} fails: ${sanitize((error as Error).message, 200)}`, PROXY_REMEDY)
  }
}
