// Finds out which member listens at a URL. That needs neither a login nor a quorum.
import type { X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { connect } from 'node:tls'
import { tlsTrust } from '../../../daemon/store/tls-trust.ts'
import { hostIn } from '../../../model/state/store-members.ts'

const HANDSHAKE_MS = 3000

interface VerifiedServer {
  readonly certificate: X509Certificate
  /** True if the address is one of this host, even on a link that is down. */
  readonly isThisHost: boolean
}

/** Resolves with `null` unless a server with a certificate of the CA responds. */
export async function shakeHands(
  url: string,
  { ca, cert, key }: Readonly<Record<'ca' | 'cert' | 'key', string>>,
): Promise<VerifiedServer | null> {
  const host = hostIn(url)
  const socket = connect({
    host,
    port: Number(new URL(url).port),
    cert,
    key,
    ...tlsTrust(host, ca),
    rejectUnauthorized: true,
  })
  socket.on('error', () => {}) // an error after the handshake does not change the certificate
  try {
    await once(socket, 'secureConnect', { signal: AbortSignal.timeout(HANDSHAKE_MS) })
    const certificate = socket.getPeerX509Certificate()
    return certificate === undefined ? null : { certificate, isThisHost: socket.localAddress === socket.remoteAddress }
  } catch {
    // The cause makes no difference to a caller.
    return null
  } finally {
    socket.destroy()
  }
}
