// Errors of calls to the API server for operators: what failed, why, and the remedy. All are retryable, because the
// cluster changes without the daemon: a role is granted, a token is renewed, a clock is set.
//
// The daemon must also keep running so that `status` and `doctor` can show the error.

import { FlanneletteError } from '../../../base/errors.ts'
import { type Remedy, sh, step } from '../../../base/remedy.ts'
import { sanitize } from '../../../base/text.ts'

export interface ApiAction {
  readonly verb: 'get' | 'list' | 'watch' | 'patch'
  readonly resource: 'nodes' | 'nodes/status' | 'pods'
}

/** A request could not be made because of a setting: a file, a credential plugin, a proxy. The message is a clause. */
export class AccessError extends Error {
  readonly remedy: Remedy

  constructor(why: string, remedy: Remedy) {
    super(why)
    this.remedy = remedy
  }
}

export const TOO_MANY_REQUESTS = 429

/** The server has answered with an error, in the status line or as an event of a watch. */
export class ApiStatusError extends FlanneletteError {
  readonly status: number
  /** Milliseconds for which the server has asked its client to wait; `null` if it has not. */
  readonly retryAfterMs: number | null

  /** `response`: the `message` of the server's Status object. */
  constructor(
    server: string,
    { verb, resource }: ApiAction,
    status: number,
    response: string,
    retryAfterMs: number | null = null,
  ) {
    const isRefused = status >= 400 && status < 500 && ![408, 409, 410, 429].includes(status)
    const failed = status === TOO_MANY_REQUESTS ? 'is too busy' : 'failed'
    const what = `${isRefused ? 'refuses' : failed} to ${verb} ${resource}`
    const remedies: Readonly<Record<number, Remedy>> = {
      401: 'Check the token or the client certificate, and the clocks of the control plane.',
      403: `Grant the verb ${verb} on ${resource} in the ClusterRole of the daemon.`,
      429: "The daemon waits as long as the server asks. If this continues, check the API server's load and FlowSchemas.",
    }
    super(
      isRefused ? 'store-refused' : 'store-unreadable',
      `the API server ${server} ${what} (${status}: ${sanitize(response, 240)})`,
      {
        remedy:
          remedies[status] ?? step('Check the health of the API server.', sh`kubectl get --raw '/readyz?verbose'`),
        retryable: true,
      },
    )
    this.status = status
    this.retryAfterMs = retryAfterMs
  }
}

export function hasStatus(error: unknown, status: number): boolean {
  return error instanceof ApiStatusError && error.status === status
}

export const REACH_SERVER =
  'Check that the API server is running. A pod needs kube-proxy to reach the Service address. Without kube-proxy, set --kube-api-url.'
const CHECK_CLOCK = "Check this host's clock, then the server's certificate."

/** Reason and remedy by the `code` of Node's error. */
const CAUSES: Readonly<Record<string, readonly [why: string, remedy?: Remedy]>> = {
  ECONNREFUSED: ['connection refused'],
  ECONNRESET: ['it closed the connection'],
  ETIMEDOUT: ['no answer in time'],
  EHOSTUNREACH: ['no route to it'],
  ENETUNREACH: ['no route to it'],
  ENOTFOUND: ['its name cannot be resolved', "Check the server's hostname, and that DNS works."],
  EAI_AGAIN: ['its name cannot be resolved', "Check the server's hostname, and that DNS works."],
  EPROTO: ['it does not speak TLS', "Check the scheme and port in the server's URL."],
  ERR_INVALID_CHAR: ['a token or a name contains a control character', 'Correct the user entry in the kubeconfig.'],
  CERT_NOT_YET_VALID: ['its certificate is not valid yet', CHECK_CLOCK],
  CERT_HAS_EXPIRED: ['its certificate has expired', CHECK_CLOCK],
}

/** Returns the error for a call without a usable response. */
export function connectionError(server: string, cause: unknown): FlanneletteError {
  if (cause instanceof FlanneletteError) return cause
  const { code = '', message } = cause as NodeJS.ErrnoException
  const isTls = /CERT|UNABLE_TO_VERIFY/.test(code)
  const other = isTls
    ? "Put the CA that signed the server's certificate into the kubeconfig. The server's URL must use a name that is in the certificate."
    : REACH_SERVER
  const [why, remedy = other] = ownCause(cause) ?? CAUSES[code] ?? [sanitize(message, 200)]
  const text = `the API server ${server} cannot be reached (${why})`
  return new FlanneletteError('store-unreadable', text, { remedy, retryable: true, cause })
}

/** Returns reason and remedy if the fault lies in the settings of the daemon. */
function ownCause(cause: unknown): readonly [why: string, remedy: Remedy] | null {
  if (cause instanceof AccessError) return [cause.message, cause.remedy]
  const { code = '', message } = cause as NodeJS.ErrnoException
  if (!code.startsWith('ERR_OSSL_')) return null
  const remedy = 'Provide a certificate and its key in PEM format, without a passphrase.'
  return [`the client certificate cannot be used: ${sanitize(message, 200)}`, remedy]
}
