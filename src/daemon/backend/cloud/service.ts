// An HTTP service of a cloud: its API or its metadata. Node's `fetch` is not used: it loads a second HTTP client with a
// parser in WebAssembly, which costs more memory than all the rest of a cloud backend.
//
// The vendors' SDKs need more memory than the whole daemon, so flannelette has a small client of its own for each cloud, built
// on Node's `https`.

import { once } from 'node:events'
import type { IncomingMessage } from 'node:http'
import { FlanneletteError, usageError } from '../../../base/errors.ts'
import { InputTooLargeError, refusePastLimit } from '../../../base/input-limits.ts'
import { memoizeLast } from '../../../base/memoize.ts'
import type { Remedy } from '../../../base/remedy.ts'
import { MASK } from '../../../base/secrets.ts'
import { sanitize } from '../../../base/text.ts'
import { readBody } from '../../../base/text-input.ts'
import { condition } from '../../../model/status/conditions.ts'
import { type CloudClientOptions, CloudError, type CloudRequest, type CloudResponse } from './cloud-client.ts'

/** Both clouds serve the metadata of an instance at this link-local address. */
export const METADATA_ADDRESS = '169.254.169.254'

const KINDS = {
  api: {
    timeoutMs: 20_000,
    remedy: 'Check DNS, the route to the API and the firewall. The daemon does not use a proxy.',
  },
  metadata: {
    timeoutMs: 3000,
    remedy: 'Check that this host is an instance of that cloud, with its metadata service enabled.',
  },
  container: {
    timeoutMs: 3000,
    remedy: 'Check that the EKS Pod Identity agent or the ECS agent is running on this host.',
  },
} as const

/** Pages of one listing; a server that always names a next page must not keep the daemon busy. */
const MAX_PAGES = 200

/** The pages of a listing are kept together, so they share the limit of one response. */
export interface Listing {
  receivedBytes: number
}

export class CloudService {
  readonly url: URL
  /** For operators. */
  readonly name: string
  readonly #kind: keyof typeof KINDS
  readonly #options: CloudClientOptions

  constructor(title: string, kind: keyof typeof KINDS, url: URL, options: CloudClientOptions) {
    this.url = url
    this.name = `${title} at ${url.origin}`
    this.#kind = kind
    this.#options = options
  }

  /** Resolves with a response of any status. @throws CloudError `cloud-unreachable` */
  async exchange(request: CloudRequest, listing: Listing = { receivedBytes: 0 }): Promise<CloudResponse> {
    const { clock, signal, send = sendByHttp } = this.#options
    const { timeoutMs } = KINDS[this.#kind]
    const call = new AbortController()
    const abort = () => call.abort()
    const timer = clock.after(timeoutMs, abort)
    signal.addEventListener('abort', abort)
    try {
      signal.throwIfAborted()
      const response = await send(request, call.signal)
      listing.receivedBytes += Buffer.byteLength(response.body)
      refusePastLimit('its answer', 'cloudResponse', listing.receivedBytes)
      return response
    } catch (error) {
      if (error instanceof InputTooLargeError) throw this.failure(error.message, error.remedy)
      throw this.failure(call.signal.aborted ? `no answer within ${timeoutMs / 1000} s` : causeOf(error))
    } finally {
      timer.cancel()
      signal.removeEventListener('abort', abort)
    }
  }

  /** Resolves with a value of a metadata service; with `null` if the path does not exist. @throws CloudError */
  async readValue(method: 'GET' | 'PUT', path: string, headers: CloudRequest['headers']): Promise<string | null> {
    const { status, body } = await this.exchange({ method, url: new URL(path, this.url), headers })
    if (status === 200) return body.trim()
    if (status === 404) return null
    throw this.unexpected(status)
  }

  /**
   * Returns the items of all pages.
   * @param read gets the token of a page, `null` for the first one, and passes `listing` to `exchange`
   */
  async allPages<Item>(
    read: (token: string | null, listing: Listing) => Promise<readonly [readonly Item[], next: string]>,
  ) {
    const pages: (readonly Item[])[] = []
    const listing: Listing = { receivedBytes: 0 }
    let token: string | null = null
    while (token !== '') {
      if (pages.length === MAX_PAGES) throw this.failure(`a listing has more than ${MAX_PAGES} pages`)
      const page: readonly [readonly Item[], string] = await read(token, listing)
      pages.push(page[0])
      token = page[1]
    }
    return pages.flat()
  }

  /** The error for a missing or unusable response. */
  failure(cause: string, remedy: Remedy = KINDS[this.#kind].remedy): CloudError {
    return new CloudError(condition('cloud-unreachable', this.name, { cause, remedy }))
  }

  /** The error for a response in which the service reports a fault of its own: the path to it works. */
  fault(cause: string): CloudError {
    return this.failure(cause, "The daemon tries again by itself. If this continues, check the cloud's status page.")
  }

  /** The error for an HTTP status that comes without an explanation. */
  unexpected(status: number): CloudError {
    if (status === 429) return this.throttled()
    return status >= 500 ? this.fault(`HTTP status ${status}`) : this.failure(`HTTP status ${status}`)
  }

  throttled(): CloudError {
    return new CloudError(condition('cloud-throttled', this.name, {}))
  }
}

function causeOf(error: unknown): string {
  const { code, message } = error as NodeJS.ErrnoException
  return sanitize(error instanceof FlanneletteError || typeof code !== 'string' ? message : code, 200)
}

async function plainClient() {
  return { request: (await import('node:http')).request, agent: false }
}

/** All connections share one context of TLS: each further one would hold memory until the next garbage collection. */
const secureClient = memoizeLast(async () => {
  const { Agent, request } = await import('node:https')
  const { createSecureContext } = await import('node:tls')
  return { request, agent: new Agent({ secureContext: createSecureContext() }) }
})

/** Follows no redirect, so that credentials reach only the endpoint. */
async function sendByHttp({ method, url, headers, body }: CloudRequest, signal: AbortSignal): Promise<CloudResponse> {
  const client = await (url.protocol === 'https:' ? secureClient() : plainClient())
  const request = client.request(url, { method, headers, signal, agent: client.agent })
  request.on('error', () => {}) // after the head, the body reports the error
  const [response] = (await once(request.end(body), 'response')) as [IncomingMessage]
  return { status: response.statusCode ?? 0, body: await readBody(response, 'its answer', 'cloudResponse') }
}

/** Returns the value of a variable; an empty one counts as unset. */
export function variableOf(environment: NodeJS.ProcessEnv, name: string): string | null {
  return environment[name]?.trim() || null
}

/**
 * Returns the URL in a variable, with a final slash; `null` if it is not set.
 * @param scheme put before a value that is only a host and a port
 * @throws FlanneletteError `usage`, which does not repeat the value: it may contain a password
 */
export function endpointIn(environment: NodeJS.ProcessEnv, name: string, scheme = ''): URL | null {
  const value = variableOf(environment, name)
  if (value === null) return null
  const text = `${scheme}${value}`.replace(/\/?$/, '/')
  if (/^https?:\/\/[^/?#@]*[^/?#@:]\/[^?#]*$/.test(text) && URL.canParse(text)) return new URL(text)
  const form = scheme === '' ? 'http://HOST[:PORT] or https://HOST[:PORT]' : 'HOST[:PORT]'
  throw usageError(`the variable ${name} is not a valid endpoint`, `Use the form ${form}, or unset the variable.`)
}

/** Returns a cloud's explanation of an error as a clause, without the credentials of the call, which it may quote. */
export function quoteCloud(text: string, secrets: readonly string[]): string {
  const forms = secrets.filter((secret) => secret !== '').flatMap((secret) => [secret, encodeURIComponent(secret)])
  const masked = forms.reduce((rest, secret) => rest.replaceAll(secret, MASK), text)
  return sanitize(masked, 300).replace(/[\s.:]+$/, '')
}
