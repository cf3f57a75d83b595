// A request over HTTPS to the keeper of the first host, through its gate. A client does not know which endpoint that is, so it
// tries each, and the other members pass.
import { once } from 'node:events'
import type { IncomingMessage } from 'node:http'
import { request as httpsRequest } from 'node:https'
import { text } from 'node:stream/consumers'
import { FlanneletteError } from '../../../base/errors.ts'
import { formatSpan, sanitize } from '../../../base/text.ts'
import type { EtcdOptions } from '../../../config/etcd-options.ts'
import { GATE_NAME, NOT_FIRST_HOST } from '../../../model/state/keeper-messages.ts'
import { hostIn } from '../../../model/state/store-members.ts'
import { CHECK_KEEPER } from '../../../model/status/setup-remedies.ts'
import { tlsTrust } from '../tls-trust.ts'
import { readTlsMaterial } from './credentials.ts'

const TOO_MANY_REQUESTS = 429
const CONNECT_MS = 10_000
const DEFAULT_SILENCE_MS = 30_000

interface Patience {
  /** The longest time in which the first host sends nothing. It sends a sign whenever it has admitted another host. */
  readonly silenceMs?: number
  readonly signal?: AbortSignal | undefined
}

/**
 * Resolves with the body of the response.
 * @throws FlanneletteError `store-refused`; `store-unreadable`, which is retryable; the reason of the signal
 */
export async function askFirstHost(options: EtcdOptions, path: string, body: string, patience: Patience = {}) {
  const failures: string[] = []
  let hasOldMember = false
  for (const endpoint of options.endpoints) {
    const response = await post(endpoint + path, options, body, patience).catch((error: Error) => error)
    patience.signal?.throwIfAborted()
    if (response instanceof Error) failures.push(`${endpoint}: ${sanitize(response.message, 200)}`)
    else if (!response.isOfGate) hasOldMember = true
    else if (response.status === 200) return response.body
    else if (response.status >= 500 || response.status === TOO_MANY_REQUESTS)
      failures.push(`${endpoint}: ${sanitize(response.body, 400)}`)
    else if (response.status !== NOT_FIRST_HOST) {
      const message = `the first host refuses the request: ${sanitize(response.body, 400)}`
      throw new FlanneletteError('store-refused', message, { remedy: CHECK_KEEPER })
    }
  }
  if (hasOldMember && failures.length === 0) {
    const remedy = 'Upgrade flannelette on the first host, then repeat this command.'
    throw new FlanneletteError('store-refused', 'the first host still runs flannelette 0.12.0', { remedy })
  }
  const message = `the first host does not answer (${failures.join('; ') || 'it is not a member of the store'})`
  throw new FlanneletteError('store-unreadable', message, { remedy: CHECK_KEEPER, retryable: true })
}

async function post(url: string, options: EtcdOptions, body: string, patience: Patience) {
  const { silenceMs = DEFAULT_SILENCE_MS, signal } = patience
  const { ca, ...identity } = readTlsMaterial(options)
  const tls = { ...identity, ...tlsTrust(hostIn(url), ca), rejectUnauthorized: true }
  const request = httpsRequest(url, {
    method: 'POST',
    ...tls,
    agent: false,
    timeout: CONNECT_MS,
    ...(signal && { signal }),
  })
  let limitMs = CONNECT_MS
  request.on('error', () => {}) // the waits below report it
  request.on('timeout', () => request.destroy(new Error(`no answer within ${formatSpan(limitMs)}`)))
  request.once('socket', (socket) => {
    socket.once('secureConnect', () => {
      limitMs = silenceMs
      socket.setTimeout(silenceMs)
    })
  })
  try {
    const [response] = (await once(request.end(body), 'response')) as [IncomingMessage]
    return { status: response.statusCode!, isOfGate: response.headers.server === GATE_NAME, body: await text(response) }
  } finally {
    request.destroy()
  }
}
