// Makes the CA of a store and the certificates of its members with openssl.
//
// Certificates are valid from 1970 and do not expire (RFC 5280, 4.1.2.5): nothing renews them, and small hosts boot without
// the time. Only `openssl ca` sets a start date before OpenSSL 3.4.
import { generateKeyPairSync, X509Certificate } from 'node:crypto'
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { isIP } from 'node:net'
import { usageError } from '../../base/errors.ts'
import { readOwnFile } from '../../base/own-file.ts'
import { sanitize } from '../../base/text.ts'
import { run } from '../../host/command.ts'
import { storePaths, writePrivateFile } from './layout.ts'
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

/** Returns whether a certificate can contain the text as an address or a DNS name. */
export function isCertifiable(name: string): boolean {
  return isIP(name) === 0 ? DNS_NAME.test(name) : !name.includes('%')
}

/** Writes a new CA into the directory of a store. */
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
    throw usageError(`"${sanitize(wrong)}" is neither an IP address nor a DNS name`, 'give one without a port')
  }
  const { ca } = storePaths(directory)
  const { memberKey, memberChain, memberCa } = storePaths(target)
  const caPem = readOwnFile(ca, 'certificate')
  const hasFiles = [memberKey, memberChain, memberCa].every((path) => existsSync(path))
  const previous = hasFiles ? new X509Certificate(readOwnFile(memberChain, 'certificate')) : null
  if (previous !== null && covers(previous, caPem, names)) return
  const key = hasFiles ? readOwnFile(memberKey, 'certificate') : newKey()
  // Nodes may use any name of the previous certificate.
  const all = [
    ...(previous === null ? [] : namesIn(previous)),
    ...names.filter((name) => !previous || !hasName(previous, name)),
  ]
  const alternatives = [...new Set(all)].map((name) => `${isIP(name) === 0 ? 'DNS' : 'IP'}:${name}`)
  const extensions = [...MEMBER_EXTENSIONS, `subjectAltName = ${alternatives.join(', ')}`]
  const certificate = await sign(directory, { key, subject: 'flannelette etcd', extensions, issuer: ['-cert', ca] })
  writePrivateFile(memberKey, key)
  writePrivateFile(memberCa, caPem)
  writePrivateFile(memberChain, certificate + caPem)
}

function covers(certificate: X509Certificate, caPem: string, names: readonly string[]): boolean {
  return certificate.verify(new X509Certificate(caPem).publicKey) && names.every((name) => hasName(certificate, name))
}

function hasName(certificate: X509Certificate, name: string): boolean {
  return (isIP(name) === 0 ? certificate.checkHost(name) : certificate.checkIP(name)) !== undefined
}

function namesIn({ subjectAltName = '' }: X509Certificate): string[] {
  const names = subjectAltName.split(', ').map((entry) => entry.replace(/^(DNS|IP Address):/, ''))
  return names.filter(isCertifiable)
}

function newKey(): string {
  const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'prime256v1' })
  return privateKey.export({ type: 'pkcs8', format: 'pem' }).toString()
}

interface SigningRequest {
  /** The subject's private key, PEM. */
  readonly key: string
  readonly subject: string
  /** Lines of x509v3_config(5). */
  readonly extensions: readonly string[]
  /** Arguments of `openssl ca` that name the issuer. */
  readonly issuer: readonly string[]
}

/** Returns a certificate that is signed with the CA's key. */
async function sign(directory: string, { key, subject, extensions, issuer }: SigningRequest): Promise<string> {
  const work = mkdtempSync(`${directory}/.openssl-`)
  try {
    writeFileSync(`${work}/index`, '')
    writeFileSync(`${work}/key`, key, { mode: 0o600 })
    writeFileSync(`${work}/config`, opensslConfig(work, subject, extensions))
    const config = ['-config', `${work}/config`]
    await run(['openssl', 'req', '-new', ...config, '-key', `${work}/key`, '-out', `${work}/request`])
    await run([
      ...['openssl', 'ca', '-batch', '-notext', '-rand_serial', ...config],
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
