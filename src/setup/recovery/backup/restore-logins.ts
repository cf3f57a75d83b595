// Keeps a restored snapshot from letting in whom the store has shut out since the backup.
import { keyUnder } from '../../../config/etcd-options.ts'
import type { Trust } from '../../../model/state/store-trust.ts'
import { endSharedLogin } from '../../admission/end-shared-login.ts'
import { withdraw } from '../../admission/records.ts'
import { commit, readRegister, upgradeStore, withRootConnection } from '../../admission/register.ts'
import { endToken } from '../../admission/tokens.ts'
import { NETWORK_PREFIX } from '../../etcd/client.ts'
import { serialOf } from '../../logins/host-record.ts'
import { amendTrust, newTokenEpoch, strictestOf } from '../../logins/trust.ts'
import type { ListedNode } from '../../node-list.ts'

/** What the host knows of the time after the backup. */
export interface LaterKnowledge {
  /** The copies of its member and of its node. */
  readonly trusts: readonly Trust[]
  /** See `RestoreEffects`. They count only for records of 0.11.0, which revoked no certificate. */
  readonly goneHosts: readonly string[]
  readonly isTokenDisabled: boolean
  /** The raw config, if it must replace that of the backup. */
  readonly config: string | null
}

/** Resolves with the trust of the store in `directory`, and with the names of the hosts that it has removed again. */
export async function protectRestoredStore(directory: string, knowledge: LaterKnowledge) {
  const { trusts, goneHosts, config } = knowledge
  await upgradeStore(directory)
  return withRootConnection(directory, async (connection): Promise<{ trust: Trust; removed: string[] }> => {
    await endSharedLogin(connection)
    if (config !== null) {
      const puts = [{ key: keyUnder(NETWORK_PREFIX, 'config'), value: config, leaseId: null }]
      await commit(connection, { puts, deletes: [keyUnder(NETWORK_PREFIX, 'config-undo')] })
    }
    // Another authority also ends the tokens that were made after the backup.
    await amendTrust(connection, (restored) => ({
      ...strictestOf(restored, trusts),
      ...newTokenEpoch(connection.secrets),
      ...(knowledge.isTokenDisabled && { isInviteOnly: true }),
    }))
    const register = await readRegister(connection)
    for (const token of register.tokens) await endToken(connection, token)
    const isGone = ({ record }: ListedNode): boolean =>
      record !== null &&
      (register.trust.revoked.includes(serialOf(record)) ||
        (record.key === undefined && goneHosts.includes(record.name)))
    const gone = register.nodes.filter(isGone)
    for (const node of gone) await withdraw(connection, { tokens: [] }, node)
    const { trust } = await readRegister(connection)
    return { trust, removed: gone.map(({ name }) => name!) }
  })
}
