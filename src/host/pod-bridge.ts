// The bridge of this node's pods, found by its address: CNI configs and container engines choose its name freely.
import { containsAddress, type Prefix, parseIpAddress } from '../../dataplane/index.ts'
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
