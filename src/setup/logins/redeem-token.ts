// Logs in with a token. Nothing is written, on this host or in the store.

import { isIP } from 'node:net'
import { type Clock, systemClock } from '../../base/clock.ts'
import { FlanneletteError, usageError } from '../../base/errors.ts'
import { retrying } from '../../base/poll.ts'
import { FIRST_HOST, sh, step } from '../../base/remedy.ts'
import { maskSecrets } from '../../base/secrets.ts'
import { formatMinute, formatSpan, sanitize } from '../../base/text.ts'
import { keyUnder, parseEndpoints } from '../../config/etcd-options.ts'
import { type Invitee, parseInvitee } from '../../config/invited-user.ts'
import { askFirstHost } from '../../daemon/store/etcd/first-host-request.ts'
import { KEEPER_PATHS } from '../../model/state/keeper-messages.ts'
import {
  clientOptions,
  isWrongPassword,
  NETWORK_PREFIX,
  type NodeAccess,
  otherEndpoints,
  withEtcd,
} from '../etcd/client.ts'
import { type ClientIdentity, identityFrom } from '../etcd/client-identity.ts'
import { DEFAULT_STORE_PORT, httpsUrl } from '../etcd/layout.ts'
import { tokenFields } from './authorities.ts'
import { contactPinned, TokenEndedError } from './pinned-server.ts'
import { type AdmissionToken, parseToken, tokenLogin } from './token.ts'

export interface JoinRequest {
  /** `HOST` or `HOST:PORT`; an IPv6 address with a port has brackets. */
  readonly address: string
  readonly token: string
  readonly signal?: AbortSignal | undefined
  readonly clock?: Pick<Clock, 'wallMs'>
}

export interface TokenAccess extends NodeAccess {
  readonly networkConfig: string
  /** The host that an invitation is for. */
  readonly invitee: Invitee | null
  /** A sentence; `null` if the clock of this host is right. */
  readonly clockWarning: string | null
}

/** Enough for a restart of the keeper, and for the turn of a token that has reached its limit. */
const FIRST_HOST_MS = 20_000

/** Above the drift of a host without NTP, and below the error of a wrong time zone. */
const MAX_CLOCK_OFFSET_MS = 15 * 60_000

/**
 * Verifies the server by the token's pin, and only then sends the token's secret.
 * @throws TokenEndedError; FlanneletteError `usage`, `store-unreadable`, `store-refused`, `config-missing`, `interrupted`
 */
export async function verifyJoin(request: JoinRequest): Promise<TokenAccess> {
  const endpoint = joinEndpoint(request.address)
  const server = new URL(endpoint).host
  const token = parseToken(request.token)
  if (!('signature' in token)) throw new TokenEndedError(server, token)
  const identity = identityOfToken(token)
  const { caPem, wallMs } = await contactPinned(endpoint, token, identity, request.signal)
  const clockWarning = wallMs === null ? null : clockOffset(server, (request.clock ?? systemClock()).wallMs(), wallMs)
  const { id, ...login } = tokenLogin(token.seed)
  const access = { endpoints: [endpoint], caPem, ...identity, ...login }
  try {
    const found = await withEtcd(clientOptions(access), async (etcd) => {
      const networkConfig = await etcd.get(keyUnder(NETWORK_PREFIX, 'config')).string()
      if (networkConfig === null) {
        const remedy = step('Repeat init to write the config.', sh`flannelette init`, FIRST_HOST)
        throw new FlanneletteError('config-missing', `the store at ${server} has no network config`, { remedy })
      }
      return { ...access, endpoints: [endpoint, ...(await otherEndpoints(etcd))], networkConfig }
    })
    const waiter = { clock: systemClock(), signal: request.signal }
    const ask = () => askFirstHost(clientOptions(found), KEEPER_PATHS.invitee, '', waiter)
    const invitee = await retrying(waiter, FIRST_HOST_MS, ask)
    return { ...found, invitee: parseInvitee(invitee), clockWarning }
  } catch (error) {
    throw isWrongPassword(error) ? new TokenEndedError(server, token) : error
  }
}

export function identityOfToken(token: AdmissionToken): ClientIdentity {
  return identityFrom(tokenFields(token.seed, token.expiresAtMs), Buffer.from(token.signature, 'hex'))
}

/** @throws FlanneletteError `usage` */
export function joinEndpoint(address: string): string {
  // Mail and chat add blanks and brackets, and make a link of an address. The store speaks only TLS, whatever the link says.
  const unquoted = address.replace(/^[\s"'`<]+|[\s"'`>]+$/g, '')
  const bare = unquoted.replace(/^https?:\/\/|\/$/gi, '')
  const hasPort = isIP(bare) === 0 && /:\d+$/.test(bare)
  const url =
    isIP(bare) === 0 ? `https://${bare}${hasPort ? '' : `:${DEFAULT_STORE_PORT}`}` : httpsUrl(bare, DEFAULT_STORE_PORT)
  try {
    // A token in the place of the address would be sent to the name server.
    if (!/,|^FLT\d_/i.test(bare)) return parseEndpoints(url)[0]!
  } catch {
    // The message of the parser is about the flags of `run`.
  }
  const shown = sanitize(maskSecrets(address.replace(/^.*@/s, '…@')))
  throw usageError(`"${shown}" is not the address of a host`, 'Give HOST, HOST:PORT or [IPV6]:PORT.')
}

function clockOffset(server: string, ownMs: number, serverMs: number): string | null {
  const offsetMs = Math.abs(ownMs - serverMs)
  if (offsetMs <= MAX_CLOCK_OFFSET_MS) return null
  const span = formatSpan(Math.round(offsetMs / 60_000) * 60_000)
  const times = `${formatMinute(ownMs)} here, ${formatMinute(serverMs)} there`
  return `the clock of this host is ${span} ${ownMs > serverMs ? 'ahead of' : 'behind'} the clock of ${server} (${times})`
}

/** A token that ends during a join loses its connections, which looks like an outage. @throws TokenEndedError, or `error` */
export async function blameEndedToken(error: unknown, verify: () => Promise<unknown>): Promise<never> {
  if (!(error instanceof FlanneletteError) || !error.code.startsWith('store-')) throw error
  const refusal = await verify().catch((later: unknown) => later)
  throw refusal instanceof TokenEndedError ? refusal : error
}
