// The HTTP pages of a member. They need the client certificate, but neither a login nor a quorum.
import { once } from 'node:events'
import type { IncomingMessage } from 'node:http'
import { get } from 'node:https'
import { parseJsonObject } from '../../base/json-object.ts'
import type { TlsMaterial } from '../../daemon/store/etcd/credentials.ts'
import { tlsTrust } from '../../daemon/store/tls-trust.ts'
import { hostIn } from '../../model/state/store-members.ts'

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

function versionIn(value: unknown): string | null {
  return typeof value === 'string' && /^\d+\.\d+\.\d[\w.+-]{0,32}$/.test(value) ? value : null
}

async function readPage(url: string, tls: TlsMaterial, limitMs: number): Promise<Record<string, unknown> | null> {
  const { ca, ...identity } = tls
  const trust = { ...tlsTrust(hostIn(url), ca), rejectUnauthorized: true }
  const request = get(url, { ...identity, ...trust, agent: false, signal: AbortSignal.timeout(limitMs) })
  request.on('error', () => {}) // destroying the request reports one
  try {
    const [response] = (await once(request, 'response')) as [IncomingMessage]
    let text = ''
    for await (const chunk of response.setEncoding('utf8')) {
      text += chunk
      if (text.length > MAX_RESPONSE_CHARACTERS) return null
    }
    return parseJsonObject(text)
  } catch {
    // A member that is away is a result for the callers, not a failure.
    return null
  } finally {
    request.destroy()
  }
}
