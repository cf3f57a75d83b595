// The two authorities that sign the certificates of clients: one for hosts, one for tokens. They are not the CA of the members,
// whose certificates also open the port for peers. Their keys are derived from root's password, so every backup has them.
import { createHash, createHmac, type KeyObject } from 'node:crypto'
import {
  type CertificateFields,
  type ClientIdentity,
  certificateOf,
  identityFrom,
  seededKey,
  selfSigned,
  signatureOf,
} from '../etcd/client-identity.ts'
import type { StoreRecord } from '../etcd/layout.ts'

const HOST_AUTHORITY = 'flannelette hosts'
const TOKEN_AUTHORITY = 'flannelette tokens'

type Secrets = Pick<StoreRecord, 'rootPassword'>

/** Returns 128 bits in hexadecimal digits that only the first host can compute. */
export function derivedSecret({ rootPassword }: Secrets, purpose: string): string {
  return createHmac('sha256', rootPassword).update(purpose).digest('hex').slice(0, 32)
}

/** Returns the serial number of the certificate of a login. */
export function serialFor(login: string): string {
  return `7${createHash('sha256').update(login).digest('hex').slice(0, 15)}`
}

/** Returns the value of `Trust.authorities`. */
export function authorityCertificates(secrets: Secrets, tokenEpoch: string): string {
  const ofHosts = selfSigned(HOST_AUTHORITY, hostAuthority(secrets))
  return ofHosts.certPem + selfSigned(TOKEN_AUTHORITY, tokenAuthority(secrets, tokenEpoch)).certPem
}

export function hostCertificate(secrets: Secrets, key: KeyObject, serial: string): string {
  const fields = hostFields(key, serial)
  return certificateOf(fields, signatureOf(fields, hostAuthority(secrets)))
}

export function rootIdentity(secrets: Secrets): ClientIdentity {
  const fields = hostFields(seededKey(derivedSecret(secrets, 'key of root')), serialFor('root'))
  return identityFrom(fields, signatureOf(fields, hostAuthority(secrets)))
}

/** Returns what the holder of a token knows of its certificate without the signature. */
export function tokenFields(seed: string, expiresAtMs: number | null): CertificateFields {
  const serial = serialFor(`token ${seed}`)
  return { issuer: TOKEN_AUTHORITY, name: 'flannelette token', serial, key: seededKey(seed), expiresAtMs }
}

export function tokenAuthority(secrets: Secrets, tokenEpoch: string): KeyObject {
  return seededKey(derivedSecret(secrets, `authority of tokens ${tokenEpoch}`))
}

function hostAuthority(secrets: Secrets): KeyObject {
  return seededKey(derivedSecret(secrets, 'authority of hosts'))
}

function hostFields(key: KeyObject, serial: string): CertificateFields {
  return { issuer: HOST_AUTHORITY, name: 'flannelette host', serial, key, expiresAtMs: null }
}
