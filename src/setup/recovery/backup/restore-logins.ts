// Keeps a restored snapshot from letting in whom the store has shut out since the backup.
import { keyUnder } from '../../../config/etcd-options.ts'
import type { Trust } from '../../../model/state/store-trust.ts'
import { withdraw } from '../../admission/records.ts'
import { commit, openDesk, readRegister, upgradeStore, withAccounts } from '../../admission/register.ts'
import { retireSharedLogin } from '../../admission/shared-login.ts'
import { endToken } from '../../admission/tokens.ts'
import { NETWORK_PREFIX } from '../../etcd/client.ts'
import { deleteAccount } from '../../logins/accounts.ts'
import { serialOf } from '../../logins/invitations.ts'
import { SHARED_USERS } from '../../logins/shared-accounts.ts'
import { amendTrust, newTokenEpoch } from '../../logins/trust.ts'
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
  return openDesk(directory, async (desk): Promise<{ trust: Trust; removed: string[] }> => {
    if (config !== null) {
      const puts = [{ key: keyUnder(NETWORK_PREFIX, 'config'), value: config, leaseId: null }]
      await commit(desk, { puts, deletes: [keyUnder(NETWORK_PREFIX, 'config-undo')] })
    }
    // Another authority also ends the tokens that were made after the backup.
    await amendTrust(desk.calls, (restored) => ({
      ...newTokenEpoch(desk.secrets),
      revoked: [...new Set([restored, ...trusts].flatMap(({ revoked }) => revoked))],
      isInviteOnly: knowledge.isTokenDisabled || [restored, ...trusts].some(({ isInviteOnly }) => isInviteOnly),
    }))
    const register = await readRegister(desk)
    for (const token of register.tokens) await endToken(desk, token)
    await withAccounts(desk, (etcd) => deleteAccount(etcd, SHARED_USERS.join))
    const isGone = ({ invitation }: ListedNode): boolean =>
      invitation !== null &&
      (register.trust.revoked.includes(serialOf(invitation)) ||
        (invitation.key === undefined && goneHosts.includes(invitation.name)))
    const gone = register.nodes.filter(isGone)
    for (const node of gone) await withdraw(desk, { tokens: [] }, node)
    const wasRetired =
      register.trust.sharedCertificate !== null && trusts.some(({ sharedCertificate }) => sharedCertificate === null)
    if (wasRetired) await retireSharedLogin(desk, { nodes: register.nodes.filter((node) => !gone.includes(node)) })
    // No connection is open yet.
    const trust = await amendTrust(desk.calls, ({ revoked }) => ({ revokedAtRestart: revoked.length }))
    return { trust, removed: gone.map(({ name }) => name!) }
  })
}
