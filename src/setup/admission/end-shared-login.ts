// Migrates a store of 0.11.0 or older, whose hosts share one certificate and one login. Both end at once. Each host that has no
// login of its own keeps its lease as an awaited node, until it joins again with a new token.

import { systemClock } from '../../base/clock.ts'
import { invitedUser } from '../../config/invited-user.ts'
import { holderKey } from '../../daemon/store/etcd/name-keys.ts'
import { formatLeaseValue } from '../../model/lease/flannel-json.ts'
import { formatHolder, type Holder, parseHolder } from '../../model/lease/holder.ts'
import { identityInWords, leaseKey } from '../../model/lease/lease.ts'
import { isVacant } from '../../model/lease/vacant-lease.ts'
import { NETWORK_PREFIX } from '../etcd/client.ts'
import { deleteAccount, hasUser } from '../logins/accounts.ts'
import { leaseKeyOf } from '../logins/host-record.ts'
import { changeTrust, newTrust, readTrust } from '../logins/trust.ts'
import { type ListedNode, listNodes } from '../node-list.ts'
import { commit, type RootConnection } from './register.ts'

/** The old token has the password of this user, who may read the nodes' password. */
const TOKEN_USER = 'join'
const NODE_USER = 'node'
const NODE_PASSWORD_KEY = '/flannelette/node-password'

/** Call it after `upgradeStore`. It may be killed anywhere, and writes nothing to a store without the shared login. */
export function endSharedLogin(connection: RootConnection): Promise<void> {
  const { calls, secrets } = connection
  return calls.call(async (etcd) => {
    if ((await readTrust(calls)).trust?.sharedCertificate !== null) {
      // The users go first, because a running daemon would write its lease back.
      await deleteAccount(etcd, NODE_USER)
      await commit(connection, { deletes: [NODE_PASSWORD_KEY] })
      const dependent = (await listNodes(calls, systemClock())).filter(({ record }) => record?.key === undefined)
      for (const node of dependent) {
        if (node.record !== null) await deleteAccount(etcd, invitedUser(node.record))
        if (!isVacant(node.lease)) await keepLease(connection, node)
      }
      const isInviteOnly = !(await hasUser(etcd, TOKEN_USER))
      // The key of the shared certificate could sign other certificates, so a revocation would not do.
      await changeTrust(connection, (trust) => ({
        ...(trust ?? newTrust(secrets, isInviteOnly)),
        sharedCertificate: null,
      }))
    }
    // This user goes last, because until the trust is written only it shows that tokens are allowed.
    await deleteAccount(etcd, TOKEN_USER)
  })
}

/** Takes the expiry from a lease, and marks its holder as awaited. */
async function keepLease(connection: RootConnection, { lease, name, published }: ListedNode): Promise<void> {
  const subnets = leaseKey(lease)
  const address = identityInWords(lease.attributes)
  const known = parseHolder(published ?? '')
  const holder: Holder = {
    ...(known?.address === address ? known : { address, name, machine: null, isInvited: false }),
    isAsked: false,
    awaited: 'shared-token',
  }
  await commit(connection, {
    puts: [
      { key: leaseKeyOf(subnets), value: formatLeaseValue(lease.attributes), leaseId: null },
      { key: holderKey(NETWORK_PREFIX, subnets), value: formatHolder(holder), leaseId: null },
    ],
  })
}
