// The lease that this node had before its start. Its public address is the node's identity, which the choice of the underlay
// keeps: with another address the node would get another subnet, and its pods would be cut off.
import { type Prefix, samePrefix } from '../../dataplane/index.ts'
import type { BackendConfig } from '../config/backend-config.ts'
import type { NetworkConfig } from '../config/network-config.ts'
import type { UnderlayRequest } from '../host/underlay/choice.ts'
import { type Lease, leaseKey } from '../lease/lease.ts'
import { withDeadline } from '../lease/lease-store.ts'
import type { AgentOptions } from './agent-options.ts'

/**
 * Returns the store's lease for the subnet in subnet.env, which is all that flanneld leaves. `null` without such a lease
 * or without an answer of the store.
 */
export async function leaseOfSubnetFile(
  [subnet]: readonly Prefix[],
  { store, clock }: AgentOptions,
): Promise<Lease | null> {
  if (subnet === undefined) return null
  const done = new AbortController()
  const firstLeases = async () => {
    for await (const news of store.watch(done.signal)) if (news.type === 'snapshot') return news.leases
    return []
  }
  const leases = await withDeadline(clock, firstLeases(), store.name).catch(() => [])
  done.abort()
  return leases.find(({ tunnels }) => samePrefix(tunnels[0].subnet, subnet)) ?? null
}

/** What the choice of the underlay needs to know of the network config and of the previous lease. */
export function underlayRequest(config: NetworkConfig, backend: BackendConfig, lease: Lease | null): UnderlayRequest {
  const networks = [config.ipv4, config.ipv6].flatMap((range) => range?.network ?? [])
  const { publicIp = 0, publicIpv6 = null } = lease?.attributes ?? {}
  return {
    families: backend.underlay,
    podPrefixes: [...networks, ...(lease === null ? [] : leaseKey(lease))],
    previous: [...(publicIp === 0 ? [] : [publicIp]), ...(publicIpv6 === null ? [] : [publicIpv6])],
  }
}
