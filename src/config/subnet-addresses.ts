// The places in a node's subnet: the VTEP has its first address, the bridge the next one, and pods those that follow.
import { formatAddress, type Prefix } from '../../dataplane/index.ts'

/** The name that the CNI plugin gives the bridge of the pods, unless its config has another. */
export const DEFAULT_BRIDGE = 'cni0'

export function offsetAddress(address: number | bigint, by: number): number | bigint {
  return typeof address === 'number' ? address + by : address + BigInt(by)
}

/** `10.244.1.1` of `10.244.1.0/24`, `fd00:10:244:1::1` of `fd00:10:244:1::/64`. */
export function bridgeAddress({ address }: Prefix): string {
  return formatAddress(offsetAddress(address, 1))
}

export function bridgeCidr(subnet: Prefix): string {
  return `${bridgeAddress(subnet)}/${subnet.length}`
}

/** The pod with number 1 has `.2`. */
export function podAddress({ address }: Prefix, number: number): string {
  return formatAddress(offsetAddress(address, 1 + number))
}
