// The client side of a daemon's local socket: HTTP over a Unix socket.

import { get, type IncomingMessage } from 'node:http'
import { connect } from 'node:net'
import { FlanneletteError } from './errors.ts'
import { sh, step } from './remedy.ts'

/** Size of sun_path without the final zero, unix(7). */
export const MAX_SOCKET_PATH_BYTES = 107

/**
 * Sends a GET request on a new connection, and resolves with the response of any status.
 * @param silenceMs longest time without a byte, also within the body
 * @throws Error of the socket; {@link localSocketError} converts it for the operator
 */
export function getFromSocket(socketPath: string, path: string, silenceMs: number): Promise<IncomingMessage> {
  return new Promise((resolve, reject) => {
    // Without an empty `servername` Node compiles its large pattern for IPv6 addresses, in search of a name for TLS.
    const options = { socketPath, path, agent: false, timeout: silenceMs, servername: '' }
    const call = get(options, resolve)
    call.on('timeout', () => call.destroy(new Error('no answer in time')))
    call.on('error', reject)
  })
}

/** Resolves with `false` only if it is certain that no process listens at the path. */
export function isListening(socketPath: string): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect({ path: socketPath }, () => {
      socket.destroy()
      resolve(true)
    })
    socket.on('error', ({ code }: NodeJS.ErrnoException) => resolve(code !== 'ECONNREFUSED' && code !== 'ENOENT'))
  })
}

/** Returns whether a request failed because this user may not open the socket. */
export function isSocketDenied(cause: unknown): boolean {
  const code = (cause as NodeJS.ErrnoException | null)?.code
  return code === 'EACCES' || code === 'EPERM'
}

/** Returns the error `not-permitted` or `daemon-unreachable` for a failed request. */
export function localSocketError(socketPath: string, cause?: unknown): FlanneletteError {
  if (isSocketDenied(cause)) {
    const remedy = 'Run the command as root.'
    return new FlanneletteError('not-permitted', `permission denied for the socket ${socketPath}`, { remedy })
  }
  const remedy = step('Check whether the daemon is running.', sh`flannelette status`)
  return new FlanneletteError('daemon-unreachable', `no daemon answers at ${socketPath}`, { remedy, cause })
}
