// Signs certificates, requests and lists of revoked certificates. The library is large, so this file is imported on demand.
//
// All are valid from 1970 and do not expire (RFC 5280, 4.1.2.5): nothing renews them, and small hosts boot without the time.
import 'reflect-metadata'
import { createPrivateKey, createPublicKey, webcrypto } from 'node:crypto'
import { isIP } from 'node:net'
import * as x509 from '@peculiar/x509'

const ALGORITHM = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' }
const VALIDITY = { notBefore: new Date(0), notAfter: new Date('9999-12-31T23:59:59Z') }
const MEMBER_SUBJECT = 'CN=flannelette etcd'

/** Texts in PEM form, as all keys, requests and certificates of this file. */
export interface Signer {
  readonly certificate: string
  readonly key: string
}

export async function signCa(name: string, key: string): Promise<string> {
  const keys = await importKeys(key)
  const extensions = [
    new x509.BasicConstraintsExtension(true, 0, true),
    new x509.KeyUsagesExtension(x509.KeyUsageFlags.keyCertSign, true),
    await x509.SubjectKeyIdentifierExtension.create(keys.publicKey),
  ]
  const fields = { name: `CN=${name}`, keys, extensions, signingAlgorithm: ALGORITHM, ...VALIDITY }
  return pemOf(await x509.X509CertificateGenerator.createSelfSigned(fields))
}

export async function memberRequest(key: string): Promise<string> {
  const fields = { name: MEMBER_SUBJECT, keys: await importKeys(key), signingAlgorithm: ALGORITHM }
  return pemOf(await x509.Pkcs10CertificateRequestGenerator.create(fields))
}

/** Returns a member's certificate for the key of a request. The names and extensions of the request do not count. */
export async function signMember(ca: Signer, requestPem: string, names: readonly string[]): Promise<string> {
  const request = new x509.Pkcs10CertificateRequest(requestPem)
  if (!(await request.verify())) throw new Error('the request for a certificate has a wrong signature')
  const issuer = new x509.X509Certificate(ca.certificate)
  const alternatives = [...new Set(names)].map((value) => ({ type: isIP(value) === 0 ? 'dns' : 'ip', value }) as const)
  const certificate = await x509.X509CertificateGenerator.create({
    subject: MEMBER_SUBJECT,
    issuer: issuer.subjectName,
    publicKey: request.publicKey,
    signingKey: (await importKeys(ca.key)).privateKey,
    signingAlgorithm: ALGORITHM,
    ...VALIDITY,
    extensions: [
      new x509.BasicConstraintsExtension(false, undefined, true),
      new x509.KeyUsagesExtension(x509.KeyUsageFlags.digitalSignature, true),
      // A member is also a client of the other members.
      new x509.ExtendedKeyUsageExtension([x509.ExtendedKeyUsage.serverAuth, x509.ExtendedKeyUsage.clientAuth]),
      await x509.SubjectKeyIdentifierExtension.create(request.publicKey),
      await x509.AuthorityKeyIdentifierExtension.create(issuer.publicKey),
      new x509.SubjectAlternativeNameExtension(alternatives),
    ],
  })
  return pemOf(certificate)
}

/** Returns the list in DER form. etcd compares only the serial numbers, so any key may sign it. */
export async function signRevocations(signer: Signer, serialNumbers: readonly string[]): Promise<Uint8Array> {
  const list = await x509.X509CrlGenerator.create({
    issuer: new x509.X509Certificate(signer.certificate).subjectName,
    thisUpdate: VALIDITY.notBefore,
    nextUpdate: VALIDITY.notAfter,
    entries: serialNumbers.map((serialNumber) => ({ serialNumber, revocationDate: VALIDITY.notBefore })),
    signingKey: (await importKeys(signer.key)).privateKey,
    signingAlgorithm: ALGORITHM,
  })
  return new Uint8Array(list.rawData)
}

async function importKeys(pem: string): Promise<webcrypto.CryptoKeyPair> {
  const pkcs8 = createPrivateKey(pem).export({ type: 'pkcs8', format: 'der' })
  const spki = createPublicKey(pem).export({ type: 'spki', format: 'der' })
  return {
    privateKey: await webcrypto.subtle.importKey('pkcs8', pkcs8, ALGORITHM, false, ['sign']),
    publicKey: await webcrypto.subtle.importKey('spki', spki, ALGORITHM, true, ['verify']),
  }
}

function pemOf(data: x509.X509Certificate | x509.Pkcs10CertificateRequest): string {
  return `${data.toString('pem')}\n`
}
