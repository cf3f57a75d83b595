// TLS files are checked before a connection is made; an error names flag and file.
// @module-tag openssl

import { createPrivateKey } from 'node:crypto'
import { copyFileSync, cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { beforeAll, expect, test } from 'vitest'
import { silentLog } from '../../../../../src/base/log.ts'
import { EtcdConnection } from '../../../../../src/daemon/store/etcd/connection.ts'
import { readTlsMaterial } from '../../../../../src/daemon/store/etcd/credentials.ts'
import { makeCertificates } from '../../../../support/etcd/certificates.ts'
import { etcdOptionsFor } from '../../../../support/etcd/etcd-harness.ts'
import { temporaryDirectory } from '../../../../support/host/temporary-directory.ts'

let originals: string
beforeAll(() => {
  originals = mkdtempSync(`${tmpdir()}/flannelette-test-`)
  makeCertificates(originals)
  return () => rmSync(originals, { recursive: true })
})

/** Returns copies, which a test may change. */
function files() {
  const directory = temporaryDirectory()
  cpSync(originals, directory, { recursive: true })
  const client = { ca: `${directory}/ca.pem`, cert: `${directory}/client.pem`, key: `${directory}/client.key` }
  const unknown = { cert: `${directory}/unknown.pem`, key: `${directory}/unknown.key` }
  const broken = `${directory}/broken.pem`
  writeFileSync(broken, '-----BEGIN CERTIFICATE-----\nabc\n-----END CERTIFICATE-----\n')
  const text = `${directory}/text.pem`
  writeFileSync(text, 'no PEM at all\n')
  return { client, unknown, broken, text }
}

const textOf = (path: string) => readFileSync(path, 'utf8')

const read = (caFile: string, certFile: string, keyFile: string) =>
  readTlsMaterial({ ...etcdOptionsFor(['https://a:1'], '/x'), caFile, certFile, keyFile })

test('key, certificate and CA that fit are handed on as they are', () => {
  const { ca, cert, key } = files().client
  const material = { ca: textOf(ca), cert: textOf(cert), key: textOf(key) }
  expect(read(ca, cert, key)).toEqual(material)
})

test.each([
  ['a key of another certificate', 'ca', 'cert', 'foreign key', /etcd-keyfile .* is not the key of .*--etcd-certfile /],
  ['a CA that is broken', 'broken', 'cert', 'key', /^--etcd-cafile .*broken\.pem contains no certificate/],
  ['a CA that is text', 'text', 'cert', 'key', /^--etcd-cafile .*text\.pem contains no PEM/],
  ['a certificate that is broken', 'ca', 'broken', 'key', /^--etcd-certfile .*broken\.pem contains no certificate/],
  ['a certificate as key', 'ca', 'cert', 'cert', /^--etcd-keyfile .*contains no unencrypted private key/],
  ['a certificate that is a key', 'ca', 'key', 'key', /^--etcd-certfile .*contains no certificate/],
  ['a file that is missing', 'ca', 'cert', 'missing', /^--etcd-keyfile \/nope cannot be read: no such file/],
])('%s is wrong usage', (_, ca, cert, key, words) => {
  const { client, unknown, broken, text } = files()
  const paths: Record<string, string> = { ...client, 'foreign key': unknown.key, broken, text, missing: '/nope' }
  const wrong = expect.objectContaining({ code: 'usage', exitCode: 2, message: expect.stringMatching(words) })
  expect(() => read(paths[ca]!, paths[cert]!, paths[key]!)).toThrow(wrong)
})

test('files that were renewed in place are read again', () => {
  const { client, unknown } = files()
  read(client.ca, client.cert, client.key)
  copyFileSync(unknown.cert, client.cert)
  copyFileSync(unknown.key, client.key)
  expect(read(client.ca, client.cert, client.key).cert).toEqual(textOf(unknown.cert))
})

test.each<[string, (text: string) => string | Buffer]>([
  ['with a byte order mark', (text) => `\ufeff${text}`],
  ['with CRLF', (text) => text.replaceAll('\n', '\r\n')],
  ['in UTF-16LE with CRLF', (text) => Buffer.from(`\ufeff${text.replaceAll('\n', '\r\n')}`, 'utf16le')],
  ['in UTF-16BE', (text) => Buffer.from(`\ufeff${text}`, 'utf16le').swap16()],
  ['with the indentation of YAML', (text) => text.replace(/^(?=.)/gm, '    ')],
])('files saved %s give the same key and certificates', (_, save) => {
  const { ca, cert, key } = files().client
  const clean = read(ca, cert, key)
  for (const path of [ca, cert, key]) writeFileSync(path, save(textOf(path)))
  expect(read(ca, cert, key)).toEqual(clean)
})

test('a key with a passphrase is named', () => {
  const { ca, cert, key } = files().client
  const format = { type: 'pkcs8', format: 'pem', cipher: 'aes-128-cbc', passphrase: 'secret' } as const
  writeFileSync(key, createPrivateKey(textOf(key)).export(format))
  expect(() => read(ca, cert, key)).toThrow(/contains no unencrypted private key/)
})

test('a file without an end is refused at the limit', () => {
  const { cert, key } = files().client
  expect(() => read('/dev/zero', cert, key)).toThrow(/^\/dev\/zero has more than 4 MiB/)
})

test('on a node of join, the key of another certificate only keeps the store away', async () => {
  const { client, unknown } = files()
  const tls = { caFile: client.ca, certFile: client.cert, keyFile: unknown.key, setupRole: 'joined' } as const
  const connection = new EtcdConnection({ ...etcdOptionsFor(['https://127.0.0.1:1'], '/x'), ...tls }, silentLog)
  await expect(connection.range({ from: '/x', to: null })).rejects.toMatchObject({
    code: 'store-unreadable',
    retryable: true,
  })
})
