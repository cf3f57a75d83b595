// TLS handshakes with a member of the store of `init`. They need a client certificate, but neither a login nor a quorum.
import type { X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { connect, type TLSSocket } from 'node:tls'
import { peerCertificate } from '../../../base/peer-certificate.ts'
import { hostIn } from '../../../model/state/store-members.ts'
import { tlsTrust } from '../tls-trust.ts'
import type { TlsMaterial } from './credentials.ts'

const HANDSHAKE_MS = 3000

interface VerifiedServer {
  readonly certificate: X509Certificate
  /** True if the address is one of this host, even on a link that is down. */
  readonly isThisHost: boolean
}

/** Resolves with `null` unless a server with a certificate of the CA responds. */
export function shakeHands(url: string, tls: TlsMaterial): Promise<VerifiedServer | null> {
  return afterHandshake(url, tls, async (socket) => {
    const certificate = peerCertificate(socket)
    return certificate && { certificate, isThisHost: socket.localAddress === socket.remoteAddress }
  })
}

/**
 * Resolves with whether the member has revoked the client's certificate. It checks its list after the handshake, and then
 * closes the connection without an alert. It leaves any other client time to speak.
 */
export async function isRevokedAt(url: string, tls: TlsMaterial): Promise<boolean> {
  const isClosedAtOnce = () =>
    afterHandshake(url, tls, async (socket, signal) => {
      socket.write('GET /version HTTP/1.0\r\n\r\n')
      await once(socket.resume(), 'end', { signal }).catch((error: NodeJS.ErrnoException) => {
        if (error.code !== 'ECONNRESET' && error.code !== 'EPIPE') throw error
      })
      return socket.bytesRead === 0
    })
  // A member that is being stopped also closes a connection, but accepts no second one.
  return (await isClosedAtOnce()) === true && (await isClosedAtOnce()) === true
}

async function afterHandshake<T>(
  url: string,
  { ca, ...identity }: TlsMaterial,
  use: (socket: TLSSocket, signal: AbortSignal) => Promise<T>,
): Promise<T | null> {
  const host = hostIn(url)
  const port = Number(new URL(url).port || 443)
  const socket = connect({ host, port, ...identity, ...tlsTrust(host, ca), rejectUnauthorized: true })
  socket.on('error', () => {}) // an error after the result does not change it
  const signal = AbortSignal.timeout(HANDSHAKE_MS)
  try {
    await once(socket, 'secureConnect', { signal })
    return await use(socket, signal)
  } catch {
    // The cause makes no difference to a caller.
    return null
  } finally {
    socket.destroy()
  }
}
