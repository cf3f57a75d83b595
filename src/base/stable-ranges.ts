// The ranges of the addresses that the names of containers resolve to.
import { type Prefix, parseIpPrefix } from '../../dataplane/index.ts'
import type { IpFamily } from './ip-family.ts'

/**
 * A stable address never leaves its host, which translates it to the address of a container. No router forwards 240.0.0.0/4
 * (RFC 1112 §4), so the range is in no LAN and no VPN. Only a node without IPv4 uses the other one.
 */
export const STABLE_RANGES: Readonly<Record<IpFamily, Prefix>> = {
  ipv4: parseIpPrefix('244.0.0.0/8')!,
  ipv6: parseIpPrefix('fd44:a79:1e77::/104')!,
}
