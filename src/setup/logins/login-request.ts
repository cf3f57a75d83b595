// How a host gets its login: one request to the gate of the first host, with the certificate of a token. The host's key stays on
// the host. Every host can read the public keys of the others, so the request is signed.

import { createPublicKey, type KeyObject, sign, verify } from 'node:crypto'
import { formatPrefix, type Prefix, parseIpPrefix } from '../../../dataplane/index.ts'
import { FlanneletteError } from '../../base/errors.ts'
import { isHostName } from '../../base/host-name.ts'
import { parseJsonObject } from '../../base/json-object.ts'
import { orNull } from '../../base/or-null.ts'
import { FIRST_HOST, placeholder, type Remedy, sh, step, steps } from '../../base/remedy.ts'
import { sanitize } from '../../base/text.ts'
import { parseInvitedUser } from '../../config/invited-user.ts'
import type { Lease } from '../../model/lease/lease.ts'
import { fromWritten, toWritten, type WrittenLease } from '../../model/state/state-directory.ts'
import { REMOVE_NODE } from '../../model/status/setup-remedies.ts'
import type { Login } from '../etcd/client.ts'

/** What a host asks for. */
export interface Application {
  readonly name: string
  /** True if `invite` has given it the name, in a store that is lost. Only a repair may claim that. */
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
  'first-host': 'Join without --same-host.',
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

/** An uncompressed point of P-256, which has only one text. Node aborts when it is asked about the point at infinity. */
const KEY_TEXT = /^MFkwEwYHKoZIzj0CAQYIKoZIzj0DAQcDQgAE[A-Za-z0-9+/]{85}[AQgw]==$/

/** Returns a public key, or the public half of a key in PEM form, as DER in base64. */
export function publicKeyText(key: string | KeyObject): string {
  const publicKey = typeof key === 'string' ? createPublicKey(key) : key
  return publicKey.export({ type: 'spki', format: 'der' }).toString('base64')
}

export function publicKeyIn(text: string): KeyObject {
  return createPublicKey({ key: Buffer.from(text, 'base64'), type: 'spki', format: 'der' })
}

export function formatRequest({ subnets, peers = [], ...wishes }: Application, keyPem: string): string {
  const remembered = peers.map((peer) => ({ lease: toWritten(peer.lease), name: peer.name }))
  const key = publicKeyText(keyPem)
  const request = JSON.stringify({ ...wishes, key, subnets: subnets.map(formatPrefix), peers: remembered })
  return JSON.stringify({ request, signature: sign('sha256', Buffer.from(request), keyPem).toString('base64') })
}

/** Returns `null` for anything but a request that the holder of its key has signed. */
export function parseRequest(text: string): Applicant | null {
  // Any step may fail for outside text.
  return orNull(() => {
    const { request, signature } = JSON.parse(text)
    const { key, name, isNamed, subnets, replaces, peers } = JSON.parse(request)
    if (!KEY_TEXT.test(key) || !isName(name)) return null
    if (!verify('sha256', Buffer.from(request), publicKeyIn(key), Buffer.from(String(signature), 'base64'))) return null
    const wanted = (subnets as string[]).slice(0, 2).flatMap((subnet) => parseIpPrefix(subnet) ?? [])
    const remembered = (peers as { lease: WrittenLease; name: unknown }[]).map((peer) => ({
      lease: fromWritten(peer.lease),
      name: isName(peer.name) ? peer.name : null,
    }))
    const applicant = { key, name, subnets: wanted, replaces: replaces === true, peers: remembered }
    return isNamed === true ? { ...applicant, isNamed } : applicant
  })
}

function isName(value: unknown): value is string {
  return typeof value === 'string' && isHostName(value)
}

export function formatAnswer(answer: GrantedLogin | LoginRefusedError): string {
  const isRefusal = answer instanceof LoginRefusedError
  return JSON.stringify(isRefusal ? { refusal: answer.reason, message: answer.message } : answer)
}

/** @throws LoginRefusedError */
export function parseAnswer(text: string): GrantedLogin {
  const {
    refusal,
    message = 'the first host has sent no login',
    username,
    password,
    certPem,
  } = parseJsonObject(text) ?? {}
  const isUser = typeof username === 'string' && parseInvitedUser(username) !== null
  // The password goes into a file of variables.
  const isPassword = typeof password === 'string' && /^\w+$/.test(password)
  if (isUser && isPassword && typeof certPem === 'string') return { username, password, certPem }
  const reason = Object.hasOwn(REMEDIES, String(refusal)) ? (refusal as Reason) : 'other'
  throw new LoginRefusedError(reason, sanitize(String(message), 400))
}
