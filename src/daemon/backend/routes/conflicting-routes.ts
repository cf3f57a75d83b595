// Conflicting routes: routes of other processes that are more specific than the daemon's, and the subnets of peers whose
// packets they take. The kernel chooses the longest prefix, whichever process made the route (fib_table_lookup in
// net/ipv4/fib_trie.c). A conflicting route is left alone and reported.
import { containsPrefix, formatPrefix, type Prefix, prefixAround } from '../../../../dataplane/index.ts'
import type { RouteInfo } from '../../../host/ip.ts'
import { parseDestination } from '../../../host/routes/network-overlap.ts'
import { describeRoute, isOurRoute } from '../../../host/routes/route-entry.ts'
import { type Condition, condition } from '../../../model/status/conditions.ts'
import { NO_PATHS, type PeerPath, type PeerPaths } from '../../../model/status/peer-paths.ts'

export interface ParsedRoute {
  readonly info: RouteInfo
  readonly prefix: Prefix
  /** Has the daemon's routing protocol, or leads into its device. */
  readonly isOurs: boolean
}

/** A subnet of a peer. A route whose gateway is the peer itself does not conflict. */
export interface PeerSubnet {
  /** Text form, as formatPrefix gives it. */
  readonly subnet: string
  /** The peer's address, text form; `null` without one of this family. */
  readonly peerAddress: string | null
}

/** @param device the overlay device, if there is one */
export function parsedRoutes(routes: readonly RouteInfo[], device?: string): ParsedRoute[] {
  return routes.flatMap((info) => {
    const isOurs = isOurRoute(info.protocol) || (device !== undefined && info.dev === device)
    const prefix = parseDestination(info.dst)
    return prefix === null ? [] : [{ info, prefix, isOurs }]
  })
}

/** Returns whether the prefix is a part of a pod network outside this node's subnet, which leads to its own pods. */
export function isPartForPeers(prefix: Prefix, networks: readonly { network: Prefix; subnet: Prefix }[]): boolean {
  return networks.some(({ network, subnet }) => {
    return prefix.length > network.length && containsPrefix(network, prefix) && !containsPrefix(subnet, prefix)
  })
}

/** By subnet: the condition that more specific routes take a part of its packets; it names the first one. */
export function partialConflicts(
  subnets: readonly PeerSubnet[],
  routes: readonly ParsedRoute[],
): Map<string, Condition> {
  const conflicts = new Map<string, { route: string; others: number }>()
  const known = new Map(subnets.map((peer) => [peer.subnet, peer]))
  // There are few lengths: most networks allocate subnets of one length.
  const lengths = new Set(subnets.map(({ subnet }) => Number(subnet.slice(subnet.indexOf('/') + 1))))
  const shortest = Math.min(...lengths)
  // Few routes are more specific than the subnets of peers.
  const specific = routes.filter(({ prefix }) => prefix.length > shortest)
  for (const route of byPrefix(specific).values()) {
    if (route.isOurs) continue
    const { address, length } = route.prefix
    for (const shorter of lengths) {
      if (shorter >= length) continue
      const around = known.get(formatPrefix(prefixAround(address, shorter)))
      if (around === undefined || leadsTo(around, route)) continue
      const found = conflicts.get(around.subnet)
      if (found === undefined) conflicts.set(around.subnet, { route: describeRoute(route.info), others: 0 })
      else found.others += 1
    }
  }
  return new Map([...conflicts].map(([subnet, data]) => [subnet, condition('route-conflict-partial', subnet, data)]))
}

/**
 * By subnet: the condition that a route takes all of its packets. `routes`: all that are more specific than the network's,
 * including the daemon's; the most specific one that contains the subnet decides.
 */
export function wholeConflicts(subnets: readonly PeerSubnet[], routes: readonly ParsedRoute[]): Map<string, Condition> {
  const conflicts = new Map<string, Condition>()
  const byDestination = byPrefix(routes)
  const lengths = [...new Set(routes.map(({ prefix }) => prefix.length))].sort((a, b) => b - a)
  for (const peer of byDestination.size === 0 ? [] : subnets) {
    const subnet = parseDestination(peer.subnet)
    if (subnet === null) continue
    const around = lengths.filter((length) => length <= subnet.length)
    const candidates = around.map((length) => byDestination.get(formatPrefix(prefixAround(subnet.address, length))))
    const best = candidates.find((route) => route !== undefined)
    if (best === undefined || best.isOurs || leadsTo(peer, best)) continue
    conflicts.set(peer.subnet, condition('route-conflict', peer.subnet, { route: describeRoute(best.info) }))
  }
  return conflicts
}

/** Of several routes to one destination the kernel lists the one in use, with the lowest metric, first. */
function byPrefix(routes: readonly ParsedRoute[]): ReadonlyMap<string, ParsedRoute> {
  const first = new Map<string, ParsedRoute>()
  for (const route of routes) {
    const place = formatPrefix(route.prefix)
    if (!first.has(place)) first.set(place, route)
  }
  return first
}

function leadsTo({ peerAddress }: PeerSubnet, { info }: ParsedRoute): boolean {
  return info.gateway === peerAddress
}

/**
 * The paths to subnets behind a tunnel. `pending`: why no packet reaches a subnet; `partial`: why it loses a part of its
 * packets. While a subnet loses a part, all of `subnets` are listed.
 */
export function tunnelPaths(
  subnets: readonly string[],
  partial: ReadonlyMap<string, Condition>,
  pending: ReadonlyMap<string, Condition>,
): PeerPaths {
  if (partial.size + pending.size === 0) return NO_PATHS
  const paths = new Map<string, PeerPath>()
  for (const subnet of partial.size === 0 ? [] : subnets) {
    paths.set(subnet, { kind: 'tunnel', reason: partial.get(subnet) ?? null })
  }
  for (const [subnet, reason] of pending) paths.set(subnet, { kind: 'none', reason })
  return paths
}
