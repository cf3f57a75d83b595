// HTTP requests to the API server. The client library supplies server, TLS settings, proxy and credentials, from a
// kubeconfig or from the pod's service account (docs/decisions/0060-kubernetes-store.md).
import { once } from 'node:events'
import { existsSync, readFileSync } from 'node:fs'
import { request as httpRequest, type IncomingMessage } from 'node:http'
import { request as httpsRequest, type RequestOptions } from 'node:https'
import { dirname, resolve } from 'node:path'
import { KubeConfig } from '@kubernetes/client-node/dist/config.js'
import { parse } from 'yaml'
import { usageError } from '../../base/errors.ts'
import { sanitize } from '../../base/text.ts'
import { packageVersion } from '../../base/version.ts'
import type { KubernetesOptions } from '../../config/kubernetes-options.ts'

export interface ApiRequest {
  /** From `/api` on, with the query. */
  readonly path: string
  /** A strategic merge patch, which makes the request a PATCH; default: a GET. */
  readonly patch?: unknown
}

export interface ApiResponse {
  readonly status: number
  readonly body: AsyncIterable<string>
}

export interface ApiConnection {
  /** URL of the server. */
  readonly server: string
  /** Resolves with the head of the response; `signal` ends request and body. @throws Error of the network or of TLS */
  send(request: ApiRequest, signal: AbortSignal): Promise<ApiResponse>
}

const TOKEN_FILE = '/var/run/secrets/kubernetes.io/serviceaccount/token'
/** Silence after which TCP probes the server, milliseconds. Node gives up after ten probes, one second apart. */
const KEEPALIVE_MS = 10_000
const UNAUTHORIZED = 401

/** Each request has a new TCP connection, so that none waits behind a dead one. */
export class HttpConnection implements ApiConnection {
  readonly server: string
  readonly #options: KubernetesOptions
  /** `null` after the server has rejected its credentials: the next request reads them again. */
  #config: KubeConfig | null

  /** @throws FlanneletteError `usage` without a server */
  constructor(options: KubernetesOptions) {
    this.#options = options
    this.#config = loadConfig(options)
    this.server = this.#config.getCurrentCluster()!.server.replace(/\/+$/, '')
  }

  async send({ path, patch }: ApiRequest, signal: AbortSignal): Promise<ApiResponse> {
    const headers = {
      accept: 'application/json',
      'user-agent': `flannelette/${packageVersion()}`,
      ...(patch === undefined ? {} : { 'content-type': 'application/strategic-merge-patch+json' }),
    }
    const options: RequestOptions = { method: patch === undefined ? 'GET' : 'PATCH', headers, signal }
    this.#config ??= loadConfig(this.#options)
    await this.#config.applyToHTTPSOptions(options)
    // A token file may end with a line feed, which a header cannot hold.
    const { Authorization: token } = headers as { Authorization?: string }
    if (token !== undefined) Object.assign(headers, { Authorization: token.trim() })
    const request = (this.server.startsWith('https:') ? httpsRequest : httpRequest)(this.server + path, options)
    request.setSocketKeepAlive(true, KEEPALIVE_MS)
    request.on('error', () => {}) // after the head, the body reports the error
    request.end(patch === undefined ? undefined : JSON.stringify(patch))
    const [response] = (await once(request, 'response')) as [IncomingMessage]
    if (response.statusCode === UNAUTHORIZED) this.#config = null
    return { status: response.statusCode ?? 0, body: response.setEncoding('utf8') }
  }
}

/** @throws FlanneletteError `usage` */
function loadConfig({ kubeconfigFile, apiUrl }: KubernetesOptions): KubeConfig {
  const config = new KubeConfig()
  if (kubeconfigFile !== null) loadFile(config, kubeconfigFile)
  else if (existsSync(TOKEN_FILE) && (apiUrl ?? process.env.KUBERNETES_SERVICE_HOST)) config.loadFromCluster()
  else if (apiUrl === null) {
    const remedy = 'give --kubeconfig-file, or run the daemon in a pod with a service account'
    throw usageError('found no API server of Kubernetes', remedy)
  }
  const cluster = config.getCurrentCluster()
  const server = apiUrl ?? cluster?.server ?? ''
  if (!/^https?:\/\//.test(server)) {
    throw usageError(
      `the current context of ${kubeconfigFile} has no server`,
      'set current-context, or give --kube-api-url',
    )
  }
  // As with client-go, no credentials are sent without TLS. The library needs `skipTLSVerify` for plain HTTP.
  const isPlain = server.startsWith('http:')
  const user = (isPlain ? null : config.getCurrentUser()) ?? { name: 'anonymous' }
  config.loadFromClusterAndUser(
    { name: 'cluster', ...cluster, server, skipTLSVerify: isPlain || cluster?.skipTLSVerify === true },
    user,
  )
  return config
}

function loadFile(config: KubeConfig, path: string): void {
  try {
    config.loadFromFile(path)
    completeUser(config, path)
  } catch (error) {
    // The later lines of a YAML error quote the file, which holds secrets.
    const why = sanitize((error as Error).message.split('\n')[0]!, 200)
    throw usageError(`--kubeconfig-file ${path} cannot be read: ${why}`, 'give a file that kubectl accepts')
  }
}

/** Adds what kubectl reads and the library does not: `tokenFile`, and a command relative to the kubeconfig. */
function completeUser(config: KubeConfig, path: string): void {
  const user = config.getCurrentUser()
  if (user === null) return
  const { users } = parse(readFileSync(path, 'utf8')) as { users: { name: string; user?: { tokenFile?: string } }[] }
  const tokenFile = users.find(({ name }) => name === user.name)?.user?.tokenFile
  // The library reads the file of this provider again every minute.
  if (tokenFile)
    Object.assign(user, {
      authProvider: { name: 'tokenFile', config: { tokenFile: resolve(dirname(path), tokenFile) } },
    })
  if (user.exec?.command?.includes('/')) user.exec.command = resolve(dirname(path), user.exec.command)
}
