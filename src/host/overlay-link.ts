// The overlay device of the userspace dataplane: addresses, MTU, and one route for each family that leads the whole
// network into the device. dataplane/io opens the TUN; this file inspects, configures and removes it.

import {
  containsAddress,
  formatAddress,
  formatPrefix,
  LEAST_IPV6_MTU_BYTES,
  type Prefix,
  parseIpv4,
  parseIpv6,
} from '../../dataplane/index.ts'
import { FlanneletteError } from '../base/errors.ts'
import { familyOf, IP_FAMILIES, type IpFamily } from '../base/ip-family.ts'
import { type Command, sh } from '../base/remedy.ts'
import type { InNamespace } from './command.ts'
import { batch, type LinkInfo, type RouteInfo, readLink } from './ip.ts'
import { isOurDevice, routeOwner } from './ownership.ts'
import { conflictRemedy } from './routes/conflict-remedy.ts'
import {
  DEVICE_ALIAS,
  deleteRoute,
  describeRoute,
  findConflicting,
  hasDefaultMetric,
  isOurPeerRoute,
  ROUTE_PROTOCOL,
  verbFor,
} from './routes/route-entry.ts'
import { listOverlayRoutes } from './routes/route-listing.ts'
import { kernelHasIpv6, writeSetting } from './sysctl.ts'

export interface OverlayLink {
  /** `flannel.<VNI>` */
  readonly name: string
  readonly mtuBytes: number
  /** Length of each queue of the device. */
  readonly queuePackets: number
  /** The overlay's addresses and networks, one entry for each family that the device carries. */
  readonly networks: readonly OverlayNetwork[]
}

interface OverlayNetwork {
  /**
   * Address of the device, set with the length of a single address, so that no broadcast or subnet route appears beside
   * the pods' bridge.
   */
  readonly address: number | bigint
  /** The whole pod network: one route, less specific than the route of the bridge. */
  readonly network: Prefix
}

/** The existing device that has the name of the overlay device. */
export type OverlayDevice =
  | { readonly kind: 'absent' }
  | { readonly kind: 'ours'; readonly link: LinkInfo }
  | {
      readonly kind: 'foreign'
      /** `a vxlan device`, `a tun device without our alias`, … */
      readonly what: string
      readonly removeCommand: Command
    }

/** @throws FlanneletteError `host-command` */
export async function inspectOverlayDevice(name: string, where: InNamespace = {}): Promise<OverlayDevice> {
  return evaluateOverlayDevice(name, await readLink(name, where))
}

/** Returns whether a process has opened the TUN: without one it has no carrier and no queue. */
export function isAttached(link: LinkInfo): boolean {
  return link.flags.includes('LOWER_UP') || Number(link.linkinfo?.info_data?.numqueues ?? 0) > 0
}

/** Returns the error for a TUN that another process has opened. */
export function deviceBusy(name: string): FlanneletteError {
  return new FlanneletteError('device-busy', `${name} is held by another process`, {
    remedy: 'If another flannelette daemon runs on this host, stop it first, or use a different VNI.',
  })
}

/** Linux before 4.17 does not report the mode. Only a TAP has a MAC. */
function tunMode(link: LinkInfo): unknown {
  return link.linkinfo?.info_data?.type ?? (link.address === undefined ? 'tun' : 'tap')
}

/** A device is ours if it is a TUN (not a TAP) with our alias. */
export function evaluateOverlayDevice(name: string, link: LinkInfo | null): OverlayDevice {
  if (link === null) return { kind: 'absent' }
  const kind = link.linkinfo?.info_kind
  const mode = tunMode(link)
  if (kind === 'tun' && mode === 'tun' && isOurDevice(link)) return { kind: 'ours', link }
  const type = kind === 'tun' ? String(mode) : (kind ?? 'physical')
  const alias = kind === 'tun' && mode === 'tun' ? ` without the alias "${DEVICE_ALIAS}"` : ''
  return {
    kind: 'foreign',
    what: `a ${type} device${alias}`,
    removeCommand: sh`ip link delete dev ${name}`,
  }
}

/**
 * Sets alias, MTU, queue, and for each family an address and the network route; removes older addresses and routes of
 * ours. Skips settings that are already right, so a persistent device forwards in the meantime. The routes exist before
 * this returns: strict reverse-path filters of the host then accept packets from the tunnel. A conflicting route stays,
 * and everything except our route to that network is configured.
 * @returns the addresses that it has removed
 * @throws RouteConflictError; FlanneletteError `host-command`, `not-permitted`
 */
export async function configureOverlayLink(overlay: OverlayLink, where: InNamespace = {}): Promise<string[]> {
  const [link, routes] = await Promise.all([
    readLink(overlay.name, where),
    listOverlayRoutes(
      overlay.name,
      overlay.networks.map(({ network }) => network),
      where,
    ),
  ])
  if (overlay.networks.some(({ address }) => familyOf(address) === 'ipv6')) {
    if (link !== null && lacksIpv6(link.mtu))
      await batch('ip', [`link set dev ${overlay.name} mtu ${overlay.mtuBytes}`], where)
    await allowIpv6(overlay.name, where)
  }
  const plan = planOverlayLink(overlay, link, routes, kernelHasIpv6())
  await batch('ip', plan, where)
  await ignoreRouterAdvertisements(overlay.name, where)
  await acceptLocalSources(overlay.name, where)
  for (const { network } of overlay.networks) {
    const conflicting = findConflicting(routes, formatPrefix(network), overlay.name)
    if (conflicting !== null) throw new RouteConflictError(formatPrefix(network), conflicting)
  }
  return IP_FAMILIES.flatMap((family) => familyState(overlay, family, link, routes).surplusAddresses)
}

/**
 * A route of another process has the destination and metric of the route that would lead a network into the overlay
 * device.
 */
export class RouteConflictError extends FlanneletteError {
  readonly network: string
  /** As `ip route` shows it. */
  readonly route: string

  constructor(network: string, conflicting: RouteInfo) {
    const route = describeRoute(conflicting)
    super('network-overlap', `a conflicting route takes the packets to ${network}: ${route}`, {
      remedy: conflictRemedy(route),
    })
    this.network = network
    this.route = route
  }
}

/**
 * Returns the commands that change `link` and `routes` (the main tables of both families) to the settings of `overlay`.
 */
export function planOverlayLink(
  overlay: OverlayLink,
  link: LinkInfo | null,
  routes: readonly RouteInfo[],
  hasIpv6 = true,
): string[] {
  const { name, mtuBytes, queuePackets } = overlay
  const plan: string[] = []
  if (link?.ifalias !== DEVICE_ALIAS) plan.push(`link set dev ${name} alias ${DEVICE_ALIAS}`)
  if (link?.mtu !== mtuBytes || link.txqlen !== queuePackets) {
    plan.push(`link set dev ${name} mtu ${mtuBytes} txqueuelen ${queuePackets}`)
  }
  if (hasIpv6) plan.push(...planNoLinkLocal(name, link, mtuBytes))
  if (link?.flags.includes('UP') !== true) plan.push(`link set dev ${name} up`)
  for (const family of IP_FAMILIES) plan.push(...planFamily(overlay, family, link, routes))
  return plan
}

/** The kernel deletes all IPv6 settings of a device with such an MTU, and starts from the defaults when it grows. */
function lacksIpv6(mtuBytes: number): boolean {
  return mtuBytes < LEAST_IPV6_MTU_BYTES
}

/**
 * Commands that leave a device without a link-local address, so that the kernel sends no router solicitation into the
 * tunnel. They follow the command that changes the MTU from that of `link` to `mtuBytes`.
 */
export function planNoLinkLocal(name: string, link: LinkInfo | null, mtuBytes: number): string[] {
  if (lacksIpv6(mtuBytes)) return []
  const generateNone = `link set dev ${name} addrgenmode none`
  if (link?.flags.includes('UP') !== true) return [generateNone]
  return lacksIpv6(link.mtu) ? [generateNone, `address flush dev ${name} to fe80::/64`] : []
}

/** What the device should have in one family, and what it has that belongs to the daemon. */
interface FamilyState {
  /** `null` for a family that the device does not carry. */
  readonly wanted: OverlayLink['networks'][number] | null
  readonly ownRoutes: readonly RouteInfo[]
  /** Addresses with their lengths: `10.244.1.0/32`. */
  readonly ownAddresses: readonly string[]
  /** Those of `ownAddresses` that are not wanted. */
  readonly surplusAddresses: readonly string[]
}

function familyState(
  { name, networks }: OverlayLink,
  family: IpFamily,
  link: LinkInfo | null,
  routes: readonly RouteInfo[],
): FamilyState {
  const wanted = networks.find(({ address }) => familyOf(address) === family) ?? null
  const ownRoutes = routes.filter(
    (route) => familyOf(route.dst) === family && isOurPeerRoute(route) && route.dev === name,
  )
  const inside = wanted === null ? [] : addressesIn(link, wanted.network)
  const ownAddresses = [...new Set([...inside, ...staleAddresses(link, ownRoutes)])]
  const surplusAddresses = ownAddresses.filter((address) => wanted === null || address !== formatHost(wanted.address))
  return { wanted, ownRoutes, ownAddresses, surplusAddresses }
}

/** Returns the commands for address and route of one family; those of a family that is not carried are deleted. */
function planFamily(
  overlay: OverlayLink,
  family: IpFamily,
  link: LinkInfo | null,
  routes: readonly RouteInfo[],
): string[] {
  const { name } = overlay
  const { wanted, ownRoutes, ownAddresses, surplusAddresses } = familyState(overlay, family, link, routes)
  const plan: string[] = []
  const address = wanted === null ? null : formatHost(wanted.address)
  const destination = wanted === null ? null : formatPrefix(wanted.network)
  if (address !== null && !ownAddresses.includes(address)) plan.push(addAddress(address, name))
  const present = routes.filter((route) => route.dst === destination && hasDefaultMetric(route))
  // The operator may have written the route, or given ours an MTU or a congestion control: it is used as it is.
  const isServed = present.some(
    (route) => route.dev === name && (routeOwner(route, name) === 'other' || route.metrics !== undefined),
  )
  if (wanted !== null && destination !== null && !isServed && findConflicting(routes, destination, name) === null) {
    // Always replaced: the kernel deletes an IPv4 route together with its source address, without a message.
    const scope = family === 'ipv4' ? ' scope link' : ''
    const entry = `${destination} dev ${name} proto ${ROUTE_PROTOCOL}${scope} src ${formatAddress(wanted.address)}`
    plan.push(`route ${verbFor(present.length > 0)} ${entry}`)
  }
  for (const route of ownRoutes) if (route.dst !== destination) plan.push(deleteRoute(route))
  // Last: when the kernel deletes an address, it also deletes the routes that use it as source.
  for (const old of surplusAddresses) plan.push(`address delete ${old} dev ${name}`)
  return plan
}

/** An address with the prefix length of a single address: `10.244.1.0/32`, `fd00:1::/128`. */
export function formatHost(address: number | bigint): string {
  return `${formatAddress(address)}/${typeof address === 'number' ? 32 : 128}`
}

/** Command for an address with its length. No other node has the address: IPv6 needs no duplicate address detection. */
export function addAddress(address: string, device: string): string {
  return `address add ${address} dev ${device}${address.includes(':') ? ' nodad' : ''}`
}

/** Source addresses of our routes into the device, which may be those of an earlier network config. */
function staleAddresses(link: LinkInfo | null, ownRoutes: readonly RouteInfo[]): string[] {
  const sources = ownRoutes.map((route) => route.prefsrc)
  const carried = (link?.addr_info ?? []).filter((info) => sources.includes(info.local))
  return carried.map((info) => `${info.local}/${info.prefixlen}`)
}

/** Addresses (`10.244.1.0/32`) of a link inside the network; other addresses of the device are not ours. */
export function addressesIn(link: LinkInfo | null, network: Prefix): string[] {
  const inside: string[] = []
  for (const info of link?.addr_info ?? []) {
    const address = info.family === 'inet' ? parseIpv4(info.local) : parseIpv6(info.local)
    if (address !== null && containsAddress(network, address)) inside.push(`${info.local}/${info.prefixlen}`)
  }
  return inside
}

/** Deletes the device with its addresses and routes, unless it is absent or not ours. */
export async function removeOverlayLink(name: string, where: InNamespace = {}): Promise<void> {
  const device = await inspectOverlayDevice(name, where)
  if (device.kind === 'ours') await batch('ip', [`link delete dev ${name}`], where)
}

/**
 * Enables IPv6 on the device even if it is disabled for new devices, as container engines do. Best effort: if /proc/sys
 * is read-only, the address command fails with a message.
 * @throws FlanneletteError `host-command` on a kernel without IPv6
 */
export async function allowIpv6(name: string, where: InNamespace = {}): Promise<void> {
  if (!kernelHasIpv6()) {
    throw new FlanneletteError('host-command', 'EnableIPv6 is true, but this kernel has no IPv6', {
      remedy: 'Boot a kernel with CONFIG_IPV6 and without ipv6.disable=1, or set EnableIPv6 to false.',
    })
  }
  await writeSetting(`net/ipv6/conf/${name}/disable_ipv6`, 0, where).catch(() => {})
}

/** As flannel does, best effort: kernels without IPv6 have no such setting. */
export async function ignoreRouterAdvertisements(name: string, where: InNamespace = {}): Promise<void> {
  await writeSetting(`net/ipv6/conf/${name}/accept_ra`, 0, where).catch(() => {})
}

/**
 * The engine's ICMP errors have this node's overlay address as source, and by default the kernel drops packets from a
 * device with an address of the host as source (accept_local in ip-sysctl.rst). Best effort: if /proc/sys is read-only,
 * only these errors are lost, and the kernel sends most of them itself.
 */
async function acceptLocalSources(name: string, where: InNamespace): Promise<void> {
  await writeSetting(`net/ipv4/conf/${name}/accept_local`, 1, where).catch(() => {})
}
