// The client certificate that hosts derive from a token of 0.11.0.
import { createPrivateKey, X509Certificate } from 'node:crypto'
import { expect, test } from 'vitest'
import {
  isSharedCertificate,
  seededKey,
  selfSigned,
  sharedIdentity,
} from '../../../../src/setup/etcd/client-identity.ts'

test('a seed gives a valid pair, and the same bytes in every release', () => {
  const { certPem, keyPem } = sharedIdentity('0'.repeat(32))
  const certificate = new X509Certificate(certPem)
  expect(certificate.verify(certificate.publicKey)).toBe(true)
  expect(certificate.checkPrivateKey(createPrivateKey(keyPem))).toBe(true)
  expect([certificate.ca, certificate.validTo]).toEqual([false, 'Dec 31 23:59:59 9999 GMT'])
  expect(certificate.fingerprint256).toMatchInlineSnapshot(
    `"90:E0:72:F9:44:CE:B0:67:91:E3:DE:5D:C8:C9:53:CA:4C:8D:04:8C:B9:F4:C2:41:C7:6E:A7:92:09:5D:7C:E8"`,
  )
  expect(sharedIdentity('1'.repeat(32)).keyPem).not.toBe(keyPem)
})

test('a host knows by its certificate whether it has yet to get its own', () => {
  expect(isSharedCertificate(sharedIdentity('seed').certPem)).toBe(true)
  expect(isSharedCertificate(selfSigned('flannelette hosts', seededKey('seed')).certPem)).toBe(false)
})
