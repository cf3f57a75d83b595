// What `init` does in a running store as etcd's user `root`, and the token that it prints.

import { withPort } from '../../base/text.ts'
import { endSharedLogin } from '../admission/end-shared-login.ts'
import { upgradeStore, withRegister, withRootConnection } from '../admission/register.ts'
import { type PrintedToken, provideToken } from '../admission/tokens.ts'
import { putConfigIfAbsent } from '../etcd/client.ts'
import { DEFAULT_STORE_PORT, readStoreRecord } from '../etcd/layout.ts'
import { asRoot, rootOptions } from '../logins/root-login.ts'
import { DEFAULT_LIFETIME_MS } from '../logins/token-record.ts'
import { applyTrust, type OwnMember } from './apply-trust.ts'
import { actAsFirstMember } from './first-member.ts'

/**
 * Writes the network config to the etcd of `prepareStore`, unless it has one. Resolves with the config in force.
 * @throws FlanneletteError which is retryable until that etcd answers
 */
export async function provisionStore(member: Omit<OwnMember, 'login'>, networkConfig: string): Promise<string> {
  const { directory, transport } = member
  const login = () => rootOptions(directory)
  await upgradeStore(directory)
  await asRoot(login(), (etcd) => actAsFirstMember(etcd, directory))
  await withRootConnection(directory, endSharedLogin)
  await transport.withCalls(login(), (calls) => applyTrust({ ...member, login }, calls))
  return putConfigIfAbsent(login(), networkConfig)
}

/** Returns the address for `join`, with the port unless that is the default. Needs no running etcd. */
export function readJoinAddress(directory: string): string {
  const { address, port } = readStoreRecord(directory)
  return port === DEFAULT_STORE_PORT ? address : withPort(address, port)
}

/** Resolves with a token for any host; with `null` if only invitations admit hosts. */
export function provideJoinToken(directory: string, lifetimeMs = DEFAULT_LIFETIME_MS): Promise<PrintedToken | null> {
  return withRootConnection(directory, (connection) =>
    withRegister(connection, async (register) =>
      register.trust.isInviteOnly ? null : provideToken(connection, register, { lifetimeMs, invitee: null }),
    ),
  )
}
