// The peers that one device should have, by the leases: key, subnets and endpoint. A peer is identified by its key, so
// several may have one public address.
import {
  containsAddress,
  formatAddress,
  NON_UNICAST_IPV6_PREFIXES,
  NON_UNICAST_PREFIXES,
  parseIpPrefix,
  type UnderlayAddress,
} from '../../../../dataplane/index.ts'
import { familyOf, type IpFamily } from '../../../base/ip-family.ts'
import { withPort } from '../../../base/text.ts'
import type { WireguardMode } from '../../../config/backend-config.ts'
import { holderOf, type Lease, sameHolder } from '../../../model/lease/lease.ts'
import { carriedTunnels } from '../../../model/lease/peer-vtep.ts'
import { wireguardDataOf } from '../../../model/lease/wireguard-lease.ts'
import { type Condition, condition } from '../../../model/status/conditions.ts'
import type { LocalVtep } from '../node.ts'
import { carriedSubnets } from '../routes/peer-route-plan.ts'
import type { DeviceState } from './device.ts'

export interface WantedPeer {
  readonly lease: Lease
  readonly publicKey: string
  readonly subnets: readonly [string, ...string[]]
  /** `null` if this node cannot send to the address of the lease. The peer may still reach this node. */
  readonly endpoint: string | null
  /** Why there is no endpoint; else empty. */
  readonly blocker: string
}

export type OwnDevice = Pick<LocalVtep, 'networks' | 'port' | 'underlayAddress' | 'publicAddresses'>

/** Leaves out the leases without a subnet that this device carries. */
export function wantedPeers(leases: readonly Lease[], own: OwnDevice, mode: WireguardMode): WantedPeer[] {
  return leases.flatMap((lease) => {
    const [subnet, ...more] = carriedSubnets(lease, own)
    // With one device for both families, flanneld announces a port in BackendV6Data on which it does not listen.
    const [tunnel] = carriedTunnels(lease, own)
    const data = tunnel === undefined ? null : wireguardDataOf(lease, tunnel.family)
    if (subnet === undefined || data === null) return []
    const families = mode === 'auto' ? familiesByChance(lease, own) : [familyOf(own.underlayAddress)]
    const blockers = families.map((family) => blockerTo(addressOf(lease, family), family, own))
    const family = families[blockers.indexOf('')]
    const address = family === undefined ? null : addressOf(lease, family)
    const isPortTrue = mode === 'separate' || tunnel?.family === 'ipv4'
    const port = (isPortTrue ? data.port : null) ?? own.port
    const endpoint = address === null ? null : withPort(formatAddress(address), port)
    const blocker = endpoint === null ? blockers[0]! : ''
    return { lease, publicKey: data.publicKey, subnets: [subnet, ...more] as const, endpoint, blocker }
  })
}

function addressOf({ attributes: { publicIp, publicIpv6 } }: Lease, family: IpFamily): UnderlayAddress | null {
  return family === 'ipv6' ? publicIpv6 : publicIp || null
}

/** RFC 1918 and RFC 4193. */
const PRIVATE_PREFIXES = ['10.0.0.0/8', '172.16.0.0/12', '192.168.0.0/16', 'fc00::/7'].map(
  (text) => parseIpPrefix(text)!,
)

function isGlobal(address: UnderlayAddress | null): boolean {
  return address !== null && !PRIVATE_PREFIXES.some((prefix) => containsAddress(prefix, address))
}

/**
 * The families of this node, first the one that flannel's `auto` takes: IPv6 if the peer's IPv4 address is private and both
 * nodes have global IPv6 addresses, else IPv4.
 */
function familiesByChance(lease: Lease, { underlayAddress, publicAddresses }: OwnDevice): IpFamily[] {
  const ownIpv6 = publicAddresses?.publicIpv6 ?? null
  if (ownIpv6 === null || familyOf(underlayAddress) === 'ipv6') return [familyOf(underlayAddress)]
  const prefersIpv6 = !isGlobal(addressOf(lease, 'ipv4')) && isGlobal(addressOf(lease, 'ipv6')) && isGlobal(ownIpv6)
  return prefersIpv6 ? ['ipv6', 'ipv4'] : ['ipv4', 'ipv6']
}

/** Returns why this node must not send to the address, as a clause; empty if it may. */
function blockerTo(address: UnderlayAddress | null, family: IpFamily, { networks }: OwnDevice): string {
  if (address === null) return `its lease has no public ${family === 'ipv4' ? 'IPv4' : 'IPv6'} address`
  const named = `its public address ${formatAddress(address)}`
  if (networks.some(({ network }) => containsAddress(network, address))) return `${named} lies inside the pod network`
  const unusable = family === 'ipv4' ? NON_UNICAST_PREFIXES : NON_UNICAST_IPV6_PREFIXES
  return unusable.some((prefix) => containsAddress(prefix, address)) ? `${named} is not usable between hosts` : ''
}

export interface UniquePeers {
  /** By public key. */
  readonly peers: ReadonlyMap<string, WantedPeer>
  /** A `wireguard-key-duplicate` for each subnet of the others. */
  readonly refused: readonly Condition[]
}

/**
 * Leaves one peer for each key. The lease whose subnet the device already has for the key keeps it, so that the copy of a
 * host cannot cut the host off. Otherwise, and between leases of one node, the later write wins.
 */
export function withUniqueKeys(wanted: readonly WantedPeer[], present: DeviceState['peers']): UniquePeers {
  const hasKey = ({ publicKey, subnets }: WantedPeer) => {
    const entry = present.get(publicKey)
    // The subnets of a peer whose entry has none are in the entry of the hub.
    const entries = entry?.subnets.length === 0 ? [...present.values()] : [entry]
    return entries.some((holder) => holder?.subnets.includes(subnets[0]))
  }
  const beats = (peer: WantedPeer, other: WantedPeer) => {
    if (hasKey(peer) !== hasKey(other) && !sameHolder(peer.lease, other.lease)) return hasKey(peer)
    return peer.lease.revision > other.lease.revision
  }
  const peers = new Map<string, WantedPeer>()
  for (const peer of wanted) {
    const rival = peers.get(peer.publicKey)
    if (rival === undefined || beats(peer, rival)) peers.set(peer.publicKey, peer)
  }
  const refused = wanted.flatMap((peer) => {
    const winner = peers.get(peer.publicKey)!
    if (winner === peer) return []
    const data = { holder: holderOf(winner.lease), subnet: winner.subnets[0] }
    return peer.subnets.map((subnet) => condition('wireguard-key-duplicate', subnet, data))
  })
  return { peers, refused }
}
