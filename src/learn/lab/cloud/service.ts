// What the stand-ins of both clouds share: a call and its response, their view of the lab, credentials, and the faults that
// refuse a call.
//
// They share no code with the daemon's clients. The lab does not use moto, which needs Python and lacks quotas, throttling,
// blackhole routes and metadata for each instance.
import { randomBytes } from 'node:crypto'
import type { IncomingHttpHeaders } from 'node:http'
import type { Fault } from '../lab-state.ts'
import { MAX_VPC_ROUTES, type Vpc } from './vpc.ts'

export interface ServiceCall {
  readonly method: string
  readonly url: URL
  readonly headers: IncomingHttpHeaders
  readonly body: string
}

export interface ServiceResponse {
  readonly status: number
  readonly headers: Readonly<Record<string, string>>
  readonly body: string
}

/** The lab behind a stand-in. Other processes change network and faults at any time. */
export interface StandInLab {
  vpc(): Vpc
  /** Rejects with what `edit` throws, and then changes nothing. */
  change(edit: (vpc: Vpc) => Vpc): Promise<void>
  faults(): readonly Fault[]
  log(event: 'call-done' | 'call-refused', message: string): void
}

export class ServiceRefusal extends Error {
  readonly status: number
  readonly code: string

  constructor(status: number, code: string, message: string) {
    super(message)
    this.status = status
    this.code = code
  }
}

export function plainResponse(status: number, body: string, headers: ServiceResponse['headers'] = {}): ServiceResponse {
  return { status, body, headers: { 'content-type': 'text/plain', ...headers } }
}

export function hasFault(lab: StandInLab, kind: Fault['kind']): boolean {
  return lab.faults().some((fault) => fault.kind === kind)
}

export function isThrottled(lab: StandInLab): boolean {
  return lab.faults().some((fault) => fault.kind === 'throttle' && Math.random() * 100 < fault.percent)
}

export function isDenied(lab: StandInLab, permission: string): boolean {
  return lab.faults().some((fault) => fault.kind === 'denied' && fault.permissions.includes(permission))
}

/** Returns the quota if a table has no room for another route, else `null`. */
export function reachedQuota(lab: StandInLab, vpc: Vpc, table: string): number | null {
  const { length } = vpc.routes.filter((route) => route.table === table)
  return length >= MAX_VPC_ROUTES || hasFault(lab, 'quota') ? length : null
}

/**
 * Returns a page of a listing, and the token of the next one. Both APIs may return fewer items than the caller allows, so
 * every listing has a break in the middle: a client that ignores the token then fails in a small lab too.
 */
export function pageOfListing<T>(all: readonly T[], keyOf: (item: T) => string, token: string | null, most: number) {
  const after = token === null ? '' : Buffer.from(token, 'base64url').toString().slice(1)
  const rest = all.filter((item) => keyOf(item) > after).sort((a, b) => (keyOf(a) < keyOf(b) ? -1 : 1))
  const items = rest.slice(0, token === null ? Math.min(most, Math.floor(rest.length / 2)) : most)
  const last = items.at(-1)
  // The mark keeps the token after an empty page from being empty.
  const next = Buffer.from(`>${last === undefined ? '' : keyOf(last)}`).toString('base64url')
  return { items, nextToken: items.length < rest.length ? next : undefined }
}

/** Temporary credentials of an instance. They are valid in this stand-in only, and say so. */
interface InstanceCredentials {
  readonly host: string
  readonly keyId: string
  readonly secret: string
  readonly token: string
  expiresAtMs: number
}

const LIFETIME_MS = 3_600_000
/** Both metadata services offer new credentials some minutes before the old ones expire. */
const RENEWAL_MS = 600_000

export class CredentialIssuer {
  readonly #lab: StandInLab
  #issued: InstanceCredentials[] = []

  constructor(lab: StandInLab) {
    this.#lab = lab
  }

  of(host: string): InstanceCredentials {
    const isStuck = hasFault(this.#lab, 'credentials-expired')
    const last = this.#issued.findLast((credentials) => credentials.host === host)
    if (last === undefined || (!isStuck && last.expiresAtMs - Date.now() < RENEWAL_MS)) this.#issue(host)
    return this.find((credentials) => credentials.host === host)!
  }

  /** Returns the newest that match, also expired ones. Credentials that a fault has expired stay so after it. */
  find(matches: (credentials: InstanceCredentials) => boolean): InstanceCredentials | undefined {
    if (hasFault(this.#lab, 'credentials-expired')) {
      for (const credentials of this.#issued)
        credentials.expiresAtMs = Math.min(credentials.expiresAtMs, Date.now() - 1)
    }
    return this.#issued.findLast(matches)
  }

  #issue(host: string): void {
    const random = (bytes: number) => randomBytes(bytes).toString('hex')
    const keys = {
      keyId: `ASIAMADEUP${random(5).toUpperCase()}`,
      secret: `made-up-secret-${random(12)}`,
      token: `made-up-token-${random(24)}`,
    }
    const kept = this.#issued.filter(({ expiresAtMs }) => expiresAtMs > Date.now() - LIFETIME_MS)
    this.#issued = [...kept, { host, ...keys, expiresAtMs: Date.now() + LIFETIME_MS }]
  }
}
