// The addresses of an interface: those to which peers can send, and the order in which a node prefers them.
import { formatAddress, parseIpAddress, type UnderlayAddress } from '../../../dataplane/index.ts'
import type { AddressInfo, LinkInfo } from '../ip.ts'
import { isPort } from './topology.ts'

/** Addresses that are preferred for a reason which the interface does not show. */
export interface KnownAddresses {
  /** Those of `--public-ip` and `--public-ipv6`. */
  readonly published: readonly UnderlayAddress[]
  /** Those by which peers know this node. */
  readonly previous: readonly UnderlayAddress[]
  /** Source address of the route that selected the interface. */
  readonly source?: string | undefined
}

/** The first row that is true of only one of two addresses decides against it; the kernel's order decides the rest. */
const DRAWBACKS: readonly (readonly [string, (info: AddressInfo, known: KnownAddresses) => boolean])[] = [
  ['is not the public address', (info, { published }) => !published.includes(addressOf(info))],
  ["is not the address of this node's lease", (info, { previous }) => !previous.includes(addressOf(info))],
  ['is link-local', ({ scope }) => scope === 'link'],
  ['is deprecated', ({ deprecated }) => deprecated === true],
  ['is temporary', ({ temporary }) => temporary === true],
  ['looks like a virtual IP', looksVirtual],
  ["is not the route's source address", ({ local }, { source }) => local !== source],
  ['is a single address', isSingle],
  ['is a secondary address', ({ secondary }) => secondary === true],
  ['expires', ({ dynamic }) => dynamic === true],
]

/** Returns the best of one or more addresses of a family, and for each other address a phrase that says why it lost. */
export function preferredAddress(
  addresses: readonly AddressInfo[],
  known: KnownAddresses,
): { readonly best: AddressInfo; readonly rejected: readonly string[] } {
  let left = addresses
  const rejected: string[] = []
  const reject = (infos: readonly AddressInfo[], why: string) => {
    rejected.push(...infos.map(({ local, prefixlen }) => `${local}/${prefixlen} ${why}`))
  }
  for (const [why, applies] of DRAWBACKS) {
    const worse = left.filter((info) => applies(info, known))
    if (worse.length === left.length) continue
    reject(worse, why)
    left = left.filter((info) => !worse.includes(info))
  }
  reject(left.slice(1), 'is listed later')
  return { best: left[0]!, rejected }
}

/** Returns whether the address is a /32 or /128 that is not one end of a point-to-point link. */
function isSingle({ family, prefixlen, address: peer }: AddressInfo): boolean {
  return peer === undefined && prefixlen === (family === 'inet' ? 32 : 128)
}

/** DHCPv6 and some clouds lease single addresses; the programs that move virtual IPs add permanent ones. */
export function looksVirtual(info: AddressInfo): boolean {
  return isSingle(info) && info.dynamic !== true
}

/** The address as an unsigned number, one of IPv6 as a bigint. */
export function addressOf({ local }: AddressInfo): UnderlayAddress {
  return parseIpAddress(local) ?? 0
}

/** Returns why peers cannot send to an address, as a phrase; `null` if they can. */
export function addressBlocker({ family, local, scope, tentative, dadfailed }: AddressInfo): string | null {
  if (scope === 'host' || local.startsWith('127.')) return 'is a loopback address'
  if (scope === 'link' && family === 'inet6') return 'is link-local'
  if (dadfailed === true) return 'is in use by another host'
  return tentative === true ? 'has not passed duplicate address detection' : null
}

/** The addresses of an interface to which peers can send. A port has none: its master receives its packets. */
export function usableAddresses(link: LinkInfo): AddressInfo[] {
  return isPort(link) ? [] : (link.addr_info ?? []).filter((info) => addressBlocker(info) === null)
}

/** Returns whether the interface has the address and can use it. */
export function carries(link: LinkInfo, address: UnderlayAddress): boolean {
  const text = formatAddress(address)
  return usableAddresses(link).some(({ local }) => local === text)
}
