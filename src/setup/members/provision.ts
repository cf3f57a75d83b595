// What `init` does in a running store as etcd's user `root`, and the token that it prints.

import { FlanneletteError } from '../../base/errors.ts'
import { withPort } from '../../base/text.ts'
import { CHECK_KEEPER } from '../../model/status/setup-remedies.ts'
import { endSharedLogin } from '../admission/end-shared-login.ts'
import { readRegister, upgradeStore, withRegister, withRootConnection } from '../admission/register.ts'
import { type PrintedToken, provideToken } from '../admission/tokens.ts'
import { putConfigIfAbsent, readTlsMaterial } from '../etcd/client.ts'
import { DEFAULT_STORE_PORT, readStoreRecord, writeStoreRecord } from '../etcd/layout.ts'
import { readVersions } from '../etcd/member-http.ts'
import { rootOptions, writeEtcdctlFiles } from '../logins/root-login.ts'
import { DEFAULT_LIFETIME_MS } from '../logins/token-record.ts'
import { installTrust } from '../logins/trust.ts'
import { actAsFirstMember } from './first-member.ts'
import { awaitsGate, type OwnMember, putEtcdBehindGate } from './gate-port.ts'

const GATE_RESPONSE_MS = 10_000

/**
 * Writes the network config to the etcd of `prepareStore`, unless it has one. Resolves with the config in force.
 * @throws FlanneletteError which is retryable until that etcd answers
 */
export async function provisionStore(member: OwnMember, networkConfig: string): Promise<string> {
  const { directory } = member
  await putEtcdBehindGate(member)
  await upgradeStore(directory)
  await withRootConnection(directory, async (connection) => {
    await connection.calls.call((etcd) => actAsFirstMember(etcd, directory))
    await endSharedLogin(connection)
    installTrust(directory, (await readRegister(connection)).trust)
    const { shared, ...record } = connection.secrets
    if (shared === undefined) return
    writeEtcdctlFiles(directory, record)
    writeStoreRecord(directory, record)
  })
  if (awaitsGate(directory)) await putEtcdBehindGate(member)
  return putConfigIfAbsent(rootOptions(directory), networkConfig)
}

/** @throws FlanneletteError which is retryable until the keeper has opened the gate of this host's member */
export async function requireGate(directory: string): Promise<void> {
  const root = rootOptions(directory)
  if ((await readVersions(root.endpoints[0]!, readTlsMaterial(root), GATE_RESPONSE_MS)) !== null) return
  throw new FlanneletteError('store-unreadable', 'its gate does not answer', { remedy: CHECK_KEEPER, retryable: true })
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
