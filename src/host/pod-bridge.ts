// The bridge of this node's pods, found by its address: CNI configs and container engines choose its name freely.
import {
  containsAddress,
  formatAddress,
  lastAddress,
  overlaps,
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

/** Returns the name of the TAP that the multicast relay puts on a bridge. */
export function relayPortName({ ifindex }: LinkInfo): string {
  return `mcast${ifindex}`
}

export function isRelayPort(name: string): boolean {
  return /^mcast\d+$/.test(name)
}

/** Returns the ports of a bridge without that of the multicast relay, which is no reason to keep the bridge. */
export function podPortsOf(bridge: LinkInfo, links: readonly LinkInfo[]): LinkInfo[] {
  return links.filter(({ master, ifname }) => master === bridge.ifname && !isRelayPort(ifname))
}

/** A bridge in the config of Podman or of the CNI plugin, with one of its subnets. */
export interface ConfiguredBridge {
  readonly name: string
  /** Absent if the bridge gets the subnets of the node. */
  readonly subnet?: string
  /** The address of the bridge, if the containers send their DNS queries to it. */
  readonly nameServer?: string | undefined
}

/** A bridge, and the address of a pod that the kernel reaches through it. */
export interface BridgedPod {
  readonly bridge: string
  readonly pod: string
  readonly nameServer?: ConfiguredBridge['nameServer']
  /** True if the bridge is configured, and its first pod has yet to create it. */
  readonly isAbsent?: boolean
}

type PodRange = Omit<BridgedPod, 'pod'> & { readonly range: Prefix }

/** Returns a pod for each bridge in the subnet. A container engine may have a bridge with a part of the subnet. */
export function bridgedPods(
  subnet: Prefix,
  links: readonly LinkInfo[],
  configured: readonly ConfiguredBridge[] = [],
): BridgedPod[] {
  const ranges = bridgeRanges(subnet, links, configured)
  return ranges.flatMap(({ range, ...bridge }) => {
    const smaller = ranges.filter((other) => other.range.length > range.length)
    // The first two addresses of a subnet are those of the VTEP and the bridge, the last one is for broadcasts.
    const pod = [offsetAddress(range.address, 2), offsetAddress(lastAddress(range), -1)].find(
      (address) => !smaller.some((other) => containsAddress(other.range, address)),
    )
    return pod === undefined ? [] : { ...bridge, pod: formatAddress(pod) }
  })
}

function bridgeRanges(subnet: Prefix, links: readonly LinkInfo[], configured: readonly ConfiguredBridge[]): PodRange[] {
  const planned = configured.flatMap(({ name, subnet: text, nameServer }): PodRange[] => {
    const range = text === undefined ? subnet : parseIpPrefix(text)
    if (range === null || !containsAddress(subnet, range.address)) return []
    return [{ bridge: name, range, nameServer, isAbsent: true }]
  })
  const ranges = bridgesIn([subnet], links).map((link): PodRange => {
    const nameServer = planned.find(({ bridge }) => bridge === link.ifname)?.nameServer
    return { bridge: link.ifname, range: rangeOnLink(link, subnet), nameServer }
  })
  for (const bridge of planned) {
    if (!ranges.some(({ range }) => overlaps(range, bridge.range))) ranges.push(bridge)
  }
  return ranges
}

/** Returns the part of the subnet that is on the link. */
export function rangeOnLink({ addr_info = [] }: LinkInfo, subnet: Prefix): Prefix {
  const prefixes = addr_info.flatMap(({ local, prefixlen }) => parseIpPrefix(`${local}/${prefixlen}`) ?? [])
  return prefixes.find(({ address, length }) => length > subnet.length && containsAddress(subnet, address)) ?? subnet
}
