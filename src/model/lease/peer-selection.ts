// Selects the leases to which a node forwards: one pure function of all leases, the own lease and the pod networks. The
// order of the leases does not matter.
//
// A lease as a whole is left out because of its backend, its address, or a problem of its IPv4 tunnel if this node has
// an IPv4 tunnel, too. A problem of its IPv6 tunnel removes that tunnel alone. A tunnel of a family that this node does
// not have is ignored without a message.

import {
  containsAddress,
  containsPrefix,
  formatAddress,
  formatPrefix,
  lastAddress,
  NON_UNICAST_IPV6_PREFIXES,
  NON_UNICAST_PREFIXES,
  overlaps,
  type Prefix,
  type UnderlayAddress,
} from '../../../dataplane/index.ts'
import type { IpFamily } from '../../base/ip-family.ts'
import { sanitize } from '../../base/text.ts'
import { backendNamed } from '../../config/backend-rows.ts'
import { byAddress, byPrecedence, sortedLeases } from './diff.ts'
import {
  holderOf,
  identityInWords,
  identityOf,
  type Lease,
  nameOf,
  networkOf,
  type PodNetworks,
  sameHolder,
  sameSubnet,
  type Tunnel,
  tunnelFor,
} from './lease.ts'
import { isVacant } from './vacant-lease.ts'
import { publicKeyOf, wireguardDataOf } from './wireguard-lease.ts'

/** Reason for which a lease is left out; the status shows it. */
type LeftOutReason =
  | 'incompatible-backend'
  | 'undecodable-data'
  | 'other-family'
  | 'outside-network'
  | 'overlaps-own-subnet'
  | 'own-address'
  | 'own-key'
  | 'address-not-unicast'
  | 'address-inside-overlay'
  | 'superseded'

export interface LeftOutPeer {
  readonly lease: Lease
  /** The first subnet if the whole lease is left out; the IPv6 subnet if only that tunnel is. */
  readonly subnet: string
  readonly reason: LeftOutReason
  /** For operators: `incompatible: host-gw`. */
  readonly detail: string
}

/** A subnet that a lease claims. */
interface Claim {
  readonly lease: Lease
  readonly subnet: Prefix
}

/** Claims of different nodes to equal or overlapping subnets. */
export interface LeaseConflict {
  readonly a: Claim
  readonly b: Claim
}

export interface PeerSelection {
  /** In address order, with the usable tunnels only, and one lease for each first subnet. */
  readonly peers: readonly Lease[]
  readonly leftOut: readonly LeftOutPeer[]
  /** Of all leases, own one included, inside the pod networks; {@link MAX_CONFLICTS} of each family at most. */
  readonly conflicts: readonly LeaseConflict[]
}

export interface SelectionConfig extends PodNetworks {
  /** True if one route sends a whole pod network into the tunnel. Default: each lease has its own route. */
  readonly hasNetworkRoute?: boolean
  /** True if a hub reaches the peers that this node cannot. Default: there is none. */
  readonly hasHub?: boolean
}

/** Most conflicts of a family in the result: n leases for one subnet have n² of them. */
export const MAX_CONFLICTS = 1000

/** Splits the leases, own one included, into peers that can be forwarded to and those that cannot. */
export function selectPeers(leases: readonly Lease[], own: Lease, config: SelectionConfig): PeerSelection {
  const { candidates, leftOut, claims } = classifyLeases(sortedLeases(leases), own, config)
  const unusable = unusableTunnels(candidates, own, config, leftOut)
  const peers = unusable.size === 0 ? candidates : withoutTunnels(candidates, unusable)
  return { peers, leftOut, conflicts: findConflicts(claims) }
}

interface ClassifiedLeases {
  readonly candidates: Lease[]
  readonly leftOut: LeftOutPeer[]
  readonly claims: Readonly<Record<IpFamily, Claim[]>>
}

/** Evaluates each lease as a whole. They are in address order. */
function classifyLeases(leases: readonly Lease[], own: Lease, config: SelectionConfig): ClassifiedLeases {
  const classified: ClassifiedLeases = { candidates: [], leftOut: [], claims: { ipv4: [], ipv6: [] } }
  const { candidates, leftOut, claims } = classified
  for (const lease of leases) {
    const { ipv4, ipv6, isIgnored, verdict } = assessLease(lease, own, config)
    if (ipv4 !== null) claims.ipv4.push(ipv4)
    if (ipv6 !== null) claims.ipv6.push(ipv6)
    if (isIgnored) continue
    if (verdict !== null) {
      leftOut.push({ lease, subnet: nameOf(lease), ...verdict })
      continue
    }
    // Two leases for one subnet are neighbours in the list, the later revision last: it wins.
    const rival = candidates.at(-1)
    if (rival !== undefined && sameSubnet(rival, lease)) {
      candidates.pop()
      leftOut.push(superseded(rival, lease, nameOf(rival)))
    }
    candidates.push(lease)
  }
  return classified
}

type Verdict = Pick<LeftOutPeer, 'reason' | 'detail'>

/** What can be said of a lease without those of other peers: its claim in each family, and whether it is usable. */
interface LeaseVerdict extends Readonly<Record<IpFamily, Claim | null>> {
  /** True for a vacant lease, and for that of this node. */
  readonly isIgnored: boolean
  readonly verdict: Verdict | null
}

/** All three are immutable, and a change affects one of thousands of leases, so the others keep their assessment. */
const LAST_ASSESSED = new WeakMap<Lease, { own: Lease; config: SelectionConfig; assessment: LeaseVerdict }>()

function assessLease(lease: Lease, own: Lease, config: SelectionConfig): LeaseVerdict {
  const last = LAST_ASSESSED.get(lease)
  if (last?.own === own && last.config === config) return last.assessment
  const claimIn = (family: IpFamily): Claim | null => {
    const subnet = tunnelFor(lease, family)?.subnet
    return subnet !== undefined && whyOutside(networkOf(config, family), subnet) === null ? { lease, subnet } : null
  }
  const isIgnored = isVacant(lease) || (sameSubnet(lease, own) && sameHolder(lease, own))
  const verdict = isIgnored ? null : whyNotLease(lease, own, config)
  const assessment = { ipv4: claimIn('ipv4'), ipv6: claimIn('ipv6'), isIgnored, verdict }
  LAST_ASSESSED.set(lease, { own, config, assessment })
  return assessment
}

/** Returns the reason for which a lease as a whole is unusable, or `null`. */
function whyNotLease(lease: Lease, own: Lease, config: SelectionConfig): Verdict | null {
  const { attributes, tunnels } = lease
  if (attributes.backendType !== own.attributes.backendType) {
    // udp and alloc leases have no type.
    const detail = `incompatible: ${sanitize(attributes.backendType, 40) || 'udp or alloc'}`
    return { reason: 'incompatible-backend', detail }
  }
  const hasKeys = backendNamed(attributes.backendType)?.nextHop === 'key'
  if (hasKeys && publicKeyOf(lease) !== null && publicKeyOf(lease) === publicKeyOf(own)) {
    return { reason: 'own-key', detail: 'it has the WireGuard key of this node' }
  }
  // Nodes behind one NAT share its address. WireGuard tells them apart, if the store does. Nodes behind different
  // NATs may have the same private address, which a path through a hub does not use.
  const hasOwnAddress = hasKeys ? sameHolder(lease, own) : identityOf(attributes) === identityOf(own.attributes)
  if (hasOwnAddress && !(config.hasHub && lease.nodeName === undefined)) {
    return { reason: 'own-address', detail: 'it has the public address of this node' }
  }
  const [first] = tunnels
  const ownIpv4 = tunnelFor(own, 'ipv4')
  if (ownIpv4 === undefined) {
    if (tunnelFor(lease, 'ipv6') !== undefined) return null
    return { reason: 'other-family', detail: 'it has no IPv6 subnet, and this node no IPv4' }
  }
  if (first.family === 'ipv4') return whyNotTunnel(first, ownIpv4, lease, config)
  if (own.attributes.publicIpv6 !== null) return null
  return { reason: 'other-family', detail: 'it has no IPv4 address, and this node no tunnel over IPv6' }
}

const NON_UNICAST: Readonly<Record<IpFamily, readonly Prefix[]>> = {
  ipv4: NON_UNICAST_PREFIXES,
  ipv6: NON_UNICAST_IPV6_PREFIXES,
}

/** Returns the reason for which a tunnel of a lease is unusable for packets of our tunnel of that family, or `null`. */
function whyNotTunnel(
  { family, subnet, publicAddress, vtepMac }: Tunnel,
  own: Tunnel,
  lease: Lease,
  config: SelectionConfig,
): Verdict | null {
  const { backendType, backendData } = lease.attributes
  const backend = backendNamed(backendType)
  const hasVteps = backend?.nextHop === 'vtep-mac'
  const network = networkOf(config, family)
  const which = family === 'ipv4' ? '' : 'IPv6 '
  const beyond = whyOutside(network, subnet)
  if (beyond !== null) return beyond
  if (overlaps(subnet, own.subnet)) {
    return { reason: 'overlaps-own-subnet', detail: `it overlaps the ${which}subnet of this node` }
  }
  // WireGuard needs no address of a peer that reaches this node; its backend checks the address that it dials.
  if (backend?.nextHop === 'key') {
    if (wireguardDataOf(lease, family) !== null) return null
    return { reason: 'undecodable-data', detail: `it has no usable ${which}PublicKey and Port` }
  }
  // A backend without VTEPs checks the IPv6 address itself, when it plans its routes.
  if (family === 'ipv6' && !hasVteps) return null
  if (own.publicAddress === null) {
    return isCarriedByIpv4(lease) ? null : { reason: 'undecodable-data', detail: 'its IPv6 VTEP is not the IPv4 one' }
  }
  if (publicAddress === null) {
    const detail = family === 'ipv4' ? 'it has no IPv4 address' : 'it has no public IPv6 address'
    return { reason: 'undecodable-data', detail }
  }
  if (publicAddress === own.publicAddress) {
    return { reason: 'own-address', detail: `it has the public ${which}address of this node` }
  }
  const where = overlayAround(publicAddress, [subnet, own.subnet], config.hasNetworkRoute === true ? network : null)
  if (where !== null) {
    return { reason: 'address-inside-overlay', detail: `its public ${which}address lies inside ${where}` }
  }
  if (NON_UNICAST[family].some((prefix) => containsAddress(prefix, publicAddress))) {
    return {
      reason: 'address-not-unicast',
      detail: `its public address ${formatAddress(publicAddress)} is not a unicast address`,
    }
  }
  if (hasVteps && vtepMac === null) {
    return { reason: 'undecodable-data', detail: `it has no usable VtepMAC${family === 'ipv4' ? '' : ' for IPv6'}` }
  }
  if (backend?.carrier === 'commands' && !['string', 'undefined'].includes(typeof backendData)) {
    return { reason: 'undecodable-data', detail: 'its data is not a string' }
  }
  return null
}

/** A route to such a subnet would divert packets to other destinations: a DNS server, or the hosts themselves. */
function whyOutside(network: Prefix | null, subnet: Prefix): Verdict | null {
  if (network === null || containsPrefix(network, subnet)) return null
  return { reason: 'outside-network', detail: `it lies outside the pod network ${formatPrefix(network)}` }
}

/**
 * Returns the part of the overlay that contains the address, `null` if it is outside: packets to an address inside
 * would be encapsulated again without end. `routedNetwork`: a network that is routed into the tunnel as a whole.
 */
function overlayAround(
  address: UnderlayAddress,
  subnets: readonly Prefix[],
  routedNetwork: Prefix | null,
): string | null {
  if (subnets.some((subnet) => containsAddress(subnet, address))) return 'a pod subnet'
  if (routedNetwork === null || !containsAddress(routedNetwork, address)) return null
  return `the pod network ${formatPrefix(routedNetwork)}`
}

/**
 * Returns whether the node receives IPv6 packets by its IPv4 device; a flannel node with both families has a second MAC
 * for IPv6.
 */
function isCarriedByIpv4(lease: Lease): boolean {
  const mac = tunnelFor(lease, 'ipv6')?.vtepMac ?? null
  return mac !== null && mac === tunnelFor(lease, 'ipv4')?.vtepMac
}

function superseded(lease: Lease, winner: Lease, subnet: string): LeftOutPeer {
  const detail =
    winner.nodeName === undefined
      ? `${identityInWords(winner.attributes)} holds a later lease for this subnet`
      : `the Node ${winner.nodeName} has the same podCIDR`
  return { lease, subnet, reason: 'superseded', detail }
}

/** Returns the unusable tunnels of the candidates; the reasons for IPv6 tunnels are added to `leftOut`. */
function unusableTunnels(
  candidates: readonly Lease[],
  own: Lease,
  config: SelectionConfig,
  leftOut: LeftOutPeer[],
): ReadonlySet<Tunnel> {
  const unusable = new Set<Tunnel>()
  const holders = new Map<string, { readonly lease: Lease; readonly tunnel: Tunnel }>()
  for (const lease of candidates) {
    for (const tunnel of lease.tunnels) {
      const ownTunnel = tunnelFor(own, tunnel.family)
      if (ownTunnel === undefined) unusable.add(tunnel)
      if (ownTunnel === undefined || tunnel.family === 'ipv4') continue
      const subnet = formatPrefix(tunnel.subnet)
      const verdict = whyNotTunnel(tunnel, ownTunnel, lease, config)
      if (verdict !== null) {
        unusable.add(tunnel)
        leftOut.push({ lease, subnet, ...verdict })
        continue
      }
      const rival = holders.get(subnet)
      const isLater = rival === undefined || byPrecedence(rival.lease, lease) <= 0
      if (isLater) holders.set(subnet, { lease, tunnel })
      if (rival === undefined) continue
      const [loser, winner] = isLater ? [rival, { lease, tunnel }] : [{ lease, tunnel }, rival]
      unusable.add(loser.tunnel)
      leftOut.push(superseded(loser.lease, winner.lease, subnet))
    }
  }
  return unusable
}

/** Returns the leases without their unusable tunnels, in address order; a lease without any tunnel is removed. */
function withoutTunnels(leases: readonly Lease[], unusable: ReadonlySet<Tunnel>): readonly Lease[] {
  const left = leases.flatMap((lease) => {
    const [first, ...more] = lease.tunnels.filter((tunnel) => !unusable.has(tunnel))
    if (first === undefined) return []
    return more.length + 1 === lease.tunnels.length ? lease : { ...lease, tunnels: [first, ...more] as const }
  })
  return sortedLeases(left)
}

function findConflicts(claims: Readonly<Record<IpFamily, Claim[]>>): LeaseConflict[] {
  const ipv4 = overlapping(claims.ipv4)
  const ipv6 = overlapping(claims.ipv6.sort((a, b) => byAddress(a.subnet, b.subnet)))
  if (ipv6.length === 0) return ipv4
  const ipv4Subnets = new Map(claims.ipv4.map(({ lease, subnet }) => [lease, subnet]))
  const isKnown = ({ a, b }: LeaseConflict) => {
    const one = ipv4Subnets.get(a.lease)
    const other = ipv4Subnets.get(b.lease)
    return one !== undefined && other !== undefined && overlaps(one, other)
  }
  return [...ipv4, ...ipv6.filter((conflict) => !isKnown(conflict))]
}

/** Claims of one node to one subnet: several keys of a store may contain it, with different IPv6 subnets. */
interface Holding {
  readonly subnet: Prefix
  readonly owner: UnderlayAddress
  readonly claims: Claim[]
}

/** Returns pairs of claims whose subnets overlap, by one sweep over claims in address order, larger subnets first. */
function overlapping(claims: readonly Claim[]): LeaseConflict[] {
  // The usual case, no overlap, is detected without the sweep.
  if (claims.every(({ subnet }, at) => at === 0 || !containsAddress(claims[at - 1]!.subnet, subnet.address))) return []
  const conflicts: LeaseConflict[] = []
  const open: Holding[] = []
  for (const claim of claims) {
    const { subnet } = claim
    while (open.length > 0 && lastAddress(open.at(-1)!.subnet) < subnet.address) open.pop()
    const owner = identityOf(claim.lease.attributes)
    for (const outer of open) {
      if (outer.owner === owner) continue
      for (const a of outer.claims) {
        conflicts.push({ a, b: claim })
        if (conflicts.length === MAX_CONFLICTS) return conflicts
      }
    }
    const last = open.at(-1)
    if (last?.owner === owner && last.subnet.length === subnet.length) last.claims.push(claim)
    else open.push({ subnet, owner, claims: [claim] })
  }
  return conflicts
}

/** One sentence with both subnets and both addresses. */
export function describeConflict({ a, b }: LeaseConflict): string {
  const one = formatPrefix(a.subnet)
  const other = formatPrefix(b.subnet)
  const owners = [a, b].map(({ lease }) => holderOf(lease))
  return `${one} of ${owners[0]} and ${other} of ${owners[1]} ${one === other ? 'are the same subnet' : 'overlap'}`
}
