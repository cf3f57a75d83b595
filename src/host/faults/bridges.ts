// Faults of the bridge of this node's pods, each with the command that cures it.
import {
  containsAddress,
  containsPrefix,
  formatPrefix,
  type Prefix,
  parseIpAddress,
  parseIpPrefix,
} from '../../../dataplane/index.ts'
import { familyOf } from '../../base/ip-family.ts'
import { prefixed, type Remedy, sh, step, steps } from '../../base/remedy.ts'
import { linkOperand } from '../../base/shell-command.ts'
import { bridgeCidr } from '../../config/subnet-addresses.ts'
import { engineNetworkRemedy, isEngineBridge } from '../engine-bridges.ts'
import { foreignRangeRemedy, isForeignBridge } from '../foreign-bridges.ts'
import type { LinkInfo } from '../ip.ts'
import { globalAddresses } from '../links.ts'
import { bridgesIn, type ConfiguredBridge, isBridge } from '../pod-bridge.ts'
import { deviceSysctl } from '../sysctl.ts'
import { bringUp, type HostFault } from './fault.ts'

const ETHERNET_MTU_BYTES = 1500

/** A subnet of this node. */
export interface PodSubnet {
  readonly subnet: Prefix
  /** The pod network; absent if only subnet.env is known. */
  readonly network?: Prefix | undefined
}

interface BridgeFault extends HostFault {
  readonly device: string
  /** `stale`: it has another subnet, so its pods are not reached, and the CNI plugin refuses new ones. `unusable`: its pods are cut off. */
  readonly kind: 'stale' | 'unusable'
}

/** What an observer knows besides the present links. */
export interface BridgeHints {
  /** Bridges that had an address in this node's subnets earlier. */
  readonly known?: readonly string[]
  /** The pod networks of other daemons on this host, whose bridges are left alone. */
  readonly foreign?: readonly Prefix[]
  readonly ranges?: readonly BridgeRange[]
  /** Bridges with a pod whose addresses the observer may not read, as the daemon in its sandbox. */
  readonly withUnreadPods?: readonly string[]
  /** By path below /proc/sys. */
  readonly settings?: ReadonlyMap<string, string>
}

/** The prefix of the pods on a bridge. A container engine may have only a part of the node's subnet. */
export interface BridgeRange {
  readonly bridge: string
  readonly range: Prefix
}

export function configuredRanges(configured: readonly ConfiguredBridge[]): BridgeRange[] {
  return configured.flatMap(({ name: bridge, subnet = '' }) => {
    const range = parseIpPrefix(subnet)
    return range === null ? [] : [{ bridge, range }]
  })
}

/** Returns the prefixes of the bridges that belong to the CNI plugin or to a container engine. */
export function presentRanges(links: readonly LinkInfo[]): BridgeRange[] {
  const bridges = links.filter(({ ifname }) => isCniBridgeName(ifname) || isEngineBridge(ifname))
  return bridges.flatMap((link) =>
    globalAddresses(link).map(({ local, prefixlen }) => ({
      bridge: link.ifname,
      range: parseIpPrefix(`${local}/${prefixlen}`)!,
    })),
  )
}

/** Returns whether the name is one that CNI's bridge plugin gets by default. */
function isCniBridgeName(name: string): boolean {
  return /^cni\d/.test(name)
}

/** Returns at most one fault for each bridge. A host on which no pod has run has no bridge, and no fault. */
export function bridgeFaults(
  subnets: readonly PodSubnet[],
  links: readonly LinkInfo[],
  { known = [], foreign = [], ranges = [], withUnreadPods = [], settings }: BridgeHints = {},
): BridgeFault[] {
  const holdersOf = (subnet: Prefix) => bridgesIn([subnet], links)
  const own = subnets.map(({ subnet }) => subnet)
  const current = own.flatMap(holdersOf)
  const networks = subnets.flatMap(({ network }) => network ?? [])
  const inNetwork = bridgesIn(networks, links)
  const ofOtherDaemons = bridgesIn(foreign, links)
  return links.filter(isBridge).flatMap((link) => {
    const isNamed = known.includes(link.ifname) || isCniBridgeName(link.ifname)
    const isLikely =
      current.length === 0
        ? isNamed || (inNetwork.includes(link) && mayHaveEarlierSubnet(link, own))
        : isNamed && inNetwork.includes(link)
    const isOurs = current.includes(link) || (isLikely && !ofOtherDaemons.includes(link))
    const missing = subnets.flatMap(({ subnet }) => {
      const isUnheld = isOurs && holdersOf(subnet).length === 0
      return lostRange(link, subnet, links, ranges) ?? (isUnheld ? subnet : [])
    })
    if (!isOurs && missing.length === 0) return []
    const hasPods = links.some(({ master }) => master === link.ifname)
    // The remedy for a stale bridge deletes it, which the address of one container does not justify.
    const stale = isOurs ? staleFault(link, subnets, ranges, withUnreadPods.includes(link.ifname)) : null
    return stale ?? (hasPods ? unusableFault(link, missing, settings) : null) ?? []
  })
}

/** Tells a bridge in the pod network that has kept an earlier subnet of this node from one whose range only overlaps. */
export function mayHaveEarlierSubnet(link: LinkInfo, subnets: readonly Prefix[]): boolean {
  // flannel's options for Docker set both the address and the MTU of docker0.
  const hasFlannelOptions = link.ifname === 'docker0' && link.mtu < ETHERNET_MTU_BYTES
  if (isForeignBridge(link) && !hasFlannelOptions) return false
  const addresses = (link.addr_info ?? []).filter(({ scope }) => scope !== 'link')
  return addresses.some(({ local, prefixlen }) =>
    subnets.some((subnet) => familyOf(local) === familyOf(subnet.address) && prefixlen >= subnet.length),
  )
}

/** Returns the part of the subnet whose pods have lost their gateway on this bridge. */
function lostRange(
  link: LinkInfo,
  subnet: Prefix,
  links: readonly LinkInfo[],
  ranges: readonly BridgeRange[],
): Prefix | undefined {
  const range = ranges.find((known) => known.bridge === link.ifname && containsPrefix(subnet, known.range))?.range
  if (range === undefined || bridgesIn([subnet], [link]).length > 0) return undefined
  // If another bridge has the gateway, the pod is on the wrong one.
  const hasGateway = (other: LinkInfo) =>
    globalAddresses(other).some(({ local, prefixlen }) => `${local}/${prefixlen}` === bridgeCidr(range))
  return links.some(hasGateway) ? undefined : range
}

/** A container engine may take a part of the subnet, and the operator may add an address of another network. */
function staleFault(
  { ifname, addr_info = [] }: LinkInfo,
  subnets: readonly PodSubnet[],
  ranges: readonly BridgeRange[],
  hasUnreadPods: boolean,
): BridgeFault | null {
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
    const recreation = steps(
      step(`Drain the node, and then delete ${ifname}.`, sh`ip link delete ${linkOperand(ifname)}`),
      'The CNI plugin or the container engine creates the bridge again.',
    )
    const checkFirst = steps(
      step('On the host itself, check whether the pods can stay.', sh`flannelette doctor`),
      prefixed('If they cannot stay, ', recreation),
    )
    return {
      device: ifname,
      kind: 'stale',
      cause: `${ifname} has ${wrong.text}, but the subnet of this node is ${formatPrefix(subnet)}: other nodes cannot reach its pods, and new pods cannot be created`,
      remedy:
        engineNetworkRemedy(ifname) ??
        addressCorrection(ifname, wrong.text, subnet, ranges) ??
        foreignBridgeRemedy(ifname) ??
        (hasUnreadPods ? checkFirst : recreation),
    }
  }
  return null
}

function foreignBridgeRemedy(bridge: string): Remedy | null {
  const move = foreignRangeRemedy(bridge)
  if (move === null || bridge !== 'docker0') return move
  return steps("If Docker takes the node's subnet from the options that the daemon writes, only restart Docker.", move)
}

/** Returns `null` unless the pods on the bridge have the right subnet, so that the bridge can stay. */
function addressCorrection(
  bridge: string,
  wrong: string,
  subnet: Prefix,
  ranges: readonly BridgeRange[],
): Remedy | null {
  const ofPods = ranges.filter(
    (known) => known.bridge === bridge && familyOf(known.range.address) === familyOf(subnet.address),
  )
  if (ofPods.length === 0 || !ofPods.every(({ range }) => containsPrefix(subnet, range))) return null
  return steps(
    step(
      `Give ${bridge} the gateway address of its pods.`,
      sh`ip address replace ${bridgeCidr(ofPods[0]!.range)} dev ${bridge}`,
    ),
    step('Delete the wrong address.', sh`ip address delete ${wrong} dev ${bridge}`),
  )
}

/** `missing`: the prefixes in which the bridge needs an address. A link that goes down loses its IPv6 addresses. */
function unusableFault(
  { ifname, flags }: LinkInfo,
  missing: readonly Prefix[],
  settings: BridgeHints['settings'],
): BridgeFault | null {
  const isDown = !flags.includes('UP')
  if (!isDown && missing.length === 0) return null
  const lacksIpv6 = missing.some(({ address }) => familyOf(address) === 'ipv6')
  const isIpv6Off = lacksIpv6 && settings?.get(`net/ipv6/conf/${ifname}/disable_ipv6`) === '1'
  const ipv6Switch = deviceSysctl('ipv6', ifname, 'disable_ipv6')
  const remedy = steps(
    isIpv6Off && step(`Enable IPv6 on ${ifname}.`, sh`sysctl -w ${`${ipv6Switch}=0`}`),
    isDown && bringUp(ifname),
    ...missing.map((subnet) =>
      step('Add the gateway address of the pods.', sh`ip address add ${bridgeCidr(subnet)} dev ${ifname}`),
    ),
  )
  const state = isDown ? 'is down' : `has no address in ${missing.map(formatPrefix).join(' and ')}`
  const reason = isIpv6Off ? `, and ${ipv6Switch} is 1` : ''
  const cause = `${ifname}, the bridge of the pods, ${state}${reason}: its pods are cut off`
  return { device: ifname, kind: 'unusable', cause, remedy }
}
