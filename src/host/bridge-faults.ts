// Faults of the bridge of this node's pods, each with the command that cures it. The daemon and doctor share this verdict.
import { containsAddress, formatPrefix, type Prefix, parseIpAddress } from '../../dataplane/index.ts'
import { linkOperand, linkSetCommand, shellCommand } from '../base/shell-command.ts'
import { bridgeCidr } from '../config/subnet-addresses.ts'
import { engineNetworkRemedy } from './engine-bridges.ts'
import type { LinkInfo } from './ip.ts'
import { bridgesIn, isBridge } from './pod-bridge.ts'

/** A subnet of this node. */
export interface PodSubnet {
  readonly subnet: Prefix
  /** The pod network; absent if only subnet.env is known. */
  readonly network?: Prefix | undefined
}

export interface BridgeFault {
  readonly bridge: string
  /** `stale`: it has another subnet, so its pods are not reached, and the CNI plugin refuses new ones. `unusable`: its pods are cut off. */
  readonly kind: 'stale' | 'unusable'
  readonly cause: string
  readonly remedy: string
}

/** What an observer knows besides the present links. */
export interface BridgeHints {
  /** Bridges that had an address in this node's subnets earlier. */
  readonly known?: readonly string[]
  /** The pod networks of other daemons on this host, whose bridges are left alone. */
  readonly foreign?: readonly Prefix[]
}

/** Returns whether the name is one that CNI's bridge plugin gets by default. */
function isCniBridgeName(name: string): boolean {
  return /^cni\d/.test(name)
}

/** Returns at most one fault for each bridge. A host on which no pod has run has no bridge, and no fault. */
export function bridgeFaults(
  subnets: readonly PodSubnet[],
  links: readonly LinkInfo[],
  { known = [], foreign = [] }: BridgeHints = {},
): BridgeFault[] {
  const holdersOf = (subnet: Prefix) => bridgesIn([subnet], links)
  const current = subnets.flatMap(({ subnet }) => holdersOf(subnet))
  const networks = subnets.flatMap(({ network }) => network ?? [])
  const inNetwork = bridgesIn(networks, links)
  const ofOtherDaemons = bridgesIn(foreign, links)
  return links.filter(isBridge).flatMap((link) => {
    const isNamed = known.includes(link.ifname) || isCniBridgeName(link.ifname)
    const isLikely = current.length === 0 ? isNamed || inNetwork.includes(link) : isNamed && inNetwork.includes(link)
    if (!current.includes(link) && (!isLikely || ofOtherDaemons.includes(link))) return []
    const missing = subnets.map(({ subnet }) => subnet).filter((subnet) => holdersOf(subnet).length === 0)
    const hasPods = links.some(({ master }) => master === link.ifname)
    return staleFault(link, subnets) ?? (hasPods ? unusableFault(link, missing) : null) ?? []
  })
}

/** A container engine may take a part of the subnet, and the operator may add an address of another network. */
function staleFault({ ifname, addr_info = [] }: LinkInfo, subnets: readonly PodSubnet[]): BridgeFault | null {
  for (const { subnet, network } of subnets) {
    const held = addr_info.flatMap(({ local, prefixlen, scope }) => {
      const address = parseIpAddress(local)
      if (address === null || scope === 'link' || typeof address !== typeof subnet.address) return []
      const isRight = containsAddress(subnet, address) && prefixlen >= subnet.length
      return [{ text: `${local}/${prefixlen}`, address, isRight }]
    })
    const suspects = held.some(({ isRight }) => isRight)
      ? held.filter(({ address }) => containsAddress(network ?? subnet, address))
      : held
    const wrong = suspects.find(({ isRight }) => !isRight)
    if (wrong === undefined) continue
    const deletion = shellCommand('ip', 'link', 'delete', ...linkOperand(ifname))
    return {
      bridge: ifname,
      kind: 'stale',
      cause: `${ifname} has ${wrong.text}, but the subnet of this node is ${formatPrefix(subnet)}: other nodes do not reach its pods, and new pods cannot be created`,
      remedy:
        engineNetworkRemedy(ifname) ??
        `drain the node, then: ${deletion} (the CNI plugin or container engine creates it again)`,
    }
  }
  return null
}

/** `missing`: the subnets that no bridge has an address in. A link that goes down loses its IPv6 addresses. */
function unusableFault({ ifname, flags }: LinkInfo, missing: readonly Prefix[]): BridgeFault | null {
  const isDown = !flags.includes('UP')
  if (!isDown && missing.length === 0) return null
  const commands = [
    ...(isDown ? [linkSetCommand(ifname, 'up')] : []),
    ...missing.map((subnet) => shellCommand('ip', 'address', 'add', bridgeCidr(subnet), 'dev', ifname)),
  ]
  const state = isDown ? 'is down' : `has no address in ${missing.map(formatPrefix).join(' and ')}`
  const cause = `${ifname}, the bridge of the pods, ${state}: its pods are cut off`
  return { bridge: ifname, kind: 'unusable', cause, remedy: commands.join('; ') }
}
