// The certificate of the other end of a TLS connection.
import { X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import { connect, createServer, type TLSSocket } from 'node:tls'
import { expect, onTestFinished, test, vi } from 'vitest'
import { peerCertificate } from '../../../src/base/peer-certificate.ts'
import { seededKey, selfSigned } from '../../../src/setup/etcd/client-identity.ts'

const { certPem, keyPem } = selfSigned('host', seededKey('host'))

/** Resolves with the server's end of a connection. */
async function accepted(identity: object): Promise<TLSSocket> {
  const server = createServer({ cert: certPem, key: keyPem, requestCert: true, rejectUnauthorized: false })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const { port } = server.address() as AddressInfo
  const client = connect({ host: '127.0.0.1', port, rejectUnauthorized: false, ...identity }).on('error', () => {})
  const [socket] = await once(server, 'secureConnection')
  onTestFinished(() => {
    client.destroy()
    socket.destroy()
    server.close()
  })
  return socket
}

test('the first certificate of a chain is read without the call that leaks the others', async () => {
  const socket = await accepted({ key: keyPem, cert: certPem + selfSigned('more', seededKey('more')).certPem })
  const leaking = vi.spyOn(socket, 'getPeerX509Certificate')
  expect(peerCertificate(socket)?.raw).toEqual(new X509Certificate(certPem).raw)
  expect(leaking).not.toHaveBeenCalled()
})

test('neither an anonymous peer nor a closed socket has a certificate', async () => {
  const socket = await accepted({})
  expect(peerCertificate(socket)).toBeNull()
  await once(socket.destroy(), 'close')
  expect(peerCertificate(socket)).toBeNull()
})
