// Finds an address of this host that is routed on the Internet. A tunnel from there is likely to cross it, and must encrypt.
import { BlockList, isIPv6 } from 'node:net'
import { formatAddress } from '../../../dataplane/index.ts'
import { PRIVATE_RANGES } from '../../base/private-ranges.ts'
import type { RunOptions } from '../../config/options.ts'
import { readIpv6Addresses, selectNodeUnderlay } from './underlay.ts'

/** Other ranges that the Internet does not route: IANA's special-purpose addresses (RFC 6890, RFC 9637), and multicast. */
const SPECIAL_RANGES = [
  ...['0.0.0.0/8', '127.0.0.0/8', '169.254.0.0/16', '192.0.0.0/24', '198.18.0.0/15', '224.0.0.0/3'],
  ...['192.0.2.0/24', '198.51.100.0/24', '203.0.113.0/24'],
  ...['2001:2::/48', '2001:db8::/32', '3fff::/20'],
]

const NOT_ROUTED = blockListOf([...PRIVATE_RANGES, ...SPECIAL_RANGES])
const GLOBAL_IPV6 = blockListOf(['2000::/3'])

function blockListOf(ranges: readonly string[]): BlockList {
  const list = new BlockList()
  for (const range of ranges) {
    const [address = '', length] = range.split('/')
    list.addSubnet(address, Number(length), isIPv6(address) ? 'ipv6' : 'ipv4')
  }
  return list
}

export function isRoutedOnInternet(address: string): boolean {
  if (!isIPv6(address)) return !NOT_ROUTED.check(address, 'ipv4')
  return GLOBAL_IPV6.check(address, 'ipv6') && !NOT_ROUTED.check(address, 'ipv6')
}

/**
 * Resolves with an address of the node's tunnels that is routed on the Internet; `undefined` if it has none.
 * @param hasIpv6Tunnel false if only IPv4 is used between the hosts, so that their IPv6 addresses do not matter
 */
export async function findRoutedAddress(options: RunOptions, hasIpv6Tunnel: boolean): Promise<string | undefined> {
  const { name, addresses } = await selectNodeUnderlay(options, 'ipv4')
  const given = [options.publicIp, hasIpv6Tunnel ? options.publicIpv6 : undefined].filter(
    (address) => address !== undefined,
  )
  const ipv6 = hasIpv6Tunnel ? await readIpv6Addresses(name) : []
  return [...[...given, ...addresses].map(formatAddress), ...ipv6].find(isRoutedOnInternet)
}
