// Which servers a TLS client of a store trusts, by the rules of Go's crypto/tls that flanneld, etcdctl and kubectl follow.
import { X509Certificate } from 'node:crypto'
import { readdirSync, statSync } from 'node:fs'
import { isIP } from 'node:net'
import { join } from 'node:path'
import { type ConnectionOptions, checkServerIdentity, type PeerCertificate, rootCertificates } from 'node:tls'
import { orNull } from '../../base/or-null.ts'
import { readTextFile } from '../../base/text-input.ts'

/** Paths of the list of CAs on Debian, Fedora, SUSE and Alpine. */
const SYSTEM_LISTS = [
  '/etc/ssl/certs/ca-certificates.crt',
  '/etc/pki/tls/certs/ca-bundle.crt',
  '/etc/ssl/ca-bundle.pem',
  '/etc/ssl/cert.pem',
]

/** The beginning of the name of a CA that `init` has made. */
export const OWN_CA_NAME = 'flannelette CA'

export type TlsTrust = Required<
  Pick<ConnectionOptions, 'ca' | 'allowPartialTrustChain' | 'servername' | 'checkServerIdentity'>
>

/**
 * Returns options for `tls.connect` and `https.request`.
 * @param server the name or address that the server's certificate must contain; an IPv6 address may have brackets
 * @param caText the content of a CA file, which replaces the CAs of the system; `null` for those
 */
export function tlsTrust(server: string, caText: string | null): TlsTrust {
  const host = server.replace(/^\[(.*)\]$/, '$1')
  const isAddress = isIP(host) !== 0
  return {
    ca: caText === null ? systemRoots() : certificatesIn(caText),
    // Each certificate of the list is trusted: also an intermediate without its root, and the server's own.
    allowPartialTrustChain: true,
    // RFC 6066 allows no address as server name, and Node 26 refuses it. The empty name sends none.
    servername: isAddress ? '' : host,
    checkServerIdentity: (_, certificate) => (isAddress ? checkAddress : checkName)(host, certificate),
  }
}

/** In TLS 1.2 the server's alert about the client's certificate comes before the client has verified the server. */
const OTHER_CA =
  /self.signed certificate|unable to (verify|get local issuer)|certificate signature failure|alert (bad certificate|unknown ca)/

/** Returns whether a handshake has failed because the two ends do not have the same CA. */
export function hasOtherCa(error: unknown): boolean {
  return OTHER_CA.test(String(error))
}

/** Returns the readable certificates of a PEM text. OpenSSL alone would ignore all after a damaged one. */
export function certificatesIn(text: string): string[] {
  return pemBlocks(text).filter((block) => orNull(() => new X509Certificate(block)) !== null)
}

function pemBlocks(text: string): string[] {
  return text.match(/-----BEGIN CERTIFICATE-----[^-]*-----END CERTIFICATE-----/g) ?? []
}

/** The CA of `init` certifies only the members of one store, so any name that leads to one of them is right. */
function checkName(name: string, certificate: PeerCertificate): Error | undefined {
  return String(certificate.issuer.CN).startsWith(`${OWN_CA_NAME} `)
    ? undefined
    : checkServerIdentity(name, certificate)
}

/** Some releases of Node treat an IPv6 address as a DNS name in their own check. */
function checkAddress(address: string, { raw, subjectaltname }: PeerCertificate): Error | undefined {
  if (new X509Certificate(raw).checkIP(address) !== undefined) return undefined
  const message = `the address ${address} is not among the names of the certificate (${subjectaltname ?? 'none'})`
  return Object.assign(new Error(message), { code: 'ERR_TLS_CERT_ALTNAME_INVALID' })
}

/** The CAs in `SSL_CERT_FILE` or the system's list, in `SSL_CERT_DIR` and in `NODE_EXTRA_CA_CERTS`; Node's without a list. */
function systemRoots(): string[] {
  const { SSL_CERT_FILE = '', SSL_CERT_DIR = '', NODE_EXTRA_CA_CERTS = '' } = process.env
  const list = [SSL_CERT_FILE, ...SYSTEM_LISTS].reduce((found: string[], path) => {
    return found.length > 0 ? found : blocksOf(path)
  }, [])
  const further = [...SSL_CERT_DIR.split(':').flatMap(filesIn), NODE_EXTRA_CA_CERTS].flatMap(blocksOf)
  return [...new Set([...(list.length > 0 ? list : rootCertificates), ...further])]
}

/** As in Go, a list that is missing or unreadable contributes nothing; nor does one past the limit of its size. */
function blocksOf(path: string): string[] {
  const text = orNull(() => (statSync(path).isFile() ? readTextFile(path, 'certificate') : null))
  return pemBlocks(text ?? '')
}

function filesIn(directory: string): string[] {
  const names = orNull(() => readdirSync(directory)) ?? []
  return names.map((name) => join(directory, name))
}
