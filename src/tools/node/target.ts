// Finds the node for a word on the command line: by public address, by subnet, by any address in the subnet, or by the
// name of a node or of a lab's host.
import { containsAddress, formatPrefix, parseIpAddress, parseIpPrefix, samePrefix } from '../../../dataplane/index.ts'
import { usageError } from '../../base/errors.ts'
import { familyOf } from '../../base/ip-family.ts'
import { namedFew } from '../../base/text.ts'
import { hasPublicAddress, type LeaseStatus } from '../../model/status/lease-status.ts'
import { addressAndName, type NodeNaming, nameOfNode, nodeNamed } from '../../model/status/node-names.ts'
import type { NodeView, PeerView } from './node-view.ts'
import { leaseSubnets, type Subnets } from './path.ts'
import { endpointOf } from './wireguard-session.ts'

/** Name → public address, as text. */
type NodeNames = ReadonlyMap<string, string>

export type Target =
  | { readonly kind: 'peer'; readonly lease: PeerView }
  | { readonly kind: 'self'; readonly lease: LeaseStatus }
  /** A node whose lease the daemon does not use, with the reason. */
  | { readonly kind: 'left-out'; readonly subnet: string; readonly publicIp: string; readonly why: string }
  /** `publicIp`: `null` for an address of a pod or a subnet. `nearest`: the leases before and after it, as text. */
  | { readonly kind: 'unknown'; readonly publicIp: string | null; readonly nearest: string }

/** @returns `null` when the word is neither a name nor an address nor a subnet @throws FlanneletteError `usage` for an ambiguous name or address */
export function findTarget(word: string, view: NodeView, names: NodeNames = new Map()): Target | null {
  const { lease: own = null, leftOut = [], node } = view.status ?? {}
  const nodes = [...(own === null ? [] : [own]), ...view.peers, ...leftOut]
  refuseSharedAddress(word, nodes)
  const named = nodeNamed(word, nodes)
  const text = named?.subnet ?? names.get(word) ?? word
  const address = parseIpAddress(text)
  const subnet = parseIpPrefix(text)
  const matches = (one: Subnets & Pick<LeaseStatus, 'publicIp' | 'publicIpv6' | 'nodeName'>): boolean => {
    if (named) return one === named
    if (hasPublicAddress(one, text)) return true
    if (address !== null) return leaseSubnets(one).some((its) => containsAddress(its, address))
    return subnet !== null && leaseSubnets(one).some((its) => samePrefix(its, subnet))
  }
  if (address === null && subnet === null) return null
  if (own !== null && matches(own)) return { kind: 'self', lease: own }
  // The findings about a peer of WireGuard behind NAT name its endpoint.
  const isEndpoint = (one: PeerView) => one.sessions?.some((session) => endpointOf(one, session)?.address === text)
  const peer = view.peers.find(matches) ?? view.peers.find(isEndpoint)
  if (peer !== undefined) return { kind: 'peer', lease: peer }
  const unused = leftOut.find(matches)
  if (unused !== undefined) {
    const { publicIp, reason, detail } = unused
    return { kind: 'left-out', subnet: unused.subnet, publicIp, why: `${reason}: ${detail}` }
  }
  if (address === null) return { kind: 'unknown', publicIp: null, nearest: '' }
  const networks = leaseSubnets({ subnet: node?.network ?? '', ipv6Subnet: node?.ipv6Network ?? null })
  const isOfPod = networks.some((network) => containsAddress(network, address))
  if (!isOfPod) return { kind: 'unknown', publicIp: text, nearest: '' }
  const around = nearestSubnets(view.peers, address)
  const nearest = around.map((found) => `${formatPrefix(found.subnet)} of ${addressAndName(found.peer)}`).join(', ')
  return { kind: 'unknown', publicIp: null, nearest }
}

/** Hosts behind different NATs may have the same private address. Several leases of one host have the same name. */
function refuseSharedAddress(word: string, nodes: readonly NodeNaming[]): void {
  const holders = nodes.filter(({ publicIp }) => publicIp === word)
  const names = [...new Set(holders.flatMap((node) => nameOfNode(node) ?? []))]
  if (names.length < 2) return
  throw usageError(
    `${names.length} nodes have the address ${word}`,
    `Give the node's name instead: ${namedFew(names)}.`,
  )
}

/** Returns the subnet of a peer before an address that no peer holds, and the one after it. */
export function nearestSubnets(peers: readonly LeaseStatus[], address: number | bigint) {
  const inOrder = peers
    .flatMap((peer) => leaseSubnets(peer).map((subnet) => ({ subnet, peer })))
    .filter(({ subnet }) => familyOf(subnet.address) === familyOf(address))
    .sort((a, b) => (a.subnet.address < b.subnet.address ? -1 : 1))
  const below = inOrder.findLast(({ subnet }) => subnet.address <= address)
  const above = inOrder.find(({ subnet }) => subnet.address > address)
  return [below, above].filter((found) => found !== undefined)
}
