// The peers of a node of flanneld: those of the store, or else those that the kernel's tables show. flanneld writes a route, a
// neighbour entry and an FDB entry for each when it starts and when a lease changes. It restores only the routes of host-gw, and
// never removes old entries, so this file compares them with the leases.

import { formatAddress, formatMac, formatPrefix, parseIpPrefix, samePrefix } from '../../../dataplane/index.ts'
import { familyOf } from '../../base/ip-family.ts'
import { prefixed, type Remedy, sh, step } from '../../base/remedy.ts'
import { namedFew, pluralize, sanitize } from '../../base/text.ts'
import type { BackendRow } from '../../config/backend-rows.ts'
import type { RouteInfo } from '../../host/ip.ts'
import { liesWithin, parseDestination } from '../../host/routes/network-overlap.ts'
import { covers } from '../../host/routes/policy-rules.ts'
import { vniIn } from '../../model/lease/flannel-json.ts'
import { holderOf, type Lease, subnetTexts, tunnelFor } from '../../model/lease/lease.ts'
import type { DaemonStatus, PathStatus, PeerStatus } from '../../model/status/daemon-status.ts'
import { type LeaseStatus, leaseStatus } from '../../model/status/lease-status.ts'
import { error, note, ok, shownNote, warning } from '../node/finding.ts'
import type { BlockedAt, FlanneldFinding } from '../node/node-view.ts'
import type { Evidence, FamilyOverlay, FlanneldNode } from './node.ts'
import { restartRemedy } from './own-findings.ts'

export interface FlanneldPeers extends Pick<DaemonStatus, 'peers' | 'leftOut'> {
  readonly findings: readonly FlanneldFinding[]
}

/** `lease` is `null` for a peer whose host is not known. */
interface Peer {
  readonly lease: (LeaseStatus & Pick<PeerStatus, 'vni'>) | null
  readonly ends: readonly { readonly end: PeerEnd; readonly entries: PeerEntries }[]
}

export function inferPeers(evidence: Evidence, node: FlanneldNode): FlanneldPeers {
  const { leases } = evidence.store
  const { backend } = node
  const tables = node.overlays.map((overlay) => new PeerEntries(evidence, overlay))
  // flanneld skips any lease of its own subnet.
  const others = (leases ?? []).filter((lease) => !samePrefix(lease.tunnels[0].subnet, node.overlays[0].subnet))
  const isUsed = ({ attributes }: Lease): boolean => !backend.isNamedInLeases || attributes.backendType === backend.type
  const known =
    leases === null
      ? tables.flatMap((entries) => peersInKernel(entries, node))
      : others.filter(isUsed).map((lease) => peerOfLease(lease, tables, node))
  const isCompared = hasComparableEntries(backend)
  const findings = isCompared ? tables.flatMap((entries) => entries.staleEntries()) : []
  const peers: PeerStatus[] = []
  for (const { lease, ends } of known) {
    const ways: PathStatus[] = []
    for (const { end, entries } of ends) {
      const fault = isCompared ? entries.faultOf(end) : null
      if (fault === null) {
        ways.push({ subnet: end.subnet, way: entries.pathTo(end), why: '' })
      } else {
        findings.push(fault)
        ways.push({ subnet: end.subnet, way: 'none', why: fault.message, remedy: fault.remedy })
      }
    }
    if (lease !== null) peers.push({ ...lease, ways, state: null, pathMtu: null, traffic: null })
  }
  const leftOut = others
    .filter((lease) => !isUsed(lease))
    .map((lease) => {
      const detail = `its backend is "${sanitize(lease.attributes.backendType)}", not ${backend.type}`
      return { ...leaseStatus(lease), reason: 'incompatible-backend', detail }
    })
  return { peers, leftOut, findings: findings.length > 0 ? findings : [summaryOf(node, peers)] }
}

function summaryOf({ backend }: FlanneldNode, peers: readonly PeerStatus[]): FlanneldFinding {
  if (hasComparableEntries(backend))
    return { check: CHECK, ...ok(`the kernel has the entries of ${pluralize(peers.length, 'peer')}`) }
  return { check: CHECK, ...shownNote(`the tables of the backend ${backend.type} are not compared with the leases`) }
}

function peerOfLease(lease: Lease, tables: readonly PeerEntries[], node: FlanneldNode): Peer {
  const vni = vniIn(lease.attributes.backendData) ?? node.vni
  const ends = tables.flatMap((entries) => {
    const end = endOfLease(lease, entries.overlay)
    return end === null ? [] : [{ end, entries }]
  })
  return { lease: { ...leaseStatus(lease), ...(vni === node.vni ? {} : { vni }) }, ends }
}

/** The kernel does not show which subnets of two families belong to one node, so each counts as a peer. */
function peersInKernel(entries: PeerEntries, node: FlanneldNode): Peer[] {
  return entries.peersInKernel().map((end) => ({
    lease: end.publicIp === undefined ? null : assumedLease(node, end.subnet, end.publicIp, end.mac),
    ends: [{ end, entries }],
  }))
}

export function assumedLease(
  node: FlanneldNode,
  subnet: string,
  publicIp: string,
  mac: string | undefined,
): LeaseStatus {
  return {
    subnet,
    ipv6Subnet: familyOf(publicIp) === 'ipv6' ? subnet : null,
    publicIp,
    backendType: node.backend.type,
    vtepMac: mac ?? null,
    expiresAt: null,
    revision: 0,
  }
}

/** A peer in one address family. Without its lease, a value is absent if the kernel lacks the entry that holds it. */
interface PeerEnd {
  readonly subnet: string
  readonly name?: string
  readonly publicIp: string | undefined
  readonly mac: string | undefined
}

const CHECK = 'peer-routes'

function hasComparableEntries({ carrier, nextHop }: BackendRow): boolean {
  return carrier === 'routes' || nextHop === 'vtep-mac'
}

function endOfLease(lease: Lease, { family }: FamilyOverlay): PeerEnd | null {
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
class PeerEntries {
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
      check: CHECK,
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
        return { check: CHECK, ...finding(message, deletionOf(route)) }
      })
    // An entry may belong to a lease that was not read.
    if (leases === null || unreadable.length > 0) return shadowing
    const leased = new Set([own, ...leases.flatMap(subnetTexts)])
    const unleased = routes
      .filter(({ dst }) => !leased.has(dst))
      .map((route): FlanneldFinding => {
        const message = `the route to ${route.dst} is stale: no lease has that subnet`
        return { check: CHECK, ...warning(message, prefixed('If its node is gone, ', deletionOf(route))) }
      })
    return [...shadowing, ...unleased, ...this.#unusedMacs(leases)]
  }

  #unusedMacs(leases: readonly Lease[]): FlanneldFinding[] {
    const leased = new Set(leases.map((lease) => endOfLease(lease, this.overlay)?.mac))
    const present = new Set([...this.#hosts.keys(), ...this.#macs.values()])
    const unused = [...present].flatMap((mac) => (leased.has(mac) ? [] : (mac ?? [])))
    if (unused.length === 0) return []
    const message = `${this.overlay.device} has stale neighbour or FDB entries, whose MACs are in no lease: ${namedFew(unused)}`
    return [{ check: CHECK, ...note(message) }]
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
