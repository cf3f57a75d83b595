// The access rules of a node, as data. flannel's rules accept pod traffic; these drop what must not reach pods or leave
// through this host. nft-access.ts and iptables-access.ts contain the programs' syntax.
//
// Each chain lets the wanted packets return and drops the rest, so it never accepts what another program drops. The chains
// run outside the table `filter`, where Docker, kube-proxy and ufw accept packets before a chain of ours would see them.
// `pods` runs before destination NAT, so a published port or a Service needs no exception.
//
// Of a tracked connection only the replies pass unchecked. So a connection ends as soon as the rules forbid it, also if it was
// opened while they were missing.
import { formatAddress, type Prefix, type UnderlayAddress } from '../../../../dataplane/index.ts'
import { familyOf, type IpFamily } from '../../../base/ip-family.ts'
import { memoizeByObject } from '../../../base/memoize.ts'
import type { ForwardedPair } from '../../own-forwarding.ts'
import { type AddressMatch, type FamilyNetworks, outside, within } from '../rules.ts'

/**
 * `pods`: only the network's pods and nodes reach pod addresses. `transit`: peers reach no other network through this node.
 * `routing`: the host does not become a router. `tunnel`: only peers send to the kernel's tunnel device.
 * `containers`: the containers of other networks of this host reach no other node's pods.
 * `boot`: until the daemon runs, packets for other nodes' pods leave only through a tunnel.
 */
export const ACCESS_CHAINS = ['pods', 'containers', 'transit', 'routing', 'tunnel', 'boot'] as const
export type AccessChainName = (typeof ACCESS_CHAINS)[number]

/** The packets of a tunnel: datagrams to a UDP port, with a VNI if they are VXLAN, or IP in IP. */
export type TunnelPackets =
  | { readonly protocol: 'udp'; readonly port: number; readonly vni: number | null }
  | { readonly protocol: 'ipip'; readonly network: Prefix }

export interface AccessRule {
  /** A name, or the beginning of names followed by `*`. */
  readonly inputDevice?: string
  readonly notInputDevice?: string
  readonly outputDevice?: string
  readonly source?: AddressMatch
  readonly destination?: AddressMatch
  readonly test?: PacketTest
  readonly tunnel?: TunnelPackets
  /** Spares packets from the addresses of peers. Only the last rule of a chain may have it. */
  readonly sparesPeers?: true
  readonly verdict: 'return' | 'drop'
}

/**
 * `reverse-path`: the route to the source leaves by the device on which the packet has arrived. `not-routed`: the packet has no
 * input device, as a bridged frame after routing. `published`: NAT has changed a destination that was no stable address.
 * The tests that end in `-reply` need no connection tracking.
 */
export type PacketTest =
  | 'reply'
  | 'related'
  | 'translated'
  | 'published'
  | 'reverse-path'
  | 'local-source'
  | 'not-routed'
  | 'tcp-reply'
  | 'udp-reply'
  | 'icmp-reply'
  | 'later-fragment'

export interface AccessChain {
  readonly name: AccessChainName
  /** `after-nat` is the end of the hook postrouting. */
  readonly hook: 'prerouting' | 'input' | 'forward' | 'after-nat'
  readonly rules: readonly AccessRule[]
}

/** The chains of one family. */
export interface AccessRules {
  readonly family: IpFamily
  readonly chains: readonly AccessChain[]
  /** The addresses that `sparesPeers` means, sorted. */
  readonly peers: readonly string[]
}

/** What a program can express on this kernel. */
export interface Abilities {
  readonly tracksConnections: boolean
  readonly looksUpRoutes: boolean
  /** True if a rule in the hook forward can test the reverse path. */
  readonly looksUpRoutesLate: boolean
  /** False where only the table `filter` exists. */
  readonly filtersBeforeNat: boolean
  /** True if a chain can run after source NAT, and still sees the input device. */
  readonly filtersAfterNat: boolean
  /** True if a rule can tell our tunnel from another one on the same port. */
  readonly readsPayload: boolean
}

/** What a node wants in one family. */
export interface AccessPolicy {
  readonly family: IpFamily
  /** `null` if pods have no address of this family, or the backend relies on outside routing. */
  readonly pods: PodAccess | null
  /** The tunnel that accepts only packets of peers; `null` if its dataplane checks the sender itself. */
  readonly tunnel: TunnelPackets | null
  /** What the host may forward besides pod traffic; `null` for everything. */
  readonly routing: { readonly network: Prefix; readonly pairs: readonly ForwardedPair[] } | null
  readonly peers: readonly UnderlayAddress[]
  /** Bridges of containers that {@link CONTAINER_BRIDGES} does not cover. */
  readonly containerBridges: readonly string[]
  /** With br_netfilter, frames between the ports of these bridges pass the chains too. */
  readonly otherBridges: readonly string[]
}

interface PodAccess extends FamilyNetworks {
  readonly tunnelDevices: readonly string[]
  readonly underlayInterface: string
  /** True if peers also send without a tunnel. */
  readonly hasDirectPeers: boolean
  readonly allowFrom: readonly Prefix[]
  readonly allowsTransit: boolean
  /** `null` if all containers of the host count as the node. */
  readonly members: Members | null
  /** True for the rules that a boot loads. */
  readonly isBeforeStart: boolean
}

/** What tells the containers of our network from the other containers of the host. */
interface Members {
  /** The bridges of our network. */
  readonly bridges: readonly string[]
  /** What another container could forge, because masquerading gives it the address of this node; `null` if nothing. */
  readonly tunnel: TunnelPackets | null
}

/** Engines create these bridges at any time, so the rules name them before they exist. */
export const CONTAINER_BRIDGES = ['cni*', 'docker*', 'podman*'] as const
/** libvirt, LXC, LXD and Incus switch forwarding on for these bridges by themselves. */
const GUEST_BRIDGES = ['virbr*', 'lxcbr*', 'lxdbr*', 'incusbr*']
const OWN_DEVICES = 'flannel*'
const LINK_LOCAL = 'fe80::/10'

/** Without connection tracking, a datagram counts as a reply if it goes to a port that Linux gives to clients. */
export const CLIENT_PORTS = { first: 32_768, last: 60_999 } as const
/** Echo reply and the errors: RFC 792, RFC 4443. */
export const ICMP_REPLY_TYPES = { ipv4: [0, 3, 11, 12], ipv6: [1, 2, 3, 4, 129] } as const

/** A pure function. */
export function accessRules(policy: AccessPolicy, abilities: Abilities): AccessRules {
  const { family, pods, tunnel, routing } = policy
  const chains: AccessChain[] = []
  if (pods !== null) chains.push(podsChain(pods, policy, abilities))
  if (pods?.members) chains.push(containersChain(pods, pods.members, policy, abilities))
  if (pods !== null && !pods.allowsTransit) chains.push(transitChain(pods, policy, abilities))
  if (pods?.isBeforeStart) chains.push(bootChain(pods, policy))
  if (routing !== null) chains.push(routingChain(routing, policy, abilities))
  if (tunnel !== null) chains.push({ name: 'tunnel', hook: 'input', rules: [{ tunnel, ...DROP_STRANGERS }] })
  const usesPeers = chains.some(({ rules }) => rules.at(-1)?.sparesPeers)
  return { family, chains, peers: usesPeers ? textsOf(policy.peers)[family] : [] }
}

/** Memoized, because the rules are compared every few seconds, and a node may have thousands of peers. */
const textsOf = memoizeByObject((addresses: readonly UnderlayAddress[]): Record<IpFamily, string[]> => {
  const texts = [...new Set(addresses)].map(formatAddress).sort()
  const ofFamily = (family: IpFamily) => texts.filter((text) => familyOf(text) === family)
  return { ipv4: ofFamily('ipv4'), ipv6: ofFamily('ipv6') }
})

const DROP: AccessRule = { verdict: 'drop' }
const DROP_STRANGERS: AccessRule = { sparesPeers: true, verdict: 'drop' }

function podsChain(pods: PodAccess, policy: AccessPolicy, abilities: Abilities): AccessChain {
  const { family, network, subnet, underlayInterface, hasDirectPeers } = pods
  const ofPods: Match = abilities.looksUpRoutes
    ? { source: within(network), test: 'reverse-path' }
    : { source: within(subnet), notInputDevice: underlayInterface }
  const rules = [
    ...pass({ source: outside(subnet), destination: outside(network) }),
    ...passTracked(abilities, { isAfterNat: !abilities.filtersBeforeNat }),
    ...passFrom([...pods.tunnelDevices, ...containerBridges(policy), 'lo']),
    ...pass(ofPods),
    // flannel's rules would forward and masquerade a packet that forges the address of a local pod.
    { source: within(subnet), ...DROP },
    ...(hasDirectPeers ? pass({ source: within(network), inputDevice: underlayInterface }) : []),
    ...(family === 'ipv6' ? pass({ source: { not: false, prefix: LINK_LOCAL } }) : []),
    ...pass(...pods.allowFrom.map((prefix) => ({ source: within(prefix) }))),
    ...passLikelyReplies(abilities),
    hasDirectPeers ? DROP_STRANGERS : DROP,
  ]
  return { name: 'pods', hook: abilities.filtersBeforeNat ? 'prerouting' : 'forward', rules }
}

/**
 * `pods` lets every container of the host pass, because before routing it cannot tell a bridged frame from a routed packet.
 * Whether such a container reaches the pods of its own host is left to its engine.
 */
function containersChain(pods: PodAccess, members: Members, policy: AccessPolicy, abilities: Abilities): AccessChain {
  const { network, subnet } = pods
  const { tunnel } = members
  const bridges = containerBridges(policy)
  const dropFromBridges = (match: Match) => bridges.map((inputDevice) => ({ inputDevice, ...match, ...DROP }))
  const rules = [
    ...passFrom([...pods.tunnelDevices, ...members.bridges]),
    ...passTracked(abilities, { isAfterNat: false }),
    // Podman creates its bridge with the first container, which may send before the rules name that bridge.
    ...(abilities.looksUpRoutes && abilities.looksUpRoutesLate
      ? pass({ source: within(subnet), test: 'reverse-path' })
      : []),
    ...pass(...bridges.map((bridge) => ({ inputDevice: bridge, outputDevice: bridge }))),
    ...pass(...pods.allowFrom.map((prefix) => ({ source: within(prefix) }))),
    ...(tunnel === null ? [] : dropFromBridges({ tunnel })),
    ...pass({ destination: outside(network) }, { destination: within(subnet) }),
    ...(abilities.tracksConnections ? pass({ test: 'published' }) : []),
    ...passLikelyReplies(abilities),
    ...dropFromBridges({}),
  ]
  return { name: 'containers', hook: 'forward', rules }
}

function transitChain(pods: PodAccess, policy: AccessPolicy, abilities: Abilities): AccessChain {
  const { network, subnet, tunnelDevices } = pods
  const rules = [
    ...pass({ destination: within(network) }),
    ...passTracked(abilities, { isAfterNat: true }),
    ...passFrom(containerBridges(policy)),
    ...passBridged(policy),
    ...passLikelyReplies(abilities),
    ...tunnelDevices.map((inputDevice) => ({ inputDevice, ...DROP })),
    ...pass({ source: within(subnet) }),
    { source: within(network), ...DROP },
  ]
  return { name: 'transit', hook: 'forward', rules }
}

/** The unreachable route does the same, but systemd-networkd deletes routes that it does not know when it starts. */
function bootChain({ network, subnet }: PodAccess, policy: AccessPolicy): AccessChain {
  const rules = [
    ...pass({ destination: outside(network) }, { destination: within(subnet) }, { outputDevice: OWN_DEVICES }),
    ...passBridged(policy),
    DROP,
  ]
  return { name: 'boot', hook: 'forward', rules }
}

/** A VPN gateway or a hotspot that the owner adds later masquerades its clients, which only a chain after NAT can see. */
function routingChain(
  { network, pairs }: NonNullable<AccessPolicy['routing']>,
  policy: AccessPolicy,
  abilities: Abilities,
): AccessChain {
  const isAfterNat = abilities.filtersAfterNat && abilities.looksUpRoutes
  const rules = [
    ...passTracked(abilities, { isAfterNat: true }),
    ...passFrom([OWN_DEVICES]),
    ...pass({ source: within(network) }, { destination: within(network) }),
    // The packets of a tunnel come from this host, but have the tunnel's device as their input device.
    ...(isAfterNat ? pass({ test: 'not-routed' }, { test: 'local-source' }) : passBridged(policy)),
    ...passFrom([...containerBridges(policy), ...GUEST_BRIDGES]),
    ...pass(...pairs),
    ...passLikelyReplies(abilities),
    DROP,
  ]
  return { name: 'routing', hook: isAfterNat ? 'after-nat' : 'forward', rules }
}

type Match = Omit<AccessRule, 'verdict'>

function pass(...matches: readonly Match[]): AccessRule[] {
  return matches.map((match) => ({ ...match, verdict: 'return' }))
}

function passFrom(devices: readonly string[]): AccessRule[] {
  return pass(...devices.map((inputDevice) => ({ inputDevice })))
}

function passBridged({ otherBridges }: AccessPolicy): AccessRule[] {
  return pass(...otherBridges.map((bridge) => ({ inputDevice: bridge, outputDevice: bridge })))
}

function passTracked({ tracksConnections }: Abilities, { isAfterNat }: { isAfterNat: boolean }): AccessRule[] {
  if (!tracksConnections) return []
  return [...pass({ test: 'reply' }, { test: 'related' }), ...(isAfterNat ? pass({ test: 'translated' }) : [])]
}

/** Without connection tracking nothing reassembles a packet, and only its first fragment has the header that decides. */
function passLikelyReplies({ tracksConnections }: Abilities): AccessRule[] {
  return tracksConnections
    ? []
    : pass({ test: 'tcp-reply' }, { test: 'udp-reply' }, { test: 'icmp-reply' }, { test: 'later-fragment' })
}

function containerBridges(policy: AccessPolicy): string[] {
  return [...CONTAINER_BRIDGES, ...policy.containerBridges]
}
