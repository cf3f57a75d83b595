// The files of the CA of a store, and of the certificates of its members.
import { createPrivateKey, createPublicKey, generateKeyPairSync, type KeyObject, X509Certificate } from 'node:crypto'
import { existsSync } from 'node:fs'
import { isIP } from 'node:net'
import { usageError } from '../../base/errors.ts'
import { readOwnFile } from '../../base/own-file.ts'
import { sanitize } from '../../base/text.ts'
import { OWN_CA_NAME } from '../../daemon/store/tls-trust.ts'
import { hostIn } from '../../model/state/store-members.ts'
import { httpsUrl, storePaths, writePrivateFile } from '../etcd/layout.ts'
import { newPassword } from './token.ts'

const DNS_NAME = /^(?=.{1,253}$)[a-z0-9]([a-z0-9-]*[a-z0-9])?(\.[a-z0-9]([a-z0-9-]*[a-z0-9])?)*$/i

export const LOOPBACK_NAMES = ['127.0.0.1', '::1', 'localhost']

/** Earlier IPv4 addresses that a certificate keeps, the latest first. A host may get another one at each boot. */
const MAX_ADDRESSES = 64

/** Returns whether a certificate can contain the text as an address or a DNS name. */
export function isCertifiable(name: string): boolean {
  return isIP(name) === 0 ? DNS_NAME.test(name) : !name.includes('%')
}

export async function createCa(directory: string): Promise<void> {
  const { ca, caKey } = storePaths(directory)
  const key = newKey()
  writePrivateFile(caKey, key)
  const { signCa } = await import('./x509.ts')
  writePrivateFile(ca, await signCa(`${OWN_CA_NAME} ${newPassword().slice(0, 8)}`, key))
}

/**
 * Writes key, chain and CA of a member below `target`, unless its certificate has all the names already. The chain ends with
 * the CA, which is how `join` gets it. The key stays, so that a running etcd never reads a key of another certificate.
 * @throws FlanneletteError `usage` for a name that is neither an address nor a DNS name
 */
export async function certifyMember(directory: string, target: string, names: readonly string[]): Promise<void> {
  const wrong = names.find((name) => !isCertifiable(name))
  if (wrong !== undefined) {
    throw usageError(
      `"${sanitize(wrong)}" is neither an IP address nor a DNS name`,
      'Give an address or a name without a port or a prefix length.',
    )
  }
  const { ca } = storePaths(directory)
  const { memberKey, memberChain, memberCa } = storePaths(target)
  const caPem = readOwnFile(ca, 'certificate')
  const hasFiles = [memberKey, memberChain, memberCa].every((path) => existsSync(path))
  const previous = hasFiles ? new X509Certificate(readOwnFile(memberChain, 'certificate')) : null
  if (previous !== null && covers(previous, caPem, names)) return
  const key = hasFiles ? readOwnFile(memberKey, 'certificate') : newKey()
  // Nodes may use any name of the previous certificate.
  const earlier = previous === null ? [] : namesIn(previous)
  const addresses = earlier.filter((name) => isIP(name) === 4 && name !== '127.0.0.1')
  const dropped = addresses.slice(MAX_ADDRESSES)
  const wanted = [...names, ...earlier.filter((name) => !dropped.includes(name))]
  const certificate = await certifyKey(directory, createPublicKey(key), wanted)
  writePrivateFile(memberKey, key)
  writePrivateFile(memberCa, caPem)
  writePrivateFile(memberChain, certificate + caPem)
}

/** Resolves with a member's certificate from the CA in `directory`. */
export async function certifyKey(directory: string, key: KeyObject, names: readonly string[]): Promise<string> {
  const { signMember } = await import('./x509.ts')
  const { ca, caKey } = storePaths(directory)
  const signer = { certificate: readOwnFile(ca, 'certificate'), key: readOwnFile(caKey, 'certificate') }
  return signMember(signer, key, names)
}

/** Replaces the certificate of the member in `directory`. @throws FlanneletteError `usage` for one that it cannot use */
export function installCertificate(directory: string, certificatePem: string): void {
  const { memberKey, memberChain, memberCa } = storePaths(directory)
  const caPem = readOwnFile(memberCa, 'certificate')
  const certificate = new X509Certificate(certificatePem)
  const key = createPrivateKey(readOwnFile(memberKey, 'certificate'))
  if (!covers(certificate, caPem, []) || !certificate.checkPrivateKey(key)) {
    throw usageError('the new certificate was not issued by the CA for this member', 'Check the CA on the first host.')
  }
  writePrivateFile(memberChain, certificate.toString() + caPem)
}

function covers(certificate: X509Certificate, caPem: string, names: readonly string[]): boolean {
  return certificate.verify(new X509Certificate(caPem).publicKey) && names.every((name) => hasName(certificate, name))
}

export function hasName(certificate: X509Certificate, name: string): boolean {
  return (isIP(name) === 0 ? certificate.checkHost(name) : certificate.checkIP(name)) !== undefined
}

function namesIn({ subjectAltName = '' }: X509Certificate): string[] {
  const names = subjectAltName.split(', ').map((entry) => entry.replace(/^(DNS|IP Address):/, ''))
  // OpenSSL writes an IPv6 address in full, which would be listed again beside its short form.
  const inShortForm = (name: string) => (isIP(name) === 6 ? hostIn(httpsUrl(name, 1)) : name)
  return names.filter(isCertifiable).map(inShortForm)
}

export function newKey(): string {
  const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'prime256v1' })
  return privateKey.export({ type: 'pkcs8', format: 'pem' }).toString()
}
