// Reads the TLS files of a connection to etcd: key, certificate and CA.

import { createPrivateKey, type KeyObject, X509Certificate } from 'node:crypto'
import { FlanneletteError, usageError } from '../../../base/errors.ts'
import { fileProblem } from '../../../base/own-file.ts'
import { readTextFile } from '../../../base/text-input.ts'
import type { EtcdOptions } from '../../../config/etcd-options.ts'
import { WRITE_TLS_FILES } from '../../../model/status/setup-remedies.ts'
import { certificatesIn } from '../tls-trust.ts'

/** Texts in PEM form. */
export interface TlsMaterial {
  /** `null`: the CAs of the system. */
  readonly ca: string | null
  readonly key?: string
  /** The client's certificate, then its intermediates. */
  readonly cert?: string
}

export type TlsFiles = Pick<EtcdOptions, 'keyFile' | 'certFile' | 'caFile' | 'pem' | 'setupRole'>

/**
 * Reads the files again for each connection, since certificates are renewed in place. They are checked here, since an
 * error inside TLS would contain neither flag nor file.
 * @throws FlanneletteError `usage` when a given file cannot be read, or key and certificate are not a pair; `input-too-large`;
 * `store-unreadable` for such a pair on a node of `init` or `join`
 */
export function readTlsMaterial({ keyFile, certFile, caFile, pem, setupRole }: TlsFiles): TlsMaterial {
  if (pem !== undefined) return pem
  const ca = caFile === null ? null : readCertificates(caFile, '--etcd-cafile')
  if (keyFile === null || certFile === null) return { ca }
  const key = readPem(keyFile, '--etcd-keyfile')
  const cert = readCertificates(certFile, '--etcd-certfile')
  if (new X509Certificate(cert).checkPrivateKey(parseKey(key, keyFile))) return { ca, key, cert }
  const message = `--etcd-keyfile ${keyFile} is not the key of the certificate in --etcd-certfile ${certFile}`
  if (setupRole === undefined) throw usageError(message, 'Use the key that belongs to this certificate.')
  // A power cut during `init` or `join` leaves such a pair. The node goes on forwarding, as it does without its store.
  throw new FlanneletteError('store-unreadable', message, { remedy: WRITE_TLS_FILES[setupRole], retryable: true })
}

/** Returns the URL to which a client of the endpoint connects, and its TLS files. */
export function targetOf(endpoint: string, options: EtcdOptions): { url: string; files: TlsFiles } {
  const { shortcut } = options
  if (shortcut?.endpoint !== endpoint) return { url: endpoint, files: options }
  return { url: shortcut.url, files: { ...options, pem: shortcut.pem } }
}

function readCertificates(path: string, flag: string): string {
  const certificates = certificatesIn(readPem(path, flag))
  if (certificates.length === 0)
    throw usageError(`${flag} ${path} contains no certificate`, `Set ${flag} to a certificate in PEM format.`)
  return `${certificates.join('\n')}\n`
}

function parseKey(pem: string, path: string): KeyObject {
  try {
    // Without a passphrase OpenSSL may ask for one on the terminal.
    return createPrivateKey({ key: pem, passphrase: '' })
  } catch (cause) {
    const message = `--etcd-keyfile ${path} contains no unencrypted private key`
    throw new FlanneletteError('usage', message, {
      remedy: 'Set --etcd-keyfile to a private key in PEM format that has no passphrase.',
      cause,
    })
  }
}

function readPem(path: string, flag: string): string {
  let text: string
  try {
    text = readTextFile(path, 'certificate')
  } catch (error) {
    if (error instanceof FlanneletteError) throw error
    const message = `${flag} ${path} cannot be read: ${fileProblem(error)}`
    throw new FlanneletteError('usage', message, { remedy: 'Check the path and its permissions.', cause: error })
  }
  if (!text.includes('-----BEGIN ')) throw usageError(`${flag} ${path} contains no PEM`, 'Use a file in PEM format.')
  // OpenSSL refuses the indentation of a block that was copied from YAML.
  return text.replace(/^[ \t]+|\r(?=\n)/gm, '')
}
