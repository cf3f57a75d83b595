// The HTTP pages of a member. They need the client certificate, but neither a login nor a quorum.

import { once } from 'node:events'
import type { IncomingMessage } from 'node:http'
import { get } from 'node:https'
import { parseJsonObject } from '../../base/json-object.ts'
import type { TlsMaterial } from '../../daemon/store/etcd/credentials.ts'
import { hasOtherCa, tlsTrust } from '../../daemon/store/tls-trust.ts'
import { GATE_NAME } from '../../model/state/keeper-messages.ts'
import { hostIn } from '../../model/state/store-members.ts'
import type { MemberHealth } from '../../model/status/store-health.ts'

/** etcd's responses have less than 100. */
const MAX_RESPONSE_CHARACTERS = 4096

export interface MemberVersions {
  /** The version of the running program, such as `3.5.16`. */
  readonly server: string
  /** The minor version of the oldest member, such as `3.4.0`; `null` while a new cluster has not decided it. */
  readonly cluster: string | null
}

/** Resolves with `null` if the member does not respond in time. */
export async function readVersions(url: string, tls: TlsMaterial, limitMs: number): Promise<MemberVersions | null> {
  const page = await readPage(`${url}/version`, tls, limitMs)
  const server = versionIn(page?.etcdserver)
  return server === null ? null : { server, cluster: versionIn(page?.etcdcluster) }
}

/** Takes `limitMs` for a member that is away. */
export async function probeMember(
  url: string,
  tls: TlsMaterial,
  limitMs: number,
): Promise<Pick<MemberHealth, 'state' | 'version' | 'otherStore'> & { readonly lacksGate?: true }> {
  let failure: Pick<MemberHealth, 'state' | 'otherStore'> = { state: 'unreachable' }
  const onFailure: OnFailure = (error, isSilent) => {
    if (isSilent) failure = { state: 'waiting' }
    else if (hasOtherCa(error)) failure = { state: 'unreachable', otherStore: url }
  }
  const page = await readPage(`${url}/version`, tls, limitMs, onFailure)
  const version = versionIn(page?.etcdserver)
  if (version === null) return { ...failure, version }
  const found = { version, ...(page?.server !== GATE_NAME && { lacksGate: true as const }) }
  const isHealthy = async (query = '') => (await readPage(`${url}/health${query}`, tls, limitMs))?.health === 'true'
  if (await isHealthy()) return { ...found, state: 'healthy' }
  if (!(await isHealthy('?exclude=NOSPACE'))) return { ...found, state: 'unhealthy' }
  // An election may have ended between the two requests.
  return { ...found, state: (await isHealthy()) ? 'healthy' : 'full' }
}

function versionIn(value: unknown): string | null {
  return typeof value === 'string' && /^\d+\.\d+\.\d[\w.+-]{0,32}$/.test(value) ? value : null
}

/** `isSilent`: the time has ended on an open connection. */
type OnFailure = (error: unknown, isSilent: boolean) => void

/** Resolves with the fields of a page, and with its header `Server`. */
async function readPage(
  url: string,
  tls: TlsMaterial,
  limitMs: number,
  onFailure?: OnFailure,
): Promise<Record<string, unknown> | null> {
  const { ca, ...identity } = tls
  const trust = { ...tlsTrust(hostIn(url), ca), rejectUnauthorized: true }
  const signal = AbortSignal.timeout(limitMs)
  const request = get(url, { ...identity, ...trust, agent: false, signal })
  request.on('error', () => {}) // destroying the request reports one
  let isConnected = false
  request.once('socket', (socket) => {
    socket.once('connect', () => {
      isConnected = true
    })
  })
  try {
    const [response] = (await once(request, 'response')) as [IncomingMessage]
    let text = ''
    for await (const chunk of response.setEncoding('utf8')) {
      text += chunk
      if (text.length > MAX_RESPONSE_CHARACTERS) return null
    }
    return { ...parseJsonObject(text), server: response.headers.server }
  } catch (error) {
    // A member that is away is a result for the callers, not a failure.
    onFailure?.(error, isConnected && signal.aborted)
    return null
  } finally {
    request.destroy()
  }
}
