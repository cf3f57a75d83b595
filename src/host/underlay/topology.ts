// What the output of `ip` says about the interfaces of a host: their kinds, and the routes that leave by them.
import type { AddressInfo, LinkInfo, NexthopInfo, RouteInfo } from '../ip.ts'

/** The responses of `ip -json -details`. */
export interface UnderlayFacts {
  readonly links: readonly LinkInfo[]
  /** Routes of the main table. The default routes suffice unless an address is on a loopback device. */
  readonly routes: Readonly<Record<AddressInfo['family'], readonly RouteInfo[]>>
  /** Needed only for routes that show nothing but the id of their next hop. */
  readonly nexthops: readonly NexthopInfo[]
  /** The route to `--iface-can-reach`; `null` without a route or without that flag. */
  readonly routeToReach: RouteInfo | null
}

/** Returns whether the interface is part of a bridge, bond or team. */
export function isPort(link: LinkInfo): boolean {
  return link.master !== undefined && vrfOf(link) === undefined
}

/** The name of the VRF that the interface belongs to. */
export function vrfOf({ master, linkinfo }: LinkInfo): string | undefined {
  return linkinfo?.info_slave_kind === 'vrf' ? master : undefined
}

/** Returns whether the device only holds addresses: packets from them leave by another interface. */
export function isLoopback({ flags, linkinfo }: LinkInfo): boolean {
  return flags.includes('LOOPBACK') || linkinfo?.info_kind === 'dummy'
}

/** Returns whether the interface is up and its link works. */
export function hasCarrier({ flags }: LinkInfo): boolean {
  return flags.includes('LOWER_UP')
}

/** Returns the default routes among these, the lowest metric first. */
export function defaultRoutes(routes: readonly RouteInfo[]): RouteInfo[] {
  return routes.filter(({ dst }) => dst === 'default').sort((one, other) => (one.metric ?? 0) - (other.metric ?? 0))
}

/** Returns the interfaces of a route's next hops, in the kernel's order; none for a route that discards packets. */
export function hopsOf(route: RouteInfo, { links, nexthops }: UnderlayFacts): LinkInfo[] {
  if ((route.type ?? 'unicast') !== 'unicast') return []
  const byId = (id: number | undefined) => nexthops.find((nexthop) => nexthop.id === id)
  const object = byId(route.nhid)
  const hops = route.nexthops ?? object?.group?.map(({ id }) => byId(id)) ?? [object ?? route]
  return hops.flatMap((hop) => links.filter(({ ifname }) => ifname === hop?.dev))
}

/**
 * Returns the interface by which packets from an address of a loopback device leave: one of the default route, else of a
 * route through a router, else of any route. Of several it is that with the smallest MTU, which fits all.
 */
export function egressOf(
  family: AddressInfo['family'],
  facts: UnderlayFacts,
  isCandidate: (link: LinkInfo) => boolean,
): LinkInfo | undefined {
  const routes = facts.routes[family]
  const routed = routes.filter(({ gateway, via, nexthops, nhid }) => (gateway ?? via ?? nexthops ?? nhid) !== undefined)
  const groups = [...defaultRoutes(routes).map((route) => [route]), routed, routes]
  for (const group of groups) {
    const links = new Set(group.flatMap((route) => hopsOf(route, facts)))
    const usable = [...links].filter((link) => hasCarrier(link) && !isLoopback(link) && isCandidate(link))
    if (usable.length > 0) return usable.sort((one, other) => one.mtu - other.mtu)[0]
  }
  return undefined
}
