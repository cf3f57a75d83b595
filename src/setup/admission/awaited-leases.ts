// The leases that a new store gets from a node of the lost one. They do not expire, so those hosts stay reachable, and keep their
// subnets until they join.
import { orNull } from '../../base/or-null.ts'
import { keysUnder } from '../../daemon/store/etcd/calls.ts'
import { holderKey } from '../../daemon/store/etcd/name-keys.ts'
import { fitsNetwork } from '../../model/lease/allocate.ts'
import { formatLeaseValue, parseLeaseValue } from '../../model/lease/flannel-json.ts'
import { formatHolder } from '../../model/lease/holder.ts'
import { identityInWords, leaseKey } from '../../model/lease/lease.ts'
import { MAX_VALUE_BYTES } from '../../model/state/keeper-messages.ts'
import { NETWORK_PREFIX } from '../etcd/client.ts'
import { leaseKeyOf } from '../logins/host-record.ts'
import type { RememberedPeer } from '../logins/login-request.ts'
import type { ListedNode } from '../node-list.ts'
import { commit, configOf, type RootConnection, readRegister } from './register.ts'
import { isFree } from './subnets.ts'

/** Leaves out a lease whose subnet is taken or does not fit the network, and one that is too large or cannot be read. */
export async function copyLeases(connection: RootConnection, peers: readonly RememberedPeer[]): Promise<void> {
  if (peers.length === 0) return
  const register = await readRegister(connection)
  const nodes: ListedNode[] = [...register.nodes]
  for (const { lease, name } of peers) {
    const subnets = leaseKey(lease)
    const isAvailable = subnets.every((subnet) => isFree(subnet, { ...register, nodes }))
    const value = formatLeaseValue(lease.attributes)
    const isValid = Buffer.byteLength(value) <= MAX_VALUE_BYTES && orNull(() => parseLeaseValue(value)) !== null
    if (!isAvailable || !isValid || !fitsNetwork(configOf(register), lease)) continue
    const address = identityInWords(lease.attributes)
    const holder = formatHolder({
      address,
      name,
      machine: null,
      isInvited: false,
      isAsked: false,
      awaited: 'invitation',
    })
    await commit(connection, {
      when: [{ ...keysUnder(leaseKeyOf([subnets[0]])), version: 0 }],
      puts: [
        { key: leaseKeyOf(subnets), value, leaseId: null },
        { key: holderKey(NETWORK_PREFIX, subnets), value: holder, leaseId: null },
      ],
    })
    nodes.push({ lease, name, record: null, admitted: null })
  }
}
