// The token of `join`: `FLT1_PIN_SEED_SECRET_CHECK`, in hexadecimal digits. PIN is the SHA-256 fingerprint of the CA's
// certificate, SEED gives the client certificate, and SECRET is the password of etcd's user `join`. CHECK tells a token that was
// copied wrongly from one that was replaced. Every host derives the client's key and certificate from SEED, so that derivation
// is a part of the format.
//
// An invitation is `FLT2_PIN_SEED_SECRET_USER_CHECK`. USER is the etcd user of that one host, and SECRET is its password.

import { createHash, randomBytes, X509Certificate } from 'node:crypto'
import { existsSync } from 'node:fs'
import { FlanneletteError, usageError } from '../../base/errors.ts'
import { fileProblem } from '../../base/own-file.ts'
import { FIRST_HOST, placeholder, sh, step, steps } from '../../base/remedy.ts'
import { readStandardInput, readTextFile } from '../../base/text-input.ts'
import type { Environment } from '../../config/flag-values.ts'
import { formatInvitee, type Invitee, parseInvitee } from '../../config/invited-user.ts'
import { GIVE_TOKEN } from '../changes/common-steps.ts'

export interface JoinToken {
  readonly pin: string
  readonly seed: string
  readonly secret: string
  /** The host of an invitation; absent in the shared token. */
  readonly invitee?: Invitee
}

const COMMON_PARTS = '[0-9a-f]{64}_[0-9a-f]{32}_[0-9a-f]{32}'
const TOKENS = new RegExp(`(?:FLT1_${COMMON_PARTS}|FLT2_${COMMON_PARTS}_[0-9a-f]+)_[0-9a-f]{8}`, 'g')
const TOKEN_START = /FLT[12]_/
const PRINT_AGAIN = steps(
  step('Print the token, and copy it again.', sh`flannelette token`, FIRST_HOST),
  step('For an invited host, print its invitation instead.', sh`flannelette invite ${placeholder('NAME')}`, FIRST_HOST),
)

/** Returns 128 random bits as hexadecimal digits, which need no quotes in a shell or in a unit's variables. */
export function newPassword(): string {
  return randomBytes(16).toString('hex')
}

/** Returns the pin of a certificate in PEM or DER form. */
export function pinOf(certificate: string | Buffer): string {
  return sha256(new X509Certificate(certificate).raw)
}

export function formatToken({ pin, seed, secret, invitee }: JoinToken): string {
  const parts = `${pin}_${seed}_${secret}`
  const user = invitee && Buffer.from(formatInvitee(invitee)).toString('hex')
  const body = user === undefined ? `FLT1_${parts}` : `FLT2_${parts}_${user}`
  return `${body}_${checkOf(body)}`
}

/** @throws FlanneletteError `usage`, without any part of the text */
export function parseToken(text: string): JoinToken {
  const [version, pin = '', seed = '', secret = '', user = ''] = findToken(text).split('_')
  if (version === 'FLT1') return { pin, seed, secret }
  const invitee = parseInvitee(Buffer.from(user, 'hex').toString())
  if (invitee === null) throw usageError('the invitation names no host', PRINT_AGAIN)
  return { pin, seed, secret, invitee }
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
  throw usageError('the token does not begin with FLT1_ or FLT2_', PRINT_AGAIN)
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
  return formatToken(parseToken(text))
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
