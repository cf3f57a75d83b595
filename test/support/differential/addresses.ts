// The addresses of the differential test. Sites 1 and 2 each have a link to the router; a node has the number of its site.

export interface Family {
  /** As nftables calls it. */
  readonly name: 'ip' | 'ip6'
  readonly prefixLength: number
  readonly device: string
  readonly mtu: number
  readonly publicAddressFlag: string
  underlay(site: number, host: number): string
  overlay(node: number, host: number): string
}

export const IPV4: Family = {
  name: 'ip',
  prefixLength: 24,
  device: 'flannel.1',
  mtu: 1450,
  publicAddressFlag: '--public-ip',
  underlay: (site, host) => `192.168.${site}.${host}`,
  overlay: (node, host) => `10.244.${node}.${host}`,
}

export const IPV6: Family = {
  name: 'ip6',
  prefixLength: 64,
  device: 'flannel-v6.1',
  mtu: 1430,
  publicAddressFlag: '--public-ipv6',
  underlay: (site, host) => `2001:db8:${site}::${host}`,
  overlay: (node, host) => `fd00:244:0:${node}::${host || ''}`,
}

export const IPV6_NETWORK = 'fd00:244::/48'
export const SITES = [1, 2] as const
/** The addresses to which the router translates. */
export const PUBLIC_SITE = 9

/** The last part of an address. */
export const ROUTER = 254
export const GATEWAY = 1
export const POD = 2
