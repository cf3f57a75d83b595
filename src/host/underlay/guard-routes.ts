// Guard routes keep packets to peers on the underlay interface. When a VPN loses its route, the kernel would send them by the
// default route, in the clear. A guard is an `unreachable` route to the same prefix with a high metric. It has no effect while
// any other route to that prefix exists, and it needs no reaction of the daemon, so no packet escapes meanwhile.
import {
  containsAddress,
  containsPrefix,
  formatPrefix,
  type Prefix,
  samePrefix,
  type UnderlayAddress,
} from '../../../dataplane/index.ts'
import type { LinkInfo, RouteInfo } from '../ip.ts'
import { parseDestination } from '../routes/network-overlap.ts'
import { ROUTE_PROTOCOL } from '../routes/route-entry.ts'
import { addressOf, usableAddresses } from './addresses.ts'

const BASE_METRIC = 4_000_000
/** A shorter prefix, such as OpenVPN's 0.0.0.0/1, may hold the server to which the VPN must connect again. */
const MIN_PREFIX_LENGTH = 10
const VPN_KINDS: readonly string[] = ['tun', 'wireguard']

/** The host, in the address family of `address`. */
export interface GuardFacts {
  readonly address: UnderlayAddress
  /** The underlay interface; `null` while it does not exist. */
  readonly link: LinkInfo | null
  /** The routes of that interface, in all tables. */
  readonly routes: readonly RouteInfo[]
  /** The guards that exist. They are the only record of a route that is gone. */
  readonly guards: readonly Prefix[]
  /** `null` until the node has read the leases. */
  readonly peers: readonly UnderlayAddress[] | null
}

export interface Guard {
  readonly prefix: Prefix
  /** False if the interface has lost its route to the prefix. */
  readonly isRouted: boolean
}

/** Each daemon of a host has its own metric, by which it recognises its guards. */
export function guardMetric(instance: number): number {
  return BASE_METRIC + instance
}

export function guardCommand(verb: 'add' | 'delete', prefix: Prefix, instance: number): string {
  return `route ${verb} unreachable ${formatPrefix(prefix)} proto ${ROUTE_PROTOCOL} metric ${guardMetric(instance)}`
}

/** Returns a guard for the network of the node's address, and one for each peer that has a host route, as with Tailscale. */
export function planGuards({ address, link, routes, guards, peers }: GuardFacts): Guard[] {
  const unicast = routes.filter(({ type = 'unicast' }) => type === 'unicast')
  // Another table of an ordinary interface serves only some sources. A guard would stop the packets of all others.
  const isVpn = VPN_KINDS.includes(link?.linkinfo?.info_kind ?? '')
  const routed = prefixesOf(unicast.filter(({ table = 'main' }) => table === 'main' || isVpn))
  const longestFirst = routed.toSorted((one, other) => other.length - one.length)
  const network = [...longestFirst, ...guards, ...connectedNetworks(link, address)].find(
    (prefix) => prefix.length >= MIN_PREFIX_LENGTH && !isHost(prefix) && containsAddress(prefix, address),
  )
  const peerAddresses = new Set(peers)
  const ofPeers = peers === null ? guards : [...routed, ...guards].filter((prefix) => peerAddresses.has(prefix.address))
  const wanted = [...(network === undefined ? [] : [network]), ...ofPeers.filter(isHost)]

  const hasDefaultRoute = unicast.some(({ dst }) => dst === 'default')
  const reached = prefixesOf(unicast)
  const planned = new Map<string, Guard>()
  for (const prefix of wanted) {
    const isRouted = routed.some((other) => samePrefix(other, prefix))
    const hidesWiderRoute = !isRouted && (hasDefaultRoute || reached.some((other) => containsPrefix(other, prefix)))
    if (!hidesWiderRoute) planned.set(formatPrefix(prefix), { prefix, isRouted })
  }
  return [...planned.values()]
}

/** Returns the destinations of the routes, without default routes. */
export function prefixesOf(routes: readonly RouteInfo[]): Prefix[] {
  return routes.flatMap(({ dst }) => parseDestination(dst) ?? [])
}

function isHost({ address, length }: Prefix): boolean {
  return length === (typeof address === 'number' ? 32 : 128)
}

/** Returns the prefix to which the kernel adds a route for the address. */
function connectedNetworks(link: LinkInfo | null, address: UnderlayAddress): Prefix[] {
  const infos = link === null ? [] : usableAddresses(link)
  return infos
    .filter((info) => addressOf(info) === address && !info.noprefixroute)
    .flatMap(({ local, prefixlen }) => parseDestination(`${local}/${prefixlen}`) ?? [])
}
