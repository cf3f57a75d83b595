// Classifies an error of etcd, gRPC or TLS for operators: which endpoint failed, why, and the remedy.

import { FlanneletteError } from '../../../base/errors.ts'
import { type Remedy, step } from '../../../base/remedy.ts'
import { type EtcdOptions, etcdctlCommand, keyUnder } from '../../../config/etcd-options.ts'
import {
  joinNewStore,
  RUNS_ANOTHER_STORE,
  STORE_REMEDIES,
  type StoreFault,
} from '../../../model/status/setup-remedies.ts'
import { hasOtherCa } from '../tls-trust.ts'
import { readTlsMaterial } from './credentials.ts'

/** `unreachable`: another endpoint, or this endpoint later, may answer. `refused`: the operator has to change a setting. */
export interface EtcdFailure {
  readonly kind: 'unreachable' | 'refused' | 'auth-disabled' | 'compacted'
  /** True if another endpoint of the list may succeed. */
  readonly tryNext: boolean
  readonly endpoint: string
  readonly why: string
  /** Present if the other end has closed the connection. */
  readonly wasClosed?: true
  readonly remedy: Remedy
}

/** The format of grpc-js: `14 UNAVAILABLE: what happened`. */
const STATUS = /^(?:\w*Error: ?)?(\d+) ([A-Z_]+): (.*)$/s

const CERTIFICATE = /certificate|self-signed|altnames|Hostname\/IP|\bCERT_|\bssl3?_|tlsv1|SSL routines|EPROTO/i

/** Returns the kind of failure of an etcd3 error. `hasAnswered`: the endpoint has answered an earlier call. */
export function failureOf(error: unknown, endpoint: string, options: EtcdOptions, hasAnswered = false): EtcdFailure {
  const text = error instanceof Error ? error.message : String(error)
  const [, , status = '', details = text] = STATUS.exec(text) ?? []
  const base = {
    endpoint,
    why: details,
    remedy: 'Check that etcd is running at that address, and that --etcd-endpoints is correct.',
  }
  if (/required revision has been compacted/.test(text)) return { ...base, kind: 'compacted', tryNext: false }
  if (/authentication is not enabled/.test(text)) return { ...base, kind: 'auth-disabled', tryNext: false }
  const withRemedyFor = (fault: StoreFault, failure: EtcdFailure): EtcdFailure =>
    options.setupRole === undefined ? failure : { ...failure, remedy: STORE_REMEDIES[options.setupRole][fault] }
  const login = loginFailure(text, base, options)
  if (login !== null) return withRemedyFor('login', login)
  const tls = tlsFailure(text, base)
  if (tls !== null && options.setupRole === 'joined' && hasOtherCa(text)) {
    return { ...tls, why: `it ${RUNS_ANOTHER_STORE}`, remedy: joinNewStore(endpoint) }
  }
  if (tls !== null) return withRemedyFor('certificate', tls)
  const { fault = 'unreachable', ...connection } = connectionFailure(status, text, base, options, hasAnswered)
  return withRemedyFor(fault, { ...base, ...connection })
}

type Base = Pick<EtcdFailure, 'endpoint' | 'why' | 'remedy'>

function loginFailure(text: string, base: Base, { username, prefix }: EtcdOptions): EtcdFailure | null {
  const refused = { endpoint: base.endpoint, kind: 'refused', tryNext: false } as const
  if (/authentication failed|UNAUTHENTICATED/.test(text)) {
    const why = `authentication failed for user "${username ?? ''}"`
    // Each member checks a password against its own database, which may be damaged.
    return { ...refused, tryNext: true, why, remedy: 'Check --etcd-username and --etcd-password.' }
  }
  if (/user name is empty/.test(text)) {
    return { ...refused, why: 'it requires a user name', remedy: 'Set --etcd-username and --etcd-password.' }
  }
  if (!isPermissionDenied(text)) return null
  const who = username === null ? 'without a user' : `for user "${username}"`
  return {
    ...refused,
    why: `permission denied ${who}`,
    remedy: `In etcd, grant read on ${keyUnder(prefix, 'config')}, and read and write on ${keyUnder(prefix, 'subnets/')}.`,
  }
}

function tlsFailure(text: string, base: Base): EtcdFailure | null {
  if (!CERTIFICATE.test(text)) return null
  const why = `no TLS connection: ${lastReason(base.why)}`
  const remedy = /bad certificate|certificate required|unknown ca/i.test(text)
    ? 'Set --etcd-certfile and --etcd-keyfile to a client certificate that etcd trusts, and its key.'
    : "Set --etcd-cafile to the CA that signed etcd's certificate. The endpoint must use a name that is in the certificate."
  return { kind: 'refused', tryNext: true, endpoint: base.endpoint, why, remedy }
}

function connectionFailure(
  status: string,
  text: string,
  base: Base,
  options: EtcdOptions,
  hasAnswered: boolean,
): Omit<EtcdFailure, 'endpoint'> & { readonly fault?: StoreFault } {
  const unreachable = { kind: 'unreachable', tryNext: true, remedy: base.remedy } as const
  if (/ECONNREFUSED/.test(text)) return { ...unreachable, why: 'connection refused' }
  if (/ENOTFOUND|EAI_AGAIN|Name resolution failed/.test(text)) {
    return {
      ...unreachable,
      why: 'its name cannot be resolved',
      remedy: 'Check the hostname in --etcd-endpoints, and that DNS works.',
    }
  }
  if (/EHOSTUNREACH|ENETUNREACH/.test(text)) return { ...unreachable, why: 'no route to it' }
  if (status === 'DEADLINE_EXCEEDED') return { ...unreachable, why: 'no answer in time' }
  if (/no leader|request timed out|leader changed/.test(text)) {
    const remedy = 'Check that more than half of the etcd members are running.'
    return { ...unreachable, fault: 'no-leader', why: 'its cluster has no leader', remedy }
  }
  if (/database space exceeded/.test(text)) {
    const remedy = step(
      'Compact and defragment the database, then clear the alarm.',
      etcdctlCommand(options, 'alarm', 'disarm'),
    )
    return { ...unreachable, fault: 'full', tryNext: false, why: 'its database is full', remedy }
  }
  // grpc-js has no last error for a connection that the other end closed before it sent anything.
  if (
    /Last error: (?:null|undefined)|Connection dropped|ECONNRESET|EPIPE|Protocol error|Failed to connect|before secure TLS/i.test(
      text,
    )
  ) {
    // The scheme of an endpoint that has answered is right.
    if (hasAnswered) {
      const remedy =
        'Check that etcd is running at that address, and that no firewall or proxy on the path drops connections.'
      return { ...unreachable, why: 'the connection broke', remedy, wasClosed: true }
    }
    const [other, uses] = base.endpoint.startsWith('https:') ? ['http', 'does not use'] : ['https', 'uses']
    const remedy = `Check that etcd is running at that address. If it ${uses} TLS, write ${other}:// in --etcd-endpoints.`
    return { ...unreachable, why: 'it closed the connection', remedy, wasClosed: true }
  }
  return { ...unreachable, why: lastReason(base.why) }
}

/** grpc-js appends the cause to its message, and a time, which would make every line of the log a different one. */
function lastReason(words: string): string {
  const text = words.replace(/ \(\d{4}-\d\d-\d\dT[^)]*\)/g, '')
  // OpenSSL: thread, number, library, function, reason, file, line.
  const tls = /\b[0-9A-F]{8,}:error:[0-9A-F]+:[^:]*:[^:]*:([^:]+):/.exec(text)?.[1]
  if (tls !== undefined) return tls
  return /Last error: (.*?)\.?(?: Resolution note:.*)?$/s.exec(text)?.[1]?.replace(/^Error: /, '') ?? text
}

/** Returns the error for a call that failed on all endpoints that were tried. */
export function storeError(failures: readonly EtcdFailure[], cause: unknown): FlanneletteError {
  const refused = failures.findLast(({ kind }) => kind === 'refused')
  const decisive = refused ?? failures.at(-1)!
  // Sorted: the same failures give the same line of the log, in whatever order the endpoints were tried.
  const all = [...new Set(failures.map(({ endpoint, why }) => `${endpoint}: ${why}`))].sort()
  if (refused === undefined) {
    const message = `etcd cannot be reached (${all.join('; ')})`
    return new FlanneletteError('store-unreadable', message, { remedy: decisive.remedy, retryable: true, cause })
  }
  const message = `etcd refuses access (${all.join('; ')})`
  return new FlanneletteError('store-refused', message, { remedy: decisive.remedy, cause })
}

/** Returns the error that explains a call which failed at all endpoints: a refused login says more than a member that is away. */
export function decisiveError(errors: readonly unknown[]): unknown {
  return errors.find(isWrongPassword) ?? errors.at(-1)
}

/** Resolves with whether a member of the store of `init` has closed a connection because of the client's certificate. */
export async function isRevoked(failures: readonly EtcdFailure[], options: EtcdOptions): Promise<boolean> {
  const closed = failures.findLast(({ wasClosed, endpoint }) => wasClosed && endpoint.startsWith('https:'))
  if (closed === undefined) return false
  const { isRevokedAt } = await import('./handshake.ts')
  return isRevokedAt(closed.endpoint, readTlsMaterial(options))
}

/** Reads the response of etcd, which has one status code for this and for other invalid arguments. */
export function isWrongPassword(error: unknown): boolean {
  return /authentication failed/.test(String(error instanceof FlanneletteError ? error.cause : error))
}

/** Returns whether etcd has accepted the login, but none of the user's roles allows the call. */
export function isPermissionDenied(error: unknown): boolean {
  return /permission denied|PERMISSION_DENIED/.test(String(error instanceof FlanneletteError ? error.cause : error))
}

/** Returns whether etcd has refused the login, or a key to the user's role. */
export function isRefusal(error: unknown): boolean {
  return error instanceof FlanneletteError && error.code === 'store-refused'
}
