// Signs the certificates of the CA and of members. The library is large, so this file is imported on demand.
//
// All are valid from 1970 and do not expire (RFC 5280, 4.1.2.5): nothing renews them, and small hosts boot without the time.
import 'reflect-metadata'
import { createPrivateKey, createPublicKey, type KeyObject, webcrypto } from 'node:crypto'
import { isIP } from 'node:net'
import * as x509 from '@peculiar/x509'

const ALGORITHM = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' }
const VALIDITY = { notBefore: new Date(0), notAfter: new Date('9999-12-31T23:59:59Z') }
const MEMBER_SUBJECT = 'CN=flannelette etcd'

/** Texts in PEM form, as all private keys and certificates of this file. */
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

/** Returns a member's certificate for a public key. */
export async function signMember(ca: Signer, key: KeyObject, names: readonly string[]): Promise<string> {
  const publicKey = new x509.PublicKey(key.export({ type: 'spki', format: 'der' }))
  const issuer = new x509.X509Certificate(ca.certificate)
  const alternatives = [...new Set(names)].map((value) => ({ type: isIP(value) === 0 ? 'dns' : 'ip', value }) as const)
  const certificate = await x509.X509CertificateGenerator.create({
    subject: MEMBER_SUBJECT,
    issuer: issuer.subjectName,
    publicKey,
    signingKey: (await importKeys(ca.key)).privateKey,
    signingAlgorithm: ALGORITHM,
    ...VALIDITY,
    extensions: [
      new x509.BasicConstraintsExtension(false, undefined, true),
      new x509.KeyUsagesExtension(x509.KeyUsageFlags.digitalSignature, true),
      // A member is also a client of the other members.
      new x509.ExtendedKeyUsageExtension([x509.ExtendedKeyUsage.serverAuth, x509.ExtendedKeyUsage.clientAuth]),
      await x509.SubjectKeyIdentifierExtension.create(publicKey),
      await x509.AuthorityKeyIdentifierExtension.create(issuer.publicKey),
      new x509.SubjectAlternativeNameExtension(alternatives),
    ],
  })
  return pemOf(certificate)
}

async function importKeys(pem: string): Promise<webcrypto.CryptoKeyPair> {
  const pkcs8 = createPrivateKey(pem).export({ type: 'pkcs8', format: 'der' })
  const spki = createPublicKey(pem).export({ type: 'spki', format: 'der' })
  return {
    privateKey: await webcrypto.subtle.importKey('pkcs8', pkcs8, ALGORITHM, false, ['sign']),
    publicKey: await webcrypto.subtle.importKey('spki', spki, ALGORITHM, true, ['verify']),
  }
}

function pemOf(data: x509.X509Certificate): string {
  return `${data.toString('pem')}\n`
}
