// How a host gets its login. It writes a request under a key that only its token may write, and the keeper of the first host
// replaces the request by the answer. The host's key stays on the host, and only that key opens the password in the answer.
//
// All holders of one token share its keys, so a request is signed, and an answer is checked as outside text.

import {
  createHash,
  createPrivateKey,
  createPublicKey,
  diffieHellman,
  hkdfSync,
  type KeyObject,
  sign,
  verify,
  X509Certificate,
} from 'node:crypto'
import { formatPrefix, type Prefix, parseIpPrefix } from '../../../dataplane/index.ts'
import { FlanneletteError } from '../../base/errors.ts'
import { isHostName } from '../../base/host-name.ts'
import { parseJsonObject } from '../../base/json-object.ts'
import { orNull } from '../../base/or-null.ts'
import { FIRST_HOST, placeholder, type Remedy, sh, step, steps } from '../../base/remedy.ts'
import { sanitize } from '../../base/text.ts'
import { parseInvitedUser } from '../../config/invited-user.ts'
import { type KeyRange, type KeyValue, keysUnder } from '../../daemon/store/etcd/calls.ts'
import type { Lease } from '../../model/lease/lease.ts'
import { fromWritten, toWritten, type WrittenLease } from '../../model/state/state-directory.ts'
import { REMOVE_NODE } from '../../model/status/setup-remedies.ts'
import type { Login } from '../etcd/client.ts'

/** The user who asks follows, and then the name of the host's key. */
export const REQUESTS_PREFIX = '/flannelette/login-requests/'
/** See docs/formats.md. */
const VERSION = 1

/** What a host asks for. */
export interface Application {
  readonly name: string
  /** True if `invite` has given it the name, in a store that is lost or has gone back. */
  readonly isNamed?: boolean
  /** The subnets that it has, or whose holder it replaces. Empty: any. */
  readonly subnets: readonly Prefix[]
  /** True if it takes the place of the holder of those subnets. Otherwise it gets them only if they are free. */
  readonly replaces: boolean
  /** The other nodes of a lost store, for a new store that has none. */
  readonly peers?: readonly RememberedPeer[]
}

export interface RememberedPeer {
  readonly lease: Lease
  readonly name: string | null
}

export interface Applicant extends Application {
  /** See `publicKeyText`. */
  readonly key: string
}

export interface GrantedLogin extends Login {
  readonly certPem: string
}

/** An answer has only the name of the reason, because a remedy has commands. */
const REMEDIES = {
  running: steps(
    'Switch that host off.',
    step('Or remove it.', sh`flannelette remove-node ${placeholder('NAME')}`, FIRST_HOST),
  ),
  'not-confirmed': 'If this host replaces that host, add --same-host. Otherwise use another token.',
  invited: step('Join with the invitation of that host.', sh`flannelette invite ${placeholder('NAME')}`, FIRST_HOST),
  'out-of-subnets': REMOVE_NODE,
  other: step('Check the first host.', sh`flannelette doctor`, FIRST_HOST),
} satisfies Record<string, Remedy>

type Reason = keyof typeof REMEDIES

export class LoginRefusedError extends FlanneletteError {
  readonly reason: Reason

  constructor(reason: Reason, message: string) {
    super(reason === 'out-of-subnets' ? reason : 'setup-failed', message, { remedy: REMEDIES[reason] })
    this.reason = reason
  }
}

export function requestKeys(user: string): KeyRange {
  return keysUnder(`${REQUESTS_PREFIX}${user}/`)
}

/** Returns the public half of a key in PEM form, as DER in base64. */
export function publicKeyText(keyPem: string): string {
  return createPublicKey(keyPem).export({ type: 'spki', format: 'der' }).toString('base64')
}

export function publicKeyIn(text: string): KeyObject {
  return createPublicKey({ key: Buffer.from(text, 'base64'), type: 'spki', format: 'der' })
}

export function requestPath(user: string, key: string): string {
  return requestKeys(user).from + createHash('sha256').update(key).digest('hex').slice(0, 16)
}

export function formatRequest({ subnets, peers = [], ...wishes }: Application, user: string, keyPem: string) {
  const remembered = peers.map((peer) => ({ lease: toWritten(peer.lease), name: peer.name }))
  const key = publicKeyText(keyPem)
  const request = JSON.stringify({ ...wishes, user, key, subnets: subnets.map(formatPrefix), peers: remembered })
  const signature = sign('sha256', Buffer.from(request), keyPem).toString('base64')
  return JSON.stringify({ version: VERSION, request, signature })
}

/** Returns `null` for an answer, and for anything but a request that the holder of its key has signed. */
export function parseRequest({ key: path, value }: KeyValue): { user: string; applicant: Applicant } | null {
  const { version, request, signature } = parseJsonObject(value) ?? {}
  if (version !== VERSION || typeof request !== 'string') return null
  // Any step may fail for outside text.
  return orNull(() => {
    const { user, key, name, isNamed, subnets, replaces, peers } = JSON.parse(request)
    const publicKey = publicKeyIn(key)
    const isSigned = verify('sha256', Buffer.from(request), publicKey, Buffer.from(String(signature), 'base64'))
    const isOfCurve = publicKey.asymmetricKeyDetails?.namedCurve === 'prime256v1'
    if (!isSigned || !isOfCurve || path !== requestPath(user, key) || !isName(name)) return null
    const wanted = (subnets as string[]).slice(0, 2).flatMap((text) => parseIpPrefix(text) ?? [])
    const remembered = (peers as { lease: WrittenLease; name: unknown }[]).map((peer) => ({
      lease: fromWritten(peer.lease),
      name: isName(peer.name) ? peer.name : null,
    }))
    const applicant = { key, name, subnets: wanted, replaces: replaces === true, peers: remembered }
    return { user, applicant: isNamed === true ? { ...applicant, isNamed } : applicant }
  })
}

function isName(value: unknown): value is string {
  return typeof value === 'string' && isHostName(value)
}

/** @param caKeyPem the key of the CA */
export function formatAnswer(answer: GrantedLogin | LoginRefusedError, caKeyPem: string): string {
  if (answer instanceof LoginRefusedError) {
    return JSON.stringify({ version: VERSION, refusal: answer.reason, message: answer.message })
  }
  const { username, password, certPem } = answer
  const sealed = toggleSeal(password, certPem, caKeyPem, new X509Certificate(certPem).publicKey)
  return JSON.stringify({ version: VERSION, username, certificate: certPem, sealed })
}

/** Returns `null` for anything but an answer for this key. @throws LoginRefusedError */
export function parseAnswer(text: string, keyPem: string, caPem: string): GrantedLogin | null {
  const { version, refusal, message, username, certificate, sealed } = parseJsonObject(text) ?? {}
  if (version !== VERSION) return null
  if (typeof refusal === 'string') {
    const reason = Object.hasOwn(REMEDIES, refusal) ? (refusal as Reason) : 'other'
    throw new LoginRefusedError(reason, sanitize(String(message), 400))
  }
  const parsed = orNull(() => new X509Certificate(certificate as string))
  if (!parsed?.checkPrivateKey(createPrivateKey(keyPem)) || typeof sealed !== 'string') return null
  if (typeof username !== 'string' || parseInvitedUser(username) === null) return null
  const certPem = parsed.toString()
  return { username, certPem, password: toggleSeal(sealed, certPem, keyPem, new X509Certificate(caPem).publicKey) }
}

/** XOR with a pad from the shared secret (ECDH) of the host's key and the CA's. Each password has another certificate. */
function toggleSeal(hex: string, certPem: string, privateKeyPem: string, publicKey: KeyObject): string {
  const secret = diffieHellman({ privateKey: createPrivateKey(privateKeyPem), publicKey })
  const pad = Buffer.from(hkdfSync('sha256', secret, certPem, 'flannelette host login', 16))
  const bytes = Buffer.from(hex, 'hex')
  return Buffer.from(pad.map((byte, index) => byte ^ (bytes[index] ?? 0))).toString('hex')
}
