// Tells the addresses of the internet from those that only a site uses.
import { BlockList, isIP } from 'node:net'
import { familyOf } from '../../../base/ip-family.ts'

/** Private, shared, loopback, link-local, benchmark, multicast and reserved ranges (RFC 6890). */
const LOCAL_RANGES = [
  ['0.0.0.0', 8],
  ['10.0.0.0', 8],
  ['100.64.0.0', 10],
  ['127.0.0.0', 8],
  ['169.254.0.0', 16],
  ['172.16.0.0', 12],
  ['192.168.0.0', 16],
  ['198.18.0.0', 15],
  ['224.0.0.0', 3],
  ['::', 127],
  ['fc00::', 6],
] as const

/** Returns `null` for a host name. */
export function addressScope(host: string): 'site' | 'internet' | null {
  if (isIP(host) === 0) return null
  const local = new BlockList()
  for (const [address, length] of LOCAL_RANGES) local.addSubnet(address, length, familyOf(address))
  return local.check(host, familyOf(host)) ? 'site' : 'internet'
}
