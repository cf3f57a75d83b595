// Trust in the server of a store, tried in real handshakes.
// @module-tag openssl
import { once } from 'node:events'
import { copyFileSync, readFileSync } from 'node:fs'
import type { AddressInfo } from 'node:net'
import { connect, createServer } from 'node:tls'
import { expect, onTestFinished, test, vi } from 'vitest'
import { tlsTrust } from '../../../../src/daemon/store/tls-trust.ts'
import { makeChain } from '../../../support/etcd/certificates.ts'
import { temporaryDirectory } from '../../../support/host/temporary-directory.ts'

const text = (path: string) => readFileSync(path, 'utf8')

async function serve() {
  const chain = makeChain(temporaryDirectory())
  const names: string[] = []
  const server = createServer({
    cert: text(chain.server.cert),
    key: text(chain.server.key),
    SNICallback: (name, done) => {
      names.push(name)
      done(null)
    },
  })
  server.on('secureConnection', (socket) => socket.on('error', () => {})).listen(0, '127.0.0.1')
  await once(server, 'listening')
  onTestFinished(() => void server.close())
  const { port } = server.address() as AddressInfo
  const handshake = async (name: string, caText: string | null) => {
    const socket = connect({ host: '127.0.0.1', port, ...tlsTrust(name, caText) })
    const outcome = await once(socket, 'secureConnect').then(() => 'trusted', String)
    socket.destroy()
    return outcome
  }
  return { chain, names, handshake }
}

test("a root, an intermediate and the server's own certificate are each enough; another intermediate is not", async () => {
  const { chain, handshake } = await serve()
  for (const file of [chain.server.ca, chain.intermediate, chain.leaf]) {
    expect(await handshake('localhost', text(file)), file).toBe('trusted')
  }
  expect(await handshake('localhost', text(chain.sibling))).toMatch(/issuer/)
})

test('a damaged certificate does not hide the later ones, and a file without any trusts no server', async () => {
  const { chain, handshake } = await serve()
  const damaged = '-----BEGIN CERTIFICATE-----\nabc\n-----END CERTIFICATE-----\n'
  expect(await handshake('localhost', `${damaged}# comment\n${text(chain.intermediate)}`)).toBe('trusted')
  expect(await handshake('localhost', damaged)).toMatch(/issuer/)
})

test('an address is checked against the certificate and not sent as server name', async () => {
  const { chain, names, handshake } = await serve()
  const ca = text(chain.leaf)
  for (const name of ['127.0.0.1', '[::1]', '0:0::1', 'localhost']) expect(await handshake(name, ca)).toBe('trusted')
  expect(await handshake('[::2]', ca)).toMatch(/the address ::2 is not among the names of the certificate/)
  expect(names).toEqual(['localhost'])
  expect(await handshake('other.test', ca)).toMatch(/altnames/)
})

test.each(['SSL_CERT_FILE', 'SSL_CERT_DIR'])('without a CA file, the CAs in %s are trusted', async (variable) => {
  const { chain, handshake } = await serve()
  expect(await handshake('localhost', null)).toMatch(/issuer/)
  const directory = temporaryDirectory()
  copyFileSync(chain.intermediate, `${directory}/ca.pem`)
  vi.stubEnv(variable, variable === 'SSL_CERT_DIR' ? `${directory}/missing:${directory}` : `${directory}/ca.pem`)
  onTestFinished(() => void vi.unstubAllEnvs())
  expect(await handshake('localhost', null)).toBe('trusted')
  expect(await handshake('localhost', text(chain.sibling))).toMatch(/issuer/)
})
