// The one client certificate that the store's etcd accepts. Passwords protect only etcd's keys: without a certificate any host
// could list members and leases, fill the database with etcd leases, or raise an alarm that blocks writes.
//
// A seed in the token stands for key and certificate, which would make the token five lines long. Ed25519 signs without
// randomness (RFC 8032), so every host derives the same bytes. Their layout must never change.
import { createHash, createPrivateKey, createPublicKey, sign, X509Certificate } from 'node:crypto'

/** Texts in PEM form. */
export interface ClientIdentity {
  readonly certPem: string
  readonly keyPem: string
}

/** Tags of DER (X.690). */
const TAG = {
  integer: 2,
  bits: 3,
  octets: 4,
  oid: 6,
  utf8: 12,
  utc: 23,
  generalized: 24,
  sequence: 48,
  set: 49,
} as const

/** 1.3.101.112 (RFC 8410) and 2.5.4.3. */
const ED25519 = der('sequence', der('oid', Buffer.of(43, 101, 112)))
const COMMON_NAME = der('oid', Buffer.of(85, 4, 3))

/** Returns a self-signed certificate of version 1 (RFC 5280, 4.1) that never expires. Its name is not that of a user of etcd. */
export function clientIdentity(seed: string): ClientIdentity {
  const secret = der('octets', der('octets', createHash('sha256').update(seed).digest()))
  const pkcs8 = der('sequence', der('integer', Buffer.of(0)), ED25519, secret)
  const key = createPrivateKey({ key: pkcs8, format: 'der', type: 'pkcs8' })
  const name = der('sequence', der('set', der('sequence', COMMON_NAME, der('utf8', Buffer.from('flannelette client')))))
  const validity = [der('utc', Buffer.from('700101000000Z')), der('generalized', Buffer.from('99991231235959Z'))]
  const publicKey = createPublicKey(key).export({ format: 'der', type: 'spki' })
  const serial = der('integer', Buffer.of(1))
  const signed = der('sequence', serial, ED25519, name, der('sequence', ...validity), name, publicKey)
  const certificate = der('sequence', signed, ED25519, der('bits', Buffer.of(0), sign(null, signed, key)))
  return {
    certPem: new X509Certificate(certificate).toString(),
    keyPem: key.export({ format: 'pem', type: 'pkcs8' }).toString(),
  }
}

/** Encodes a value of less than 256 bytes. */
function der(tag: keyof typeof TAG, ...parts: Buffer[]): Buffer {
  const content = Buffer.concat(parts)
  const length = content.length < 0x80 ? [content.length] : [0x81, content.length]
  return Buffer.concat([Buffer.of(TAG[tag], ...length), content])
}
