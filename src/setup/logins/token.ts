// The token of `join`: `FLT3_PIN_SEED_END_SIGNATURE_CHECK`, in hexadecimal digits. PIN is the SHA-256 fingerprint of the CA's
// certificate. SEED gives the token's key, user and password. END is its expiry in seconds since 1970, or 0, and SIGNATURE
// completes its certificate. CHECK tells a token that was copied wrongly from one that has ended. Every host derives the
// certificate and the login, so that derivation is a part of the format.
//
// `FLT1_PIN_…` and `FLT2_PIN_…` are tokens of 0.11.0 or older. They admit no host, but their PIN still tells the network.

import { createHash, randomBytes, X509Certificate } from 'node:crypto'
import { existsSync } from 'node:fs'
import { FlanneletteError, usageError } from '../../base/errors.ts'
import { fileProblem } from '../../base/own-file.ts'
import { FIRST_HOST, sh, step } from '../../base/remedy.ts'
import { readStandardInput, readTextFile } from '../../base/text-input.ts'
import type { Environment } from '../../config/flag-values.ts'
import { GIVE_TOKEN } from '../changes/common-steps.ts'

export interface AdmissionToken {
  readonly pin: string
  readonly seed: string
  /** In whole seconds. `null`: never. */
  readonly expiresAtMs: number | null
  readonly signature: string
}

interface OutdatedToken {
  readonly pin: string
}

export type JoinToken = AdmissionToken | OutdatedToken

const PIN_AND_SEED = '[0-9a-f]{64}_[0-9a-f]{32}'
const BODIES = [
  `FLT1_${PIN_AND_SEED}_[0-9a-f]{32}`,
  `FLT2_${PIN_AND_SEED}_[0-9a-f]{32}_[0-9a-f]+`,
  `FLT3_${PIN_AND_SEED}_[0-9a-f]{1,9}_[0-9a-f]{128}`,
]
const TOKENS = new RegExp(`(?:${BODIES.join('|')})_[0-9a-f]{8}`, 'g')
const TOKEN_START = /FLT[123]_/
const PRINT_AGAIN = step('Print the token, and copy it again.', sh`flannelette token`, FIRST_HOST)

/** Returns 128 random bits as hexadecimal digits, which need no quotes in a shell or in a unit's variables. */
export function newPassword(): string {
  return randomBytes(16).toString('hex')
}

/** Returns the pin of a certificate in PEM or DER form. */
export function pinOf(certificate: string | Buffer): string {
  return sha256(new X509Certificate(certificate).raw)
}

export function formatToken({ pin, seed, expiresAtMs, signature }: AdmissionToken): string {
  const body = `FLT3_${pin}_${seed}_${((expiresAtMs ?? 0) / 1000).toString(16)}_${signature}`
  return `${body}_${checkOf(body)}`
}

/** @throws FlanneletteError `usage`, without any part of the text */
export function parseToken(text: string): JoinToken {
  const [version, pin = '', seed = '', third = '', fourth = ''] = findToken(text).split('_')
  if (version !== 'FLT3') return { pin }
  return { pin, seed, expiresAtMs: Number.parseInt(third, 16) * 1000 || null, signature: fourth }
}

/** Returns the name of the token in the store, and its login. */
export function tokenLogin(seed: string): { id: string; username: string; password: string } {
  const id = sha256(`name ${seed}`).slice(0, 16)
  return { id, username: tokenUser(id), password: sha256(`password ${seed}`).slice(0, 32) }
}

export function tokenUser(id: string): string {
  return `token-${id}`
}

/**
 * Returns the one token in a text. Mail and chat wrap, quote and escape a token, and put words around it. Its check digits
 * prove that dropping all other characters has restored it.
 * @throws FlanneletteError `usage`
 */
function findToken(text: string): string {
  const plain = text.replace(/\W/g, '')
  const [token, other] = new Set(plain.match(TOKENS)?.filter(hasRightCheck))
  if (other !== undefined) throw usageError('several different tokens are given', 'Give only the token for this host.')
  if (token !== undefined) return token
  if (TOKEN_START.test(plain)) throw usageError('the token is incomplete, or has a wrong character', PRINT_AGAIN)
  throw usageError('the token does not begin with FLT3_', PRINT_AGAIN)
}

function hasRightCheck(token: string): boolean {
  const end = token.lastIndexOf('_')
  return checkOf(token.slice(0, end)) === token.slice(end + 1)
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
    throw usageError('--token and --token-file are both given', 'Give only one of them.')
  }
  const text = (tokenFile === undefined ? (token ?? environment.FLANNELETTE_TOKEN ?? '') : fileText(tokenFile)).trim()
  if (text === '') {
    throw usageError(
      tokenFile === undefined ? 'no token is given' : 'the file given with --token-file is empty',
      GIVE_TOKEN,
    )
  }
  return findToken(text)
}

function fileText(path: string): string {
  if (TOKEN_START.test(path) && !existsSync(path)) {
    throw usageError('--token-file is given a token, not a path', 'Use --token instead.')
  }
  try {
    return path === '-' ? readStandardInput('secret') : readTextFile(path, 'secret')
  } catch (cause) {
    if (cause instanceof FlanneletteError) throw cause
    const message = `--token-file cannot be read: ${fileProblem(cause)}`
    throw new FlanneletteError('usage', message, { remedy: 'Check the path and its permissions.', cause })
  }
}

function checkOf(body: string): string {
  return sha256(body).slice(0, 8)
}

function sha256(data: string | Buffer): string {
  return createHash('sha256').update(data).digest('hex')
}
