// Opens an HTTP request to a server, directly or through a proxy.
import { once } from 'node:events'
import { type ClientRequest, request as httpRequest, type IncomingMessage } from 'node:http'
import { request as httpsRequest, type RequestOptions } from 'node:https'
import type { Socket } from 'node:net'
import { unescape as percentDecode } from 'node:querystring'
import { sanitize } from '../../../base/text.ts'
import { tlsTrust } from '../tls-trust.ts'
import { AccessError } from './failure.ts'
import { portOfUrl } from './proxy-choice.ts'

/** Silence after which TCP probes the server, milliseconds. Node gives up after ten probes, one second apart. */
const KEEPALIVE_MS = 10_000
const PROXY_REMEDY = 'check HTTPS_PROXY or proxy-url of the kubeconfig, or add the server to NO_PROXY'

type Options = RequestOptions & { readonly signal: AbortSignal }

/** Resolves with the head of the response. @throws AccessError, Error of the network or of TLS */
export async function sendRequest(
  url: URL,
  proxy: URL | null,
  options: Options,
  body?: string,
): Promise<IncomingMessage> {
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
