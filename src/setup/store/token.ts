// The token of `join`: `FLT1_PIN_SEED_SECRET_CHECK`, in hexadecimal digits. PIN is the SHA-256 fingerprint of the CA's
// certificate, SEED gives the client certificate, and SECRET is the password of etcd's user `join`. CHECK tells a token that was
// copied wrongly from one that was replaced.
import { createHash, randomBytes, X509Certificate } from 'node:crypto'
import { FlanneletteError, usageError } from '../../base/errors.ts'
import { readStandardInput, readTextFile } from '../../base/text-input.ts'
import type { Environment } from '../../config/flag-values.ts'

export interface JoinToken {
  readonly pin: string
  readonly seed: string
  readonly secret: string
}

const TOKEN = /^(FLT1_([0-9a-f]{64})_([0-9a-f]{32})_([0-9a-f]{32}))_([0-9a-f]{8})$/
const PRINT_AGAIN = 'copy it again from `flannelette token` on the first host'

/** Returns 128 random bits as hexadecimal digits, which need no quotes in a shell or in a unit's variables. */
export function newPassword(): string {
  return randomBytes(16).toString('hex')
}

/** Returns the pin of a certificate in PEM or DER form. */
export function pinOf(certificate: string | Buffer): string {
  return sha256(new X509Certificate(certificate).raw)
}

export function formatToken({ pin, seed, secret }: JoinToken): string {
  const body = `FLT1_${pin}_${seed}_${secret}`
  return `${body}_${checkOf(body)}`
}

/** @throws FlanneletteError `usage`, without any part of the text */
export function parseToken(text: string): JoinToken {
  const [, body, pin = '', seed = '', secret = '', check] = TOKEN.exec(text) ?? []
  if (body !== undefined && checkOf(body) === check) return { pin, seed, secret }
  if (text.startsWith('FLT1_')) throw usageError('the token is incomplete, or has a wrong character', PRINT_AGAIN)
  throw usageError('the token does not begin with FLT1_', PRINT_AGAIN)
}

/**
 * Returns the token of `--token`, of `--token-file` (`-` is standard input), or else of `FLANNELETTE_TOKEN`.
 * @throws FlanneletteError `usage` without a well-formed token, `input-too-large`
 */
export function readToken(
  { token, tokenFile }: { readonly token?: string | undefined; readonly tokenFile?: string | undefined },
  environment: Environment,
): string {
  if (token !== undefined && tokenFile !== undefined) {
    throw usageError('--token and --token-file are both given', 'give one of them')
  }
  const text = (tokenFile === undefined ? (token ?? environment.FLANNELETTE_TOKEN ?? '') : fileText(tokenFile)).trim()
  if (text === '') {
    const remedy = 'give --token, --token-file or FLANNELETTE_TOKEN; `flannelette token` on the first host prints it'
    throw usageError(tokenFile === undefined ? 'no token is given' : 'the file of --token-file is empty', remedy)
  }
  parseToken(text)
  return text
}

function fileText(path: string): string {
  if (path.startsWith('FLT1_')) throw usageError('--token-file is given a token, not a path', 'use --token')
  try {
    return path === '-' ? readStandardInput('secret') : readTextFile(path, 'secret')
  } catch (cause) {
    if (cause instanceof FlanneletteError) throw cause
    throw new FlanneletteError('usage', `--token-file cannot be read: ${(cause as Error).message}`, { cause })
  }
}

function checkOf(body: string): string {
  return sha256(body).slice(0, 8)
}

function sha256(data: string | Buffer): string {
  return createHash('sha256').update(data).digest('hex')
}
