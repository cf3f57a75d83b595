// Converts what `ip` says about a host into the devices and rows of a path. The map lists its tables with the same functions.
import type { IpFamily } from '../../base/ip-family.ts'
import { encapsulationOfLink } from '../../config/encapsulations.ts'
import type { LinkInfo, RouteInfo } from '../../host/ip.ts'
import { neighbourEntry } from '../../host/links.ts'
import { covers } from '../../host/routes/policy-rules.ts'
import type { DaemonStatus } from '../../model/status/daemon-status.ts'
import { backendOf } from '../../model/status/status-backend.ts'
import { isStableAddress } from '../../names/stable-range.ts'
import type { Device, DeviceTunnel, NeighbourRow, RouteRow } from './hops/hop.ts'
import type { TunnelEnd } from './hops/tunnels.ts'
import type { Departure, Stack } from './stack.ts'

const REFUSING_TYPES = ['blackhole', 'unreachable', 'prohibit'] as const

/** Returns whether the address is link-local or multicast. No packet of a pod takes the rows of such addresses. */
export function isOfLink(address: string): boolean {
  return ['fe80::/10', 'ff00::/8'].some((prefix) => covers(prefix, address))
}

const NOT_ROUTED = ['0.0.0.0/8', '127.0.0.0/8', '224.0.0.0/3', '::/64', 'fe80::/10', 'ff00::/8']

export function isRoutedUnicast(address: string): boolean {
  return isStableAddress(address) || !NOT_ROUTED.some((prefix) => covers(prefix, address))
}

export function deviceOf({ ifname: name, address, mtu, addr_info = [] }: LinkInfo, role: Device['role']): Device {
  const addresses = addr_info
    .filter(({ local }) => !isOfLink(local))
    .map(({ local, prefixlen }) => `${local}/${prefixlen}`)
  // An ipip device has an IP address in place of a MAC.
  return { name, role, mac: address?.includes(':') ? address : null, mtuBytes: mtu, addresses }
}

export function routeRow(route: RouteInfo, family: IpFamily): RouteRow {
  const { dst, type, via, nexthops, table = 'main' } = route
  const { dev: device = '', gateway } = nexthops?.[0] ?? route
  const [everything, hostBits] = family === 'ipv4' ? ['0.0.0.0/0', 32] : ['::/0', 128]
  const subnet = dst === 'default' ? everything : dst.includes('/') ? dst : `${dst}/${hostBits}`
  const refusal = REFUSING_TYPES.find((refusing) => refusing === type)
  const nextHop = gateway ?? via?.host ?? null
  const row = { holder: 'kernel', subnet, via: nextHop, device, ...(table !== 'main' && { table }) } as const
  return refusal === undefined ? row : { ...row, device: '', type: refusal }
}

/** Returns `undefined` for a link that is no tunnel of the daemon. The kernel's VTEP is asked itself. */
export function tunnelOfLink(
  { ifname, address, linkinfo }: LinkInfo,
  status: DaemonStatus | null,
): DeviceTunnel | undefined {
  if (status?.node == null) return undefined
  const { node, wireguard } = status
  const { encapsulation, nextHop } = backendOf(status)
  const own = [node, node.ipv6Device].find((device) => device?.device === ifname)
  if (own == null || encapsulation === 'none') return undefined
  const tunnel = {
    encapsulation,
    isUserspace: linkinfo?.info_kind === 'tun',
    local: own.underlayAddress,
    port: wireguard?.devices.find(({ device }) => device === ifname)?.port ?? own.port ?? node.port,
    vni: node.vni,
    mac: nextHop === 'vtep-mac' ? own.mac : null,
  }
  if (encapsulationOfLink(linkinfo?.info_kind)?.nextHop !== 'vtep-mac') return tunnel
  const { id, port } = linkinfo?.info_data ?? {}
  return { ...tunnel, port: Number(port), vni: Number(id), mac: address ?? null }
}

/** Returns a link of the stack with the role that it has on a path. */
export function deviceIn({ pathNode, view }: Stack, link: LinkInfo): Device {
  const tunnel = tunnelOfLink(link, view?.status ?? null)
  if (tunnel !== undefined) return { ...deviceOf(link, 'tunnel'), tunnel }
  const isUnderlay = pathNode.kind !== 'host' || link.ifname === view?.status?.node?.underlayInterface
  return deviceOf(link, link.linkinfo?.info_kind === 'bridge' && !isUnderlay ? 'bridge' : 'nic')
}

/** `link` must be an overlay device. */
export function tunnelEndIn(stack: Stack, link: LinkInfo): TunnelEnd {
  const device = deviceIn(stack, link)
  return { host: stack.pathNode.host, device, tunnel: device.tunnel! }
}

export function neighbourRow({ stack, link, nextHop }: Departure): NeighbourRow | undefined {
  const mac = neighbourEntry(stack, link.ifname, nextHop)?.lladdr
  return mac === undefined ? undefined : { holder: 'kernel', address: nextHop, mac, device: link.ifname }
}
