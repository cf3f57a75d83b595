// Makes the CA of a store and the certificates of its members with openssl.
//
// Certificates are valid from 1970 and do not expire (RFC 5280, 4.1.2.5): nothing renews them, and small hosts boot without
// the time. Only `openssl ca` sets a start date before OpenSSL 3.4.
import { createPrivateKey, generateKeyPairSync, X509Certificate } from 'node:crypto'
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { isIP } from 'node:net'
import { usageError } from '../../base/errors.ts'
import { readOwnFile } from '../../base/own-file.ts'
import { sanitize } from '../../base/text.ts'
import { run } from '../../host/command.ts'
import { hostIn } from '../../model/state/store-members.ts'
import { httpsUrl, storePaths, writePrivateFile } from '../etcd/layout.ts'
import { newPassword } from './token.ts'

const DNS_NAME = /^(?=.{1,253}$)[a-z0-9]([a-z0-9-]*[a-z0-9])?(\.[a-z0-9]([a-z0-9-]*[a-z0-9])?)*$/i

const CA_EXTENSIONS = ['basicConstraints = critical, CA:true, pathlen:0', 'keyUsage = critical, keyCertSign']
/** A member is also a client of the other members. */
const MEMBER_EXTENSIONS = [
  'basicConstraints = critical, CA:false',
  'keyUsage = critical, digitalSignature',
  'extendedKeyUsage = serverAuth, clientAuth',
  'authorityKeyIdentifier = keyid',
]

export const LOOPBACK_NAMES = ['127.0.0.1', '::1', 'localhost']

const MEMBER_SUBJECT = 'flannelette etcd'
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
  const subject = `flannelette CA ${newPassword().slice(0, 8)}`
  writePrivateFile(ca, await sign(directory, { key, subject, extensions: CA_EXTENSIONS, issuer: ['-selfsign'] }))
}

/**
 * Writes key, chain and CA of a member below `target`, unless its certificate has all the names already. The chain ends with
 * the CA, which is how `join` gets it. The key stays, so that a running etcd never reads a key of another certificate.
 * @throws FlanneletteError `usage` for a name that is neither an address nor a DNS name, `host-command`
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
  const extensions = memberExtensions([...names, ...earlier.filter((name) => !dropped.includes(name))])
  const certificate = await sign(directory, { key, subject: MEMBER_SUBJECT, extensions, issuer: ['-cert', ca] })
  writePrivateFile(memberKey, key)
  writePrivateFile(memberCa, caPem)
  writePrivateFile(memberChain, certificate + caPem)
}

export function certificateRequest(directory: string): Promise<string> {
  const key = storePaths(directory).memberKey
  return run(['openssl', 'req', '-new', '-config', '/dev/null', '-subj', `/CN=${MEMBER_SUBJECT}`, '-key', key])
}

/** Returns a member's certificate for the key of a request. The names and extensions of the request do not count. */
export function signRequest(directory: string, request: string, names: readonly string[]): Promise<string> {
  const issuer = ['-cert', storePaths(directory).ca]
  return sign(directory, { request, subject: MEMBER_SUBJECT, extensions: memberExtensions(names), issuer })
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

function memberExtensions(names: readonly string[]): string[] {
  const alternatives = [...new Set(names)].map((name) => `${isIP(name) === 0 ? 'DNS' : 'IP'}:${name}`)
  return [...MEMBER_EXTENSIONS, `subjectAltName = ${alternatives.join(', ')}`]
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

function newKey(): string {
  const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'prime256v1' })
  return privateKey.export({ type: 'pkcs8', format: 'pem' }).toString()
}

/** With the subject's private key, or with a request that the subject has made; both in PEM form. */
type SigningRequest = ({ readonly key: string } | { readonly request: string }) & {
  readonly subject: string
  /** Lines of x509v3_config(5). */
  readonly extensions: readonly string[]
  /** Arguments of `openssl ca` that name the issuer. */
  readonly issuer: readonly string[]
}

async function sign(directory: string, signing: SigningRequest): Promise<string> {
  const { subject, extensions, issuer } = signing
  const work = mkdtempSync(`${directory}/.openssl-`)
  try {
    writeFileSync(`${work}/index`, '')
    writeFileSync(`${work}/config`, opensslConfig(work, subject, extensions))
    const config = ['-config', `${work}/config`]
    if ('key' in signing) {
      writeFileSync(`${work}/key`, signing.key, { mode: 0o600 })
      await run(['openssl', 'req', '-new', ...config, '-key', `${work}/key`, '-out', `${work}/request`])
    } else {
      writeFileSync(`${work}/request`, signing.request)
    }
    await run([
      ...['openssl', 'ca', '-batch', '-notext', '-rand_serial', '-subj', `/CN=${subject}`, ...config],
      ...['-keyfile', storePaths(directory).caKey, ...issuer],
      ...['-startdate', '19700101000000Z', '-enddate', '99991231235959Z'],
      ...['-in', `${work}/request`, '-out', `${work}/certificate`],
    ])
    return readFileSync(`${work}/certificate`, 'utf8')
  } finally {
    rmSync(work, { recursive: true, force: true })
  }
}

function opensslConfig(work: string, subject: string, extensions: readonly string[]): string {
  return `[req]
prompt = no
distinguished_name = subject
[subject]
commonName = ${subject}
[ca]
default_ca = issuer
[issuer]
database = "${work}/index"
serial = "${work}/serial"
new_certs_dir = "${work}"
default_md = sha256
policy = policy
x509_extensions = extensions
[policy]
commonName = supplied
[extensions]
subjectKeyIdentifier = hash
${extensions.join('\n')}
`
}
