// The certificates of the store's clients, by which a member's gate knows them.
//
// A token has only a seed and a signature, because key and certificate would make it five lines long. Ed25519 signs without
// randomness (RFC 8032), so every host derives the same bytes. Their layout must never change, which no library promises.
import { createHash, createPrivateKey, createPublicKey, type KeyObject, sign, X509Certificate } from 'node:crypto'

/** Texts in PEM form. */
export interface ClientIdentity {
  readonly certPem: string
  readonly keyPem: string
}

/** The content of a certificate of version 1 (RFC 5280, 4.1), which is valid from 1970. */
export interface CertificateFields {
  readonly issuer: string
  /** It is not that of a user of etcd. */
  readonly name: string
  /** In hexadecimal digits, the first of them below 8. */
  readonly serial: string
  /** The private key, or the public one. */
  readonly key: KeyObject
  /** `null`: never. */
  readonly expiresAtMs: number | null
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

export function seededKey(seed: string): KeyObject {
  const secret = der('octets', der('octets', createHash('sha256').update(seed).digest()))
  const pkcs8 = der('sequence', der('integer', Buffer.of(0)), ED25519, secret)
  return createPrivateKey({ key: pkcs8, format: 'der', type: 'pkcs8' })
}

export function signatureOf(fields: CertificateFields, issuerKey: KeyObject): Buffer {
  return sign(null, signedPart(fields), issuerKey)
}

/** Returns the certificate in PEM form. */
export function certificateOf(fields: CertificateFields, signature: Buffer): string {
  const certificate = der('sequence', signedPart(fields), ED25519, der('bits', Buffer.of(0), signature))
  return new X509Certificate(certificate).toString()
}

/** @param fields with the private key */
export function identityFrom(fields: CertificateFields, signature: Buffer): ClientIdentity {
  const keyPem = fields.key.export({ format: 'pem', type: 'pkcs8' }).toString()
  return { certPem: certificateOf(fields, signature), keyPem }
}

export function selfSigned(name: string, key: KeyObject): ClientIdentity {
  const fields = { issuer: name, name, serial: '01', key, expiresAtMs: null }
  return identityFrom(fields, signatureOf(fields, key))
}

const SHARED_NAME = 'flannelette client'

/** Returns what all clients of a store of 0.11.0 share. */
export function sharedIdentity(seed: string): ClientIdentity {
  return selfSigned(SHARED_NAME, seededKey(seed))
}

export function isSharedCertificate(certPem: string): boolean {
  return new X509Certificate(certPem).issuer === `CN=${SHARED_NAME}`
}

function signedPart({ issuer, name, serial, key, expiresAtMs }: CertificateFields): Buffer {
  const end = expiresAtMs === null ? '99991231235959Z' : new Date(expiresAtMs).toISOString().replace(/[-:T]|\.\d+/g, '')
  const validity = der('sequence', der('utc', Buffer.from('700101000000Z')), der('generalized', Buffer.from(end)))
  const publicKey = (key.type === 'private' ? createPublicKey(key) : key).export({ format: 'der', type: 'spki' })
  const number = der('integer', Buffer.from(serial, 'hex'))
  return der('sequence', number, ED25519, derName(issuer), validity, derName(name), publicKey)
}

function derName(name: string): Buffer {
  return der('sequence', der('set', der('sequence', COMMON_NAME, der('utf8', Buffer.from(name)))))
}

/** Encodes a value of less than 64 KiB. */
function der(tag: keyof typeof TAG, ...parts: Buffer[]): Buffer {
  const content = Buffer.concat(parts)
  const { length } = content
  const long = length < 0x100 ? [0x81, length] : [0x82, length >> 8, length & 0xff]
  return Buffer.concat([Buffer.of(TAG[tag], ...(length < 0x80 ? [length] : long)), content])
}
