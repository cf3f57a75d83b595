// Answers the requests that reach the keeper of the first host through its gate. They are outside text.
import { FlanneletteError } from '../../base/errors.ts'
import { parseJsonObject } from '../../base/json-object.ts'
import { orNull } from '../../base/or-null.ts'
import { formatInvitee } from '../../config/invited-user.ts'
import { KEEPER_PATHS, type KeeperRequest, type KeeperResponse } from '../../model/state/keeper-messages.ts'
import { knowsMore, trustIn } from '../../model/state/store-trust.ts'
import { readMembers } from '../etcd/member-keys.ts'
import { certifyKey, isCertifiable, LOOPBACK_NAMES } from '../logins/certificates.ts'
import { formatAnswer, LoginRefusedError, parseRequest, publicKeyIn } from '../logins/login-request.ts'
import { keyIdOf } from '../logins/member-login.ts'
import { amendTrust, hasRightSeal, strictestOf } from '../logins/trust.ts'
import { admitHost } from './admit.ts'
import { type IssuedToken, type RootConnection, readTokens, withRegister } from './register.ts'
import { hasEnded, serialOfToken } from './tokens.ts'

type Log = (sentence: string) => void
/** Resolves with the body of the response; with `null` for a request that makes no sense. */
type Handler = (connection: RootConnection, request: KeeperRequest, log: Log) => Promise<string | null>

const HANDLERS: ReadonlyMap<string, Handler> = new Map([
  [KEEPER_PATHS.invitee, nameInvitee],
  [KEEPER_PATHS.login, giveLogin],
  [KEEPER_PATHS.memberCertificate, certifyAddress],
  [KEEPER_PATHS.revocations, takeRevocations],
])

/** @throws FlanneletteError of the store */
export async function answerRequest(connection: RootConnection, request: KeeperRequest, log: Log) {
  const body = (await HANDLERS.get(request.path)?.(connection, request, log)) ?? null
  return (body === null ? { status: 400, body: 'it is not valid' } : { status: 200, body }) satisfies KeeperResponse
}

function findToken(connection: RootConnection, tokens: readonly IssuedToken[], serial: string) {
  return tokens.find((token) => serialOfToken(connection, token) === serial)
}

async function nameInvitee(connection: RootConnection, { serial }: KeeperRequest): Promise<string> {
  const invitee = findToken(connection, await readTokens(connection.calls), serial)?.invitee
  return invitee ? formatInvitee(invitee) : ''
}

async function giveLogin(connection: RootConnection, { serial, body }: KeeperRequest, log: Log) {
  const applicant = parseRequest(body)
  if (applicant === null) return null
  const outcome = await withRegister(connection, async (register) => {
    const token = findToken(connection, register.tokens, serial)
    if (token === undefined || hasEnded(connection, token, register)) {
      throw new LoginRefusedError('other', 'the token has ended')
    }
    return admitHost(connection, register, applicant, { kind: 'token', id: token.id, invitee: token.invitee })
  }).catch((error: unknown) => {
    if (error instanceof LoginRefusedError) return error
    if (!(error instanceof FlanneletteError) || error.retryable || error.code === 'device-busy') throw error
    return new LoginRefusedError('other', `the first host cannot admit this host: ${error.message}`)
  })
  if (outcome instanceof LoginRefusedError) log(`refused ${applicant.name}: ${outcome.message}`)
  else log(`gave ${applicant.name} the login ${outcome.username}`)
  return formatAnswer(outcome)
}

/** Gives a member that has moved a certificate for its address. Only the holder of the member's key can use it, so any host may ask. */
async function certifyAddress({ calls, directory }: RootConnection, { body }: KeeperRequest, log: Log) {
  const { address, key } = parseJsonObject(body) ?? {}
  const publicKey = orNull(() => publicKeyIn(String(key)))
  if (publicKey === null || typeof address !== 'string' || !isCertifiable(address)) return null
  const members = await calls.call(readMembers)
  if (!members.some(({ keyId, isFirst }) => !isFirst && keyId === keyIdOf({ publicKey }))) return null
  log(`signed a member's certificate for ${address}`)
  return certifyKey(directory, publicKey, [address, ...LOOPBACK_NAMES])
}

/** Takes a node's copy of the trust, after the store has gone back. The keeper then frees the subnets of the revoked hosts. */
async function takeRevocations(connection: RootConnection, { body }: KeeperRequest, log: Log) {
  const copy = trustIn(parseJsonObject(body))
  if (copy === null || !hasRightSeal(copy, connection.secrets)) return null
  await amendTrust(connection, (trust) => {
    if (knowsMore(copy, trust, Date.now()))
      log('a node knows of revocations that the store has lost, so they count again')
    return strictestOf(trust, [copy])
  })
  return ''
}
