// Tells the hosts whose leases have expired from those that have left or were removed. The first kind still belongs to the
// network, and may run a second store of it.
import { type EtcdOptions, keyUnder } from '../../config/etcd-options.ts'
import { keysUnder } from '../../daemon/store/etcd/calls.ts'
import { holderKey } from '../../daemon/store/etcd/name-keys.ts'
import { collide } from '../../model/lease/diff.ts'
import { formatSubnetKey } from '../../model/lease/flannel-json.ts'
import { DEPARTED_HOLDER, LAST_HOLDERS_PREFIX } from '../../model/lease/holder.ts'
import type { LeaseKey } from '../../model/lease/lease.ts'
import { withCalls, withEtcd } from '../store/etcd/client.ts'
import { type HolderRecord, readHolders } from '../store/first-host/last-holders.ts'
import type { ListedNode } from '../store/network/node-list.ts'

/** Resolves with the last holders of expired leases in the store of `init`. @throws FlanneletteError of the store */
export async function readAbsentHosts(login: EtcdOptions, nodes: readonly ListedNode[]): Promise<HolderRecord[]> {
  const notes = await withEtcd(login, (etcd) => readHolders(etcd, LAST_HOLDERS_PREFIX))
  const former = notes.filter(({ subnets }) => !nodes.some(({ lease }) => collide(lease, subnets)))
  if (former.length === 0) return []
  const { pairs } = await withCalls(login, (calls) => calls.range(keysUnder(keyUnder(login.prefix, 'names/'))))
  const departed = new Set(pairs.filter(({ value }) => value === DEPARTED_HOLDER).map(({ key }) => key))
  return former.filter(({ subnets }) => !departed.has(holderKey(login.prefix, subnets)))
}

/** Records that the holder of a freed lease has gone for good, unless it is back. @throws FlanneletteError of the store */
export async function recordDeparture(login: EtcdOptions, subnets: LeaseKey): Promise<void> {
  const lease = { from: keyUnder(login.prefix, `subnets/${formatSubnetKey(subnets)}`), to: null }
  const puts = [{ key: holderKey(login.prefix, subnets), value: DEPARTED_HOLDER, leaseId: null }]
  await withCalls(login, (calls) => calls.commit({ when: [{ ...lease, version: 0 }], puts, readOtherwise: lease }))
}
