// The certificate of the other end of a TLS connection.
import { X509Certificate } from 'node:crypto'
import type { TLSSocket } from 'node:tls'

/** On Node 20, `getPeerX509Certificate` never frees the further certificates that the peer has sent. */
export function peerCertificate(socket: TLSSocket): X509Certificate | null {
  // The result is `null` for a closed socket, and empty for a peer without a certificate.
  const raw: Buffer | undefined = socket.getPeerCertificate()?.raw
  return raw === undefined ? null : new X509Certificate(raw)
}
