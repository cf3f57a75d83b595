// Issues and ends tokens. A token is a certificate and a user that may read the network, and ask for the login of a host.
import { samePrefix } from '../../../dataplane/index.ts'
import type { Invitee } from '../../config/invited-user.ts'
import { signatureOf } from '../etcd/client-identity.ts'
import { createAccount, deleteAccount, hasAccount } from '../logins/accounts.ts'
import { derivedSecret, tokenAuthority, tokenFields } from '../logins/authorities.ts'
import { requestKeys } from '../logins/login-request.ts'
import { atOldestMember } from '../logins/passwords.ts'
import { asRoot, readCa, rootOptions } from '../logins/root-login.ts'
import { formatToken, newPassword, pinOf, tokenLogin, tokenUser } from '../logins/token.ts'
import { formatTokenRecord, TOKENS_PREFIX, type TokenRecord } from '../logins/token-record.ts'
import { revoke } from '../logins/trust.ts'
import { commit, type Desk, type IssuedToken, type Register, withAccounts } from './register.ts'

export interface PrintedToken extends IssuedToken {
  readonly text: string
}

export function seedOf({ secrets }: Pick<Desk, 'secrets'>, { nonce }: Pick<TokenRecord, 'nonce'>): string {
  return derivedSecret(secrets, `token ${nonce}`)
}

export function isForSubnet({ invitee }: TokenRecord, { subnet }: Pick<Invitee, 'subnet'>): boolean {
  return invitee !== null && samePrefix(invitee.subnet, subnet)
}

/** A token whose certificate is revoked has ended too, although a killed command may have left its record. */
export function hasEnded(desk: Desk, token: TokenRecord, { trust }: Register): boolean {
  const isExpired = token.expiresAtMs !== null && token.expiresAtMs <= Date.now()
  return isExpired || trust.revoked.includes(serialOfToken(desk, token))
}

function serialOfToken(desk: Desk, token: TokenRecord): string {
  return tokenFields(seedOf(desk, token), token.expiresAtMs).serial
}

/** Resolves with a token of that lifetime and for that host. One that has more than half of its lifetime left is printed again. */
export async function provideToken(
  desk: Desk,
  register: Register,
  { lifetimeMs, invitee }: Pick<TokenRecord, 'lifetimeMs' | 'invitee'>,
): Promise<PrintedToken> {
  const fits = (token: IssuedToken): boolean =>
    token.lifetimeMs === lifetimeMs &&
    (invitee === null ? token.invitee === null : isForSubnet(token, invitee) && token.invitee?.name === invitee.name) &&
    (token.expiresAtMs ?? Infinity) - Date.now() > lifetimeMs / 2 &&
    !hasEnded(desk, token, register)
  const expiresAtMs = lifetimeMs === 0 ? null : Math.ceil((Date.now() + lifetimeMs) / 1000) * 1000
  const record = register.tokens.find(fits) ?? { nonce: newPassword(), lifetimeMs, expiresAtMs, invitee }
  const seed = seedOf(desk, record)
  const { id, username, password } = tokenLogin(seed)
  // The record comes first, so that the keeper ends whatever a killed command has left.
  if (!('id' in record)) await writeToken(desk, { ...record, id })
  if (!(await withAccounts(desk, (etcd) => hasAccount(etcd, username)))) {
    const own = { from: TOKENS_PREFIX + id, to: null }
    await asRoot(await atOldestMember(rootOptions(desk.directory)), (etcd) =>
      createAccount(etcd, username, password, [
        ['Readwrite', requestKeys(username)],
        ['Read', own],
      ]),
    )
  }
  const authority = tokenAuthority(desk.secrets, register.trust.tokenEpoch)
  const signature = signatureOf(tokenFields(seed, record.expiresAtMs), authority).toString('hex')
  const text = formatToken({ pin: pinOf(readCa(desk.directory)), seed, expiresAtMs: record.expiresAtMs, signature })
  return { ...record, id, text }
}

export async function writeToken(desk: Desk, token: IssuedToken): Promise<void> {
  await commit(desk, { puts: [{ key: TOKENS_PREFIX + token.id, value: formatTokenRecord(token), leaseId: null }] })
}

/** The record goes last, so that a repetition finds it. */
export async function endToken(desk: Desk, token: IssuedToken): Promise<void> {
  const user = tokenUser(token.id)
  await revoke(desk.calls, serialOfToken(desk, token))
  await withAccounts(desk, async (etcd) => {
    await deleteAccount(etcd, user)
    await etcd.delete().prefix(requestKeys(user).from)
  })
  await commit(desk, { deletes: [TOKENS_PREFIX + token.id] })
}
