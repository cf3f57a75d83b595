// Routes of other programs into the TUN, such as `198.51.100.0/24 via 10.244.2.0 dev flannel.1 onlink`. The kernel's VTEP sends
// such packets to the peer whose address is the gateway. A TUN gets the packet without its gateway, so the engine must find the
// peer by the destination: this file derives those entries, and a condition where the destination does not tell. Pure.

import {
  type AdmittedSource,
  containsPrefix,
  type ForwardingEntry,
  formatPrefix,
  NON_UNICAST_IPV6_PREFIXES,
  NON_UNICAST_PREFIXES,
  type Prefix,
  parseIpAddress,
  parsePrefix,
  prefixAround,
  type RemoteVtep,
  samePrefix,
  type UnderlayAddress,
} from '../../../../dataplane/index.ts'
import type { Encapsulation } from '../../../config/encapsulations.ts'
import {
  describeTableRoute,
  gatewaysInto,
  type HostRouting,
  isAddedInto,
  type TableRoute,
} from '../../../host/routes/host-routing.ts'
import { parseDestination } from '../../../host/routes/network-overlap.ts'
import { gatewayTo } from '../../../model/lease/peer-vtep.ts'
import { type Condition, condition } from '../../../model/status/conditions.ts'
import { destinationOfRule, type PossibleRoute, RouteChoice } from './route-choice.ts'

export interface FollowedRoutes {
  readonly routes: readonly ForwardingEntry[]
  readonly unrouted: readonly Prefix[]
  /** Every gateway of a range may answer from it, also one that no packet is sent to at present. */
  readonly sources: readonly AdmittedSource[]
  readonly conditions: readonly Condition[]
}

export interface Overlay {
  readonly encapsulation: Encapsulation
  readonly deviceName: string
  readonly networks: readonly Prefix[]
  readonly leased: readonly ForwardingEntry[]
}

/** Conditions in the result: a routing daemon may add thousands of routes with the same fault. */
const MAX_CONDITIONS = 16

/** Unspecified, loopback, multicast, reserved and link-local addresses never cross the tunnel, whatever the routes say. */
export const NOT_TUNNELLED: readonly Prefix[] = [
  ...NON_UNICAST_PREFIXES,
  parsePrefix('169.254.0.0/16')!,
  ...NON_UNICAST_IPV6_PREFIXES,
]

export function followRoutes(routing: HostRouting, overlay: Overlay): FollowedRoutes {
  const added = routing.routes.filter((route) => isAddedInto(overlay.deviceName, route))
  if (added.length === 0) return { routes: [], unrouted: [], sources: [], conditions: [] }
  return new RouteFollower(routing, overlay).follow(added)
}

/** Returns the prefixes at which the choice of a route into the device may change. */
export function followedDestinations({ routes, rules }: HostRouting, device: string): Prefix[] {
  const added = routes.filter((route) => isAddedInto(device, route))
  const ofRoutes = [...added, ...routes.filter(({ type }) => type === 'throw')].map(({ dst }) => parseDestination(dst))
  const all = [...ofRoutes, ...rules.map(destinationOfRule)].filter((prefix) => prefix !== null)
  return [...new Map(all.map((prefix) => [formatPrefix(prefix), prefix])).values()]
}

class RouteFollower {
  readonly #routing: HostRouting
  readonly #overlay: Overlay
  readonly #choice: RouteChoice
  /** By the address of the peer's VTEP, which is the first of its subnet. */
  readonly #peers: ReadonlyMap<UnderlayAddress, ForwardingEntry>
  /** By the gateway that leads to the peer: that address, or with ipip the peer's underlay address. */
  readonly #gateways: ReadonlyMap<UnderlayAddress, ForwardingEntry>
  /** The prefix lengths of leases, the longest first. */
  readonly #lengths: readonly number[]
  readonly #conditions = new Map<string, Condition>()

  constructor(routing: HostRouting, overlay: Overlay) {
    this.#routing = routing
    this.#overlay = overlay
    this.#choice = new RouteChoice(routing)
    this.#peers = new Map(overlay.leased.map((entry) => [entry.prefix.address, entry]))
    this.#gateways = new Map(overlay.leased.map((entry) => [gatewayTo(entry, overlay), entry]))
    this.#lengths = [...new Set(overlay.leased.map(({ prefix }) => prefix.length))].sort((a, b) => b - a)
  }

  follow(added: readonly TableRoute[]): FollowedRoutes {
    const routes: ForwardingEntry[] = []
    // A default route through a peer takes no packets of the pod network.
    const unrouted = [...this.#overlay.networks]
    const sources = added.flatMap((route) => this.#sourcesOf(route))
    for (const prefix of followedDestinations(this.#routing, this.#overlay.deviceName)) {
      const holder = this.#holderOf(prefix)
      const vtep = this.#peerFor(prefix, holder)
      if (vtep === null) unrouted.push(...(holder === undefined ? [prefix] : []))
      else if (vtep !== holder?.vtep || !samePrefix(prefix, holder.prefix)) routes.push({ prefix, vtep })
      // The holder may send directly, while packets to it take a detour.
      if (holder !== undefined && vtep !== holder.vtep) sources.push({ prefix, peer: holder.vtep.underlayAddress })
    }
    return { routes, unrouted, sources, conditions: [...this.#conditions.values()] }
  }

  #holderOf(prefix: Prefix): ForwardingEntry | undefined {
    const holders = this.#lengths.map((length) => this.#peers.get(prefixAround(prefix.address, length).address))
    return holders.find((holder) => holder !== undefined && containsPrefix(holder.prefix, prefix))
  }

  #peerFor(destination: Prefix, holder: ForwardingEntry | undefined): RemoteVtep | null {
    const candidates = this.#choice.possibleRoutes(destination).flatMap((possible) => {
      const vtep = this.#peerOfRoute(possible, destination, holder)
      return vtep === undefined ? [] : [{ ...possible, vtep }]
    })
    const chosen = candidates.find(({ isDefault }) => isDefault) ?? candidates[0]
    if (chosen === undefined) return null
    for (const { route, vtep } of candidates) {
      if (vtep.underlayAddress === chosen.vtep.underlayAddress) continue
      const data = { destination: formatPrefix(destination), followed: describeTableRoute(chosen.route) }
      this.#raise(condition('route-ambiguous', describeTableRoute(route), data))
    }
    return chosen.vtep
  }

  /** Returns `undefined` for a route that leads to another device, or to no peer. */
  #peerOfRoute({ route, prefix }: PossibleRoute, destination: Prefix, holder: ForwardingEntry | undefined) {
    const gateways = gatewaysInto(this.#overlay.deviceName, route)
    if (gateways.length === 0 || route.protocol === 'kernel') return undefined
    const network = this.#overlay.networks.find((pods) => containsPrefix(pods, destination))
    // Flannel has a route for each lease, which wins over a shorter one.
    const isShorter = network !== undefined && prefix.length < (holder?.prefix.length ?? network.length + 1)
    if (isShorter || (network !== undefined && gateways[0] === null)) return holder?.vtep
    const subject = describeTableRoute(route)
    const vteps = this.#vtepsOf(route)
    if (NOT_TUNNELLED.some((special) => containsPrefix(special, prefix))) {
      this.#raise(
        condition('route-not-followed', subject, {
          destination: formatPrefix(prefix),
          flaw: 'not-unicast',
          gateway: '',
        }),
      )
      return undefined
    }
    if (vteps.length === 0) {
      const [gateway = null] = gateways
      const flaw = gateway === null ? 'no-gateway' : 'unknown-gateway'
      this.#raise(
        condition('route-not-followed', subject, { destination: formatPrefix(prefix), flaw, gateway: gateway ?? '' }),
      )
    }
    if (new Set(vteps).size > 1) this.#raise(condition('route-single-path', subject, {}))
    if (route.nhid !== undefined) this.#raise(condition('route-nexthop-object', subject, { id: route.nhid }))
    return vteps[0]
  }

  #vtepsOf(route: TableRoute): RemoteVtep[] {
    return gatewaysInto(this.#overlay.deviceName, route).flatMap((gateway) => {
      const address = gateway === null ? null : parseIpAddress(gateway)
      return (address === null ? undefined : this.#gateways.get(address)?.vtep) ?? []
    })
  }

  #sourcesOf(route: TableRoute): AdmittedSource[] {
    const prefix = parseDestination(route.dst)
    return prefix === null ? [] : this.#vtepsOf(route).map(({ underlayAddress: peer }) => ({ prefix, peer }))
  }

  #raise(found: Condition): void {
    const key = `${found.code} ${found.subject}`
    if (this.#conditions.size < MAX_CONDITIONS && !this.#conditions.has(key)) this.#conditions.set(key, found)
  }
}
