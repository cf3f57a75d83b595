// The lease that holds the subnet of a host until its daemon has started. It is a valid lease of flannel, so
// no node takes its subnet. No node has its backend type, so none sends packets to it.
import type { Lease, LeaseAttributes } from './lease.ts'

export const VACANT_ATTRIBUTES: LeaseAttributes = { publicIp: 0, publicIpv6: null, backendType: 'reserved' }

export function isVacant({ attributes }: Lease): boolean {
  return attributes.backendType === VACANT_ATTRIBUTES.backendType && attributes.publicIp === 0
}
