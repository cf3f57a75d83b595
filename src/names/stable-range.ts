// The suffix of the names without a host, and the addresses that they resolve to.
import { containsAddress, type Prefix, parseIpAddress, parseIpPrefix } from '../../dataplane/index.ts'
import { familyOf, type IpFamily } from '../base/ip-family.ts'

export const SHARED_DOMAIN = 'any.internal'
/** No container can have this name, so it tests whether queries are diverted. */
export const PROBE_SHARED_NAME = `flannelette.probe.names.${SHARED_DOMAIN}`
/** What it resolves to. No rule translates that address. */
export const PROBE_ADDRESS = '244.0.0.1'

/** `NAME` or `SERVICE.PROJECT`, in lower case. */
export function isSharedLabel(text: string): boolean {
  return /^[a-z0-9][a-z0-9_-]{0,62}(\.[a-z0-9][a-z0-9_-]{0,62})?$/.test(text)
}

/** Returns `db.shop` for `db.shop.any.internal`; `null` for a name that no container can have. */
export function sharedLabelOf(name: string): string | null {
  const label = name.slice(0, -SHARED_DOMAIN.length - 1)
  return name.endsWith(`.${SHARED_DOMAIN}`) && isSharedLabel(label) ? label : null
}

/**
 * A stable address never leaves its host, which translates it to the address of a container. No router forwards 240.0.0.0/4
 * (RFC 1112 §4), so the range is in no LAN and no VPN. Only a node without IPv4 uses the other one.
 */
export const STABLE_RANGES: Readonly<Record<IpFamily, Prefix>> = {
  ipv4: parseIpPrefix('244.0.0.0/8')!,
  ipv6: parseIpPrefix('fd44:a79:1e77::/104')!,
}

export function isStableAddress(text: string): boolean {
  const address = parseIpAddress(text)
  return address !== null && containsAddress(STABLE_RANGES[familyOf(address)], address)
}
