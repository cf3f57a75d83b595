// Trades a token for the credentials of a node. Nothing is written, on this host or in the store.

import { isIP } from 'node:net'
import { type Clock, systemClock } from '../../base/clock.ts'
import { FlanneletteError, usageError } from '../../base/errors.ts'
import { FIRST_HOST, placeholder, sh, step, steps } from '../../base/remedy.ts'
import { maskSecrets } from '../../base/secrets.ts'
import { formatSpan, sanitize } from '../../base/text.ts'
import { keyUnder, parseEndpoints } from '../../config/etcd-options.ts'
import { invitedUser } from '../../config/invited-user.ts'
import { inviteAgain } from '../../model/status/setup-remedies.ts'
import {
  clientOptions,
  isWrongPassword,
  type Login,
  NETWORK_PREFIX,
  type NodeAccess,
  otherEndpoints,
  withEtcd,
} from '../etcd/client.ts'
import { clientIdentity } from '../etcd/client-identity.ts'
import { DEFAULT_STORE_PORT, httpsUrl } from '../etcd/layout.ts'
import { readNodePassword, STORE_USERS } from './accounts.ts'
import { contactPinned } from './pinned-server.ts'
import { type JoinToken, parseToken } from './token.ts'

export interface JoinRequest {
  /** `HOST` or `HOST:PORT`; an IPv6 address with a port has brackets. */
  readonly address: string
  readonly token: string
  /** Those of a host that is a node already, for the remedy of a withdrawn invitation. */
  readonly ownSubnets?: readonly string[]
  readonly signal?: AbortSignal | undefined
  readonly clock?: Pick<Clock, 'wallMs'>
}

/** Above the drift of a host without NTP, and below the error of a wrong time zone. */
const MAX_CLOCK_OFFSET_MS = 15 * 60_000

/**
 * Verifies the server by the token's pin, and only then sends the token's secret.
 * @throws FlanneletteError `usage`, `store-unreadable`, `store-refused`, `config-missing`, `clock-offset`, `interrupted`
 */
export async function verifyJoin(request: JoinRequest): Promise<NodeAccess & { networkConfig: string }> {
  const endpoint = joinEndpoint(request.address)
  const server = new URL(endpoint).host
  const token = parseToken(request.token)
  const identity = clientIdentity(token.seed)
  const { caPem, wallMs } = await contactPinned(endpoint, token.pin, identity, request.signal)
  if (wallMs !== null) refuseClockOffset(server, (request.clock ?? systemClock()).wallMs(), wallMs)
  const trust = { endpoints: [endpoint], caPem, ...identity }
  const access = { ...trust, ...(await logIn(trust, token, server, request.ownSubnets ?? [])) }
  return withEtcd(clientOptions(access), async (etcd) => {
    const [config] = (await etcd.kv.range({ key: Buffer.from(keyUnder(NETWORK_PREFIX, 'config')) })).kvs
    if (config === undefined) {
      const remedy = step('Repeat init to write the config.', sh`flannelette init`, FIRST_HOST)
      throw new FlanneletteError('config-missing', `the store at ${server} has no network config`, { remedy })
    }
    return { ...access, endpoints: [endpoint, ...(await otherEndpoints(etcd))], networkConfig: config.value.toString() }
  })
}

/** Resolves with the login of the node: that of the invitation, or the shared one, for which the token is traded. */
async function logIn(
  trust: Omit<NodeAccess, keyof Login>,
  token: JoinToken,
  server: string,
  ownSubnets: readonly string[],
): Promise<Login> {
  const { invitee, secret } = token
  const login = { username: invitee === undefined ? STORE_USERS.join : invitedUser(invitee), password: secret }
  try {
    return await withEtcd(clientOptions({ ...trust, ...login }), async (etcd) =>
      invitee === undefined ? { username: STORE_USERS.node, password: await readNodePassword(etcd) } : login,
    )
  } catch (error) {
    if (!isWrongPassword(error)) throw error
    const known = `the token belongs to the store at ${server}`
    if (invitee === undefined) {
      const remedy = steps(
        step('Get the current token.', sh`flannelette token`, FIRST_HOST),
        step(
          'If the shared token is disabled, get an invitation instead.',
          sh`flannelette invite ${placeholder('NAME')}`,
          FIRST_HOST,
        ),
      )
      throw new FlanneletteError('store-refused', `${known}, but the token was replaced`, { remedy })
    }
    const remedy = step('Get a new invitation.', inviteAgain(invitee.name, ownSubnets), FIRST_HOST)
    throw new FlanneletteError('store-refused', `${known}, but the invitation was withdrawn`, { remedy })
  }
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
    if (!/,|^FLT[12]_/i.test(bare)) return parseEndpoints(url)[0]!
  } catch {
    // The message of the parser is about the flags of `run`.
  }
  const shown = sanitize(maskSecrets(address.replace(/^.*@/s, '…@')))
  throw usageError(`"${shown}" is not the address of a host`, 'Give HOST, HOST:PORT or [IPV6]:PORT.')
}

function refuseClockOffset(server: string, ownMs: number, serverMs: number): void {
  const offsetMs = Math.abs(ownMs - serverMs)
  if (offsetMs <= MAX_CLOCK_OFFSET_MS) return
  const span = formatSpan(Math.round(offsetMs / 60_000) * 60_000)
  const minute = (ms: number) => `${new Date(ms).toISOString().slice(0, 16).replace('T', ' ')} UTC`
  const times = `${minute(ownMs)} here, ${minute(serverMs)} there`
  const message = `the clock of this host is ${span} ${ownMs > serverMs ? 'ahead of' : 'behind'} the clock of ${server} (${times})`
  throw new FlanneletteError('clock-offset', message, {
    remedy: 'Correct the clock that is wrong, for example by turning on NTP.',
  })
}
