// The addresses of the test cluster. The host `control` is switch, gateway, control plane and "the outside".
import type { IpFamily } from '../../../src/base/ip-family.ts'

export type NodeName = 'node1' | 'node2' | 'node3'
export type HostName = 'control' | NodeName
export type ByFamily = Readonly<Record<IpFamily, string>>

export const NODES: readonly NodeName[] = ['node1', 'node2']
export const THREE_NODES: readonly NodeName[] = [...NODES, 'node3']

export const POD_NETWORK: ByFamily = { ipv4: '10.244.0.0/16', ipv6: 'fd00:10:244::/56' }
export const SERVICE_NETWORK: ByFamily = { ipv4: '10.96.0.0/16', ipv6: 'fd00:10:96::/112' }
export const NODE_NETWORK: ByFamily = { ipv4: '192.0.2.0/24', ipv6: '2001:db8::/64' }

export const HOST_ADDRESS: Readonly<Record<HostName, ByFamily>> = {
  control: { ipv4: '192.0.2.1', ipv6: '2001:db8::1' },
  node1: { ipv4: '192.0.2.11', ipv6: '2001:db8::11' },
  node2: { ipv4: '192.0.2.12', ipv6: '2001:db8::12' },
  node3: { ipv4: '192.0.2.13', ipv6: '2001:db8::13' },
}

/** The ClusterIP of the Service `kubernetes`. */
export const API_SERVICE: ByFamily = { ipv4: '10.96.0.1', ipv6: 'fd00:10:96::1' }

/** A further address of `control`, which has no route to pods. */
export const OUTSIDE: ByFamily = { ipv4: '198.51.100.1', ipv6: '2001:db8:ffff::1' }

/** Sorts the addresses of a pod or a Service by family. The address of a missing family is empty. */
export function byFamily(addresses: readonly string[]): ByFamily {
  return {
    ipv4: addresses.find((address) => !address.includes(':')) ?? '',
    ipv6: addresses.find((address) => address.includes(':')) ?? '',
  }
}

/** Returns the value of a flag of Kubernetes that takes one entry for each family. */
export function listed(values: ByFamily, families: readonly IpFamily[]): string {
  return families.map((family) => values[family]).join(',')
}
