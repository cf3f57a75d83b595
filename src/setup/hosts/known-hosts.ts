// Reads the hosts that have a subnet in a store, and those that had one which is free now.
import { keyUnder } from '../../config/etcd-options.ts'
import { collide } from '../../model/lease/diff.ts'
import { LAST_HOLDERS_PREFIX } from '../../model/lease/holder.ts'
import { hasKey, leaseKey } from '../../model/lease/lease.ts'
import { isPermissionDenied } from '../etcd/client.ts'
import { type HolderRecord, readHolders } from '../members/last-holders.ts'
import { isNamed, type NetworkHandle, nodeAddress, readNodes } from '../node-list.ts'
import type { KnownHost } from './predecessor.ts'

/** Resolves with the holders of leases first, and within both groups with the latest first. */
export async function readKnownHosts(network: NetworkHandle): Promise<KnownHost[]> {
  const { etcd } = network.options
  const read = (prefix: string) =>
    network.transport.withEtcd(etcd, (client) => readHolders(client, prefix)).catch(noneIfDenied)
  const nodes = await readNodes(network).catch(noneIfDenied)
  const records = await read(keyUnder(etcd.prefix, 'names/'))
  const notes: HolderRecord[] = network.isMadeByInit ? await read(LAST_HOLDERS_PREFIX) : []
  const present = nodes
    .toSorted((a, b) => b.lease.revision - a.lease.revision)
    .map((node): KnownHost => {
      const address = nodeAddress(node)
      const record = records.find(({ subnets, holder }) => hasKey(node.lease, subnets) && holder.address === address)
      return {
        subnets: leaseKey(node.lease),
        name: record?.holder.name ?? node.name,
        address,
        machine: record?.holder.machine ?? null,
        lease: address === null ? null : node.lease,
        login: node.record?.name ?? null,
        invitation: isNamed(node.record) ? node.record.name : null,
        ...(node.awaited && { isAwaited: true }),
      }
    })
  const former = notes
    .filter(({ subnets }) => !nodes.some(({ lease }) => collide(lease, subnets)))
    .map(({ subnets, holder }): KnownHost => ({ ...holder, subnets, lease: null, login: null, invitation: null }))
  return [...present, ...former]
}

/** A store whose roles are not yet updated, or the operator of another etcd, may not let nodes read these keys. */
function noneIfDenied(error: unknown): never[] {
  if (isPermissionDenied(error)) return []
  throw error
}
