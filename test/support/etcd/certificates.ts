// Certificates made by openssl: a CA, a server on loopback, a client, and a client of another CA that the server does not
// know.
import { execFileSync } from 'node:child_process'
import { appendFileSync, readFileSync, writeFileSync } from 'node:fs'
import type { TlsFiles } from './etcd-server.ts'

export interface Certificates {
  readonly server: TlsFiles
  readonly client: TlsFiles
  /** A client's certificate of another CA. */
  readonly unknown: TlsFiles
}

/** `addresses`: further IP addresses of the server. */
export function makeCertificates(directory: string, addresses: readonly string[] = []): Certificates {
  const ca = makeCa(directory, 'ca')
  const other = makeCa(directory, 'other')
  return {
    server: issue(directory, 'server', ca, ['subjectAltName=IP:127.0.0.1,DNS:localhost', ...addresses].join(',IP:')),
    client: issue(directory, 'client', ca, 'extendedKeyUsage=clientAuth'),
    unknown: issue(directory, 'unknown', other, 'extendedKeyUsage=clientAuth'),
  }
}

export interface Chain {
  /** Its file holds the server's certificate and the intermediate; its `ca` is the root. */
  readonly server: TlsFiles
  readonly intermediate: string
  /** The server's certificate alone. */
  readonly leaf: string
  /** Another intermediate of the same root. */
  readonly sibling: string
}

/** A server on loopback, in both families, whose certificate is signed by an intermediate CA. */
export function makeChain(directory: string): Chain {
  const root = makeCa(directory, 'root')
  const intermediate = issue(directory, 'intermediate', root, 'basicConstraints=critical,CA:true')
  const sibling = issue(directory, 'sibling', root, 'basicConstraints=critical,CA:true')
  const leaf = issue(directory, 'leaf', intermediate, 'subjectAltName=IP:127.0.0.1,IP:::1,DNS:localhost')
  const cert = `${directory}/chain.pem`
  for (const part of [leaf, intermediate]) appendFileSync(cert, readFileSync(part.cert))
  const server = { ca: root.cert, cert, key: leaf.key }
  return { server, intermediate: intermediate.cert, leaf: leaf.cert, sibling: sibling.cert }
}

interface Ca {
  readonly key: string
  readonly cert: string
}

const NEW_KEY = ['-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:prime256v1', '-nodes']

function makeCa(directory: string, name: string): Ca {
  const key = `${directory}/${name}.key`
  const cert = `${directory}/${name}.pem`
  openssl('req', '-x509', ...NEW_KEY, '-days', '2', '-subj', `/CN=${name}`, '-keyout', key, '-out', cert)
  return { key, cert }
}

function issue(directory: string, name: string, ca: Ca, extension: string): TlsFiles {
  const path = (suffix: string) => `${directory}/${name}.${suffix}`
  writeFileSync(path('ext'), `${extension}\n`)
  openssl('req', '-new', ...NEW_KEY, '-subj', `/CN=${name}`, '-keyout', path('key'), '-out', path('csr'))
  const signed = ['-CA', ca.cert, '-CAkey', ca.key, '-CAcreateserial', '-days', '2', '-extfile', path('ext')]
  openssl('x509', '-req', '-in', path('csr'), ...signed, '-out', path('pem'))
  return { ca: ca.cert, cert: path('pem'), key: path('key') }
}

function openssl(...args: string[]): void {
  // Loading the machine's CAs would take most of the time.
  const env = { ...process.env, SSL_CERT_FILE: '/dev/null' }
  execFileSync('openssl', args, { env, stdio: ['ignore', 'ignore', 'pipe'] })
}
