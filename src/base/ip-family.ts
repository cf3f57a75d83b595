// The two families of IP addresses. Code compares `IpFamily`; the other spellings are for messages and programs only.

export type IpFamily = 'ipv4' | 'ipv6'

export const IP_FAMILIES: readonly IpFamily[] = ['ipv4', 'ipv6']

/** The names in text for people, and in the JSON of `why` and of conditions. */
export const FAMILY_NAMES = { ipv4: 'IPv4', ipv6: 'IPv6' } as const

/** The numbers in options such as `ip -4` and in socket types such as `udp6`. */
export const IP_VERSIONS = { ipv4: 4, ipv6: 6 } as const

/** Returns the family of an address or a prefix in text form, or of a parsed address: IPv6 addresses are bigints. */
export function familyOf(address: string | number | bigint): IpFamily {
  const isIpv6 = typeof address === 'string' ? address.includes(':') : typeof address === 'bigint'
  return isIpv6 ? 'ipv6' : 'ipv4'
}
