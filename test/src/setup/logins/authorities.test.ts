// The certificates of hosts and tokens, and the authorities that the members trust.
import { createPrivateKey, createPublicKey, X509Certificate } from 'node:crypto'
import { expect, test } from 'vitest'
import { signatureOf } from '../../../../src/setup/etcd/client-identity.ts'
import {
  authorityCertificates,
  hostCertificate,
  rootIdentity,
  serialFor,
  tokenAuthority,
  tokenFields,
} from '../../../../src/setup/logins/authorities.ts'
import { newKey } from '../../../../src/setup/logins/certificates.ts'
import { identityOfToken } from '../../../../src/setup/logins/redeem-token.ts'

const SECRETS = { rootPassword: 'secret' }
const SEED = '0'.repeat(32)
const END_MS = Date.UTC(2027, 0, 2, 3, 4, 5)

/** Returns the names of the authorities that have signed a certificate. */
function signersOf(certPem: string, secrets = SECRETS, epoch = 'first'): string[] {
  const pems = authorityCertificates(secrets, epoch).split(/(?=-----BEGIN)/)
  const certificate = new X509Certificate(certPem)
  return pems
    .map((pem) => new X509Certificate(pem))
    .filter(({ subject, publicKey }) => subject === certificate.issuer && certificate.verify(publicKey))
    .map(({ subject }) => subject)
}

function tokenUntil(expiresAtMs: number | null) {
  const signature = signatureOf(tokenFields(SEED, expiresAtMs), tokenAuthority(SECRETS, 'first')).toString('hex')
  return { pin: '', seed: SEED, expiresAtMs, signature }
}

test.each([
  [END_MS, 'Jan  2 03:04:05 2027 GMT'],
  [null, 'Dec 31 23:59:59 9999 GMT'],
])('a token with the expiry %s gives a pair that is valid from 1970 until %s', (expiresAtMs, end) => {
  const { certPem, keyPem } = identityOfToken(tokenUntil(expiresAtMs))
  const certificate = new X509Certificate(certPem)
  expect(signersOf(certPem)).toEqual(['CN=flannelette tokens'])
  expect(certificate.checkPrivateKey(createPrivateKey(keyPem))).toBe(true)
  expect([certificate.ca, certificate.validFrom, certificate.validTo]).toEqual([false, 'Jan  1 00:00:00 1970 GMT', end])
})

test.each([{ expiresAtMs: END_MS + 1000 }, { expiresAtMs: null }, { seed: '1'.repeat(32) }])(
  'a token that is changed to %j has no valid certificate',
  (change) => {
    expect(signersOf(identityOfToken({ ...tokenUntil(END_MS), ...change }).certPem)).toEqual([])
  },
)

test('a new epoch voids the tokens, and keeps the hosts and root', () => {
  const ofHost = hostCertificate(SECRETS, createPublicKey(newKey()), serialFor('db1'))
  const all = [identityOfToken(tokenUntil(null)).certPem, ofHost, rootIdentity(SECRETS).certPem]
  const byHosts = ['CN=flannelette hosts']
  expect(all.map((pem) => signersOf(pem, SECRETS, 'second'))).toEqual([[], byHosts, byHosts])
  expect(all.flatMap((pem) => signersOf(pem, { rootPassword: 'of another store' }))).toEqual([])
})

test("a host's certificate has its key, and the serial number by which it is revoked", () => {
  const key = newKey()
  const certificate = new X509Certificate(hostCertificate(SECRETS, createPublicKey(key), serialFor('db1')))
  expect(certificate.checkPrivateKey(createPrivateKey(key))).toBe(true)
  expect(certificate.serialNumber.toLowerCase()).toBe(serialFor('db1'))
})

test('authorities and tokens have the same bytes in every release', () => {
  const pems = authorityCertificates(SECRETS, 'first').split(/(?=-----BEGIN)/)
  const all = [...pems, identityOfToken(tokenUntil(END_MS)).certPem]
  expect(all.map((pem) => new X509Certificate(pem).fingerprint)).toMatchInlineSnapshot(`
    [
      "5D:AD:84:59:EE:7E:05:6E:A5:1E:37:A8:42:FA:37:3B:EA:7D:83:DA",
      "B7:53:08:62:A9:61:9F:A0:BE:21:60:72:B2:25:9E:4C:18:79:8A:A5",
      "CD:BF:3C:C6:CC:F3:E4:DF:07:46:F6:47:EB:F3:19:D0:04:16:F6:BA",
    ]
  `)
})
