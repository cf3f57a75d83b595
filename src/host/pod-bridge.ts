// The bridge of this node's pods, found by its address: CNI configs and container engines choose its name freely.
import {
  containsAddress,
  formatAddress,
  lastAddress,
  type Prefix,
  parseIpAddress,
  parseIpPrefix,
} from '../../dataplane/index.ts'
import { offsetAddress } from '../config/subnet-addresses.ts'
import type { LinkInfo } from './ip.ts'

export function isBridge({ linkinfo }: LinkInfo): boolean {
  return linkinfo?.info_kind === 'bridge' || linkinfo?.info_kind === 'openvswitch'
}

/** Returns the bridges that have an address in one of the prefixes. */
export function bridgesIn(prefixes: readonly Prefix[], links: readonly LinkInfo[]): LinkInfo[] {
  return links.filter(isBridge).filter(({ addr_info = [] }) => {
    const addresses = addr_info.flatMap(({ local }) => parseIpAddress(local) ?? [])
    return addresses.some((address) => prefixes.some((prefix) => containsAddress(prefix, address)))
  })
}

/** A bridge, and the address of a pod that the kernel reaches through it. */
export interface BridgedPod {
  readonly bridge: string
  readonly pod: string
}

/** Returns a pod for each bridge in the subnet. A container engine may have a bridge with a part of the subnet. */
export function bridgedPods(subnet: Prefix, links: readonly LinkInfo[]): BridgedPod[] {
  const ranges = bridgesIn([subnet], links).map((link) => ({ bridge: link.ifname, range: rangeOf(link, subnet) }))
  return ranges.flatMap(({ bridge, range }) => {
    const smaller = ranges.filter((other) => other.range.length > range.length)
    // The first two addresses of a subnet are those of the VTEP and the bridge, the last one is for broadcasts.
    const pod = [offsetAddress(range.address, 2), offsetAddress(lastAddress(range), -1)].find(
      (address) => !smaller.some((other) => containsAddress(other.range, address)),
    )
    return pod === undefined ? [] : { bridge, pod: formatAddress(pod) }
  })
}

/** Returns the part of the subnet that is on the link. */
function rangeOf({ addr_info = [] }: LinkInfo, subnet: Prefix): Prefix {
  const prefixes = addr_info.flatMap(({ local, prefixlen }) => parseIpPrefix(`${local}/${prefixlen}`) ?? [])
  return prefixes.find(({ address, length }) => length > subnet.length && containsAddress(subnet, address)) ?? subnet
}
