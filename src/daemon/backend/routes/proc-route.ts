// Reads the kernel's routes and IPv6 addresses from /proc/net (proc(5), net/ipv6/route.c, net/ipv6/addrconf.c of
// Linux): a check starts no program, so it can be frequent. Only the main table is listed, without the protocol of its
// routes.
import { openSync, readSync } from 'node:fs'
import { formatAddress, type Prefix, samePrefix } from '../../../../dataplane/index.ts'
import type { IpFamily } from '../../../base/ip-family.ts'
import { closing } from '../../../base/own-file.ts'

/** Some 1,000 routes. The read blocks the thread, and the kernel needs quadratic time for a list of IPv6. */
const MAX_LIST_BYTES = 128 * 1024
const PAGE_BYTES = 4096

/** Returns the text of `route` or `ipv6_route`; `null` on a host with many routes. @throws Error of open(2) */
export function readRouteList(family: IpFamily): string | null {
  const path = `/proc/thread-self/net/${family === 'ipv4' ? 'route' : 'ipv6_route'}`
  return closing(openSync(path, 'r'), (fd) => {
    const page = Buffer.allocUnsafe(PAGE_BYTES)
    let list = ''
    while (list.length <= MAX_LIST_BYTES) {
      const bytes = readSync(fd, page)
      if (bytes === 0) return list
      list += page.toString('latin1', 0, bytes)
    }
    return null
  })
}

export interface ListedRoute {
  readonly prefix: Prefix
  /** Text form; absent for a route that leads to a link itself. */
  readonly gateway?: string
  /** `*` for a route without a device, such as a blackhole. */
  readonly device: string
}

/** All routes of `route` or `ipv6_route`. The latter also lists local and multicast routes of the kernel. */
export function listedRoutes(list: string): ListedRoute[] {
  return list.split('\n').flatMap((line) => {
    const columns = line.trim().split(/\s+/)
    const route = columns[0]?.length === 32 ? ipv6Route(columns) : ipv4Route(columns)
    return route === null ? [] : [route]
  })
}

/** Returns whether a list has a route of exactly this prefix into the device. */
export function hasRoute(list: string, prefix: Prefix, deviceName: string): boolean {
  return listedRoutes(list).some((route) => route.device === deviceName && samePrefix(route.prefix, prefix))
}

/** Columns: device, destination, gateway, flags, references, uses, metric, mask, …; `null` for the heading. */
function ipv4Route(columns: readonly string[]): ListedRoute | null {
  const { 0: device = '', 1: destination = '', 2: gateway = '', 7: mask } = columns
  if (mask === undefined || !/^[0-9A-F]{8}$/i.test(destination)) return null
  const prefix = { address: hostOrder(destination), length: Math.clz32(~hostOrder(mask)) }
  return { prefix, ...throughGateway(hostOrder(gateway)), device }
}

/** Columns: destination, its length, source, its length, gateway, …, device last. Numbers are hex, in network order. */
function ipv6Route(columns: readonly string[]): ListedRoute | null {
  const { 0: destination, 1: length, 4: gateway } = columns
  if (length === undefined || gateway === undefined) return null
  const prefix = { address: BigInt(`0x${destination}`), length: Number.parseInt(length, 16) }
  return { prefix, ...throughGateway(BigInt(`0x${gateway}`)), device: columns.at(-1)! }
}

/** An address of zeros means no gateway. */
function throughGateway(address: number | bigint): { gateway?: string } {
  return address === 0 || address === 0n ? {} : { gateway: formatAddress(address) }
}

/** Parses an address that a little-endian kernel has printed with its bytes reversed. */
function hostOrder(hex: string): number {
  return Buffer.from(hex, 'hex').readUInt32LE()
}

/**
 * Returns whether `if_inet6` (address, interface index, length, scope, flags, device) lists the address on the device.
 */
export function hasIpv6Address(list: string, address: bigint, deviceName: string): boolean {
  const wanted = address.toString(16).padStart(32, '0')
  return list.split('\n').some((line) => {
    const columns = line.trim().split(/\s+/)
    return columns[0] === wanted && columns.at(-1) === deviceName
  })
}
