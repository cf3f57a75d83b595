// Compares the kernel's entries for the peers of flanneld with their leases. flanneld writes a route, a neighbour entry and an
// FDB entry for each peer when it starts and when a lease changes. It restores only the routes of host-gw, and never removes old
// entries.

import { formatAddress, formatMac, formatPrefix, parseIpPrefix } from '../../../dataplane/index.ts'
import { prefixed, type Remedy, sh, step } from '../../base/remedy.ts'
import { namedFew } from '../../base/text.ts'
import type { RouteInfo } from '../../host/ip.ts'
import { liesWithin, parseDestination } from '../../host/routes/network-overlap.ts'
import { covers } from '../../host/routes/policy-rules.ts'
import { holderOf, type Lease, subnetTexts, tunnelFor } from '../../model/lease/lease.ts'
import type { PathStatus } from '../../model/status/daemon-status.ts'
import { error, note, warning } from '../node/finding.ts'
import type { BlockedAt, FlanneldFinding } from '../node/node-view.ts'
import type { Evidence, FamilyOverlay } from './node.ts'
import { restartRemedy } from './own-findings.ts'

/** A peer in one address family. Without its lease, a value is absent if the kernel lacks the entry that holds it. */
export interface PeerEnd {
  readonly subnet: string
  readonly name?: string
  readonly publicIp: string | undefined
  readonly mac: string | undefined
}

export const PEER_ROUTES_CHECK = 'peer-routes'

export function endOfLease(lease: Lease, { family }: FamilyOverlay): PeerEnd | null {
  const tunnel = tunnelFor(lease, family)
  if (tunnel === undefined || tunnel.publicAddress === null) return null
  return {
    subnet: formatPrefix(tunnel.subnet),
    name: holderOf(lease),
    publicIp: formatAddress(tunnel.publicAddress),
    mac: tunnel.vtepMac === null ? undefined : formatMac(tunnel.vtepMac),
  }
}

/** The kernel's entries for the peers of one overlay, indexed for clusters of thousands of nodes. */
export class PeerEntries {
  readonly overlay: FamilyOverlay
  readonly #evidence: Evidence
  /** The route in use, by destination. */
  readonly #routes: ReadonlyMap<string, RouteInfo>
  /** By the overlay address of a VTEP. */
  readonly #macs: ReadonlyMap<string, string | undefined>
  /** By the MAC of a VTEP. */
  readonly #hosts: ReadonlyMap<string, string | undefined>
  /** The prefixes that the underlay interface reaches without a router. */
  readonly #linkPrefixes: readonly string[]

  constructor(evidence: Evidence, overlay: FamilyOverlay) {
    const { fdb } = evidence
    const routes = evidence.routes[overlay.family]
    const neighbours = evidence.neighbours.filter(({ state }) => state?.includes('PERMANENT'))
    const { device, underlayInterface } = overlay
    this.overlay = overlay
    this.#evidence = evidence
    this.#routes = new Map(routes.toReversed().map((route) => [route.dst, route]))
    this.#macs = new Map(neighbours.filter(({ dev }) => dev === device).map(({ dst, lladdr }) => [dst, lladdr]))
    this.#hosts = new Map(fdb.filter(({ ifname }) => ifname === device).map(({ mac, dst }) => [mac, dst]))
    this.#linkPrefixes = routes
      .filter(({ dev, gateway }) => dev === underlayInterface && !gateway)
      .map(({ dst }) => dst)
  }

  peersInKernel(): PeerEnd[] {
    const { subnet: own } = this.overlay
    const routed = this.#peerRoutes().map(({ dst }) => dst)
    const routedVteps = new Set(routed.map(firstAddressOf))
    const unrouted = [...this.#macs.keys()].filter((address) => !routedVteps.has(address))
    const subnets = new Set([...routed, ...unrouted.map((address) => `${address}/${own.length}`)])
    subnets.delete(formatPrefix(own))
    return [...subnets]
      .filter((subnet) => parseIpPrefix(subnet) !== null)
      .map((subnet) => {
        const vtep = firstAddressOf(subnet)
        const gateway = this.#routes.get(subnet)?.gateway ?? vtep
        if (gateway !== vtep) return { subnet, publicIp: gateway, mac: undefined }
        const mac = this.#macs.get(vtep)
        return { subnet, publicIp: this.#hosts.get(mac ?? ''), mac }
      })
  }

  pathTo(peer: PeerEnd): PathStatus['way'] {
    return this.overlay.device === '' || this.#hasDirectRoute(peer) ? 'direct' : 'tunnel'
  }

  /** Returns the first entry on the path of a packet that is missing or wrong. */
  faultOf(peer: PeerEnd): FlanneldFinding | null {
    if (this.#hasDirectRoute(peer)) return null
    const { subnet, publicIp, name = publicIp } = peer
    const { device, family, underlayInterface } = this.overlay
    const target = name === undefined ? subnet : `${subnet} of ${name}`
    const fault = (at: BlockedAt, message: string, remedy?: Remedy): FlanneldFinding => ({
      check: PEER_ROUTES_CHECK,
      ...error(message, remedy ?? restartRemedy(this.#evidence.settings.launch)),
      causes: ['underlay-interface', 'overlay-device'],
      blocks: { subnet, at },
    })
    if (device === '' && publicIp !== undefined && !this.#linkPrefixes.some((prefix) => covers(prefix, publicIp))) {
      const message = `${publicIp} is not on the link of ${underlayInterface}, so host-gw cannot route ${subnet} to it`
      const remedy =
        'If a router lies between the nodes, use the vxlan backend. If that node has moved or is gone, delete its lease or Node.'
      return fault('route', message, remedy)
    }
    const route = this.#routes.get(subnet)
    if (route === undefined) return fault('route', `the route to ${target} is missing`)
    const vtep = firstAddressOf(subnet)
    if (route.dev !== device || route.gateway !== vtep) {
      const wanted = device === '' ? publicIp : `${vtep} on ${device}`
      return fault('route', `the route to ${target} leads to ${nextHopOf(route)}, not to ${wanted}`)
    }
    const mac = this.#macs.get(vtep)
    const neighbour = `the ${family === 'ipv4' ? 'ARP' : 'neighbour'} entry of ${device} for ${target}`
    if (mac === undefined) return fault('neighbour', `${neighbour} is missing`)
    if (mac !== (peer.mac ?? mac))
      return fault('neighbour', `${neighbour} is stale: it has ${mac}, the lease ${peer.mac}`)
    const host = this.#hosts.get(mac)
    const fdb = `the FDB entry of ${device} for ${target}`
    if (host === undefined) return fault('fdb', `${fdb} is missing`)
    return host === publicIp ? null : fault('fdb', `${fdb} is stale: it sends ${mac} to ${host}, not to ${publicIp}`)
  }

  staleEntries(): FlanneldFinding[] {
    const { leases, unreadable } = this.#evidence.store
    const own = formatPrefix(this.overlay.subnet)
    const routes = this.#peerRoutes()
    const shadowing = routes
      .filter(({ dst }) => dst === own)
      .map((route): FlanneldFinding => {
        const finding = this.#routes.get(own) === route ? error : warning
        const message = `a stale route sends this node's own subnet ${own} to ${nextHopOf(route)}`
        return { check: PEER_ROUTES_CHECK, ...finding(message, deletionOf(route)) }
      })
    // An entry may belong to a lease that was not read.
    if (leases === null || unreadable.length > 0) return shadowing
    const leased = new Set([own, ...leases.flatMap(subnetTexts)])
    const unleased = routes
      .filter(({ dst }) => !leased.has(dst))
      .map((route): FlanneldFinding => {
        const message = `the route to ${route.dst} is stale: no lease has that subnet`
        return { check: PEER_ROUTES_CHECK, ...warning(message, prefixed('If its node is gone, ', deletionOf(route))) }
      })
    return [...shadowing, ...unleased, ...this.#unusedMacs(leases)]
  }

  #unusedMacs(leases: readonly Lease[]): FlanneldFinding[] {
    const leased = new Set(leases.map((lease) => endOfLease(lease, this.overlay)?.mac))
    const present = new Set([...this.#hosts.keys(), ...this.#macs.values()])
    const unused = [...present].flatMap((mac) => (leased.has(mac) ? [] : (mac ?? [])))
    if (unused.length === 0) return []
    const message = `${this.overlay.device} has stale neighbour or FDB entries, whose MACs are in no lease: ${namedFew(unused)}`
    return [{ check: PEER_ROUTES_CHECK, ...note(message) }]
  }

  #hasDirectRoute({ subnet, publicIp }: PeerEnd): boolean {
    const route = this.#routes.get(subnet)
    return publicIp !== undefined && route?.gateway === publicIp && route.dev !== this.overlay.device
  }

  /** Returns the routes that look like flanneld's: through a gateway, to a subnet of the usual size. */
  #peerRoutes(): RouteInfo[] {
    const { family, network, subnet } = this.overlay
    return this.#evidence.routes[family].filter(({ dst, gateway }) => {
      return gateway !== undefined && liesWithin([network], dst) && parseDestination(dst)?.length === subnet.length
    })
  }
}

function firstAddressOf(subnet: string): string {
  return subnet.replace(/\/.*/, '')
}

function nextHopOf({ gateway, dev, type }: RouteInfo): string {
  if (dev === undefined) return `no device (${type})`
  return gateway === undefined ? dev : `${gateway} on ${dev}`
}

function deletionOf({ dst, gateway }: RouteInfo): Remedy {
  return step('Delete the route.', sh`ip route delete ${dst} via ${gateway!}`)
}
