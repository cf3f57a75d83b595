// Builders of leases.
import { parseIpv4, parseIpv6 } from '../../../dataplane/wire/address.ts'
import { formatPrefix, type Prefix, parseIpv6Prefix, parsePrefix } from '../../../dataplane/wire/prefix.ts'
import { makeLease } from '../../../src/model/lease/flannel-json.ts'
import { type Lease, type LeaseAttributes, leaseKey, tunnelFor } from '../../../src/model/lease/lease.ts'

/** The pod networks of all leases here. */
export const POD_NETWORKS = {
  network: parsePrefix('10.244.0.0/16'),
  ipv6Network: parseIpv6Prefix('fd00:10:244::/48'),
}

/**
 * A vxlan lease: `peerLease('10.244.2.0/24', '192.168.56.12', '02:00:00:00:00:02')`, dual-stack with an
 * IPv6 subnet behind it.
 */
export function peerLease(subnet: string, publicIp: string, mac: string, ipv6Subnet: string | null = null): Lease {
  const data = { VNI: 1, VtepMAC: mac }
  const attributes = {
    publicIp: parseIpv4(publicIp)!,
    publicIpv6: null,
    backendType: 'vxlan',
    backendData: data,
    ...(ipv6Subnet === null ? {} : { backendV6Data: data }),
  }
  return makeLease(prefixes(subnet, ...(ipv6Subnet === null ? [] : [ipv6Subnet])), attributes, null, 1)
}

/** The lease of host 1 to 9, whose address, MAC and default subnet end with that number. */
export function hostLease(host: number, subnet = `10.244.${host}.0/24`, ipv6Subnet: string | null = null): Lease {
  return peerLease(subnet, `192.0.2.${host}`, `0a:00:00:00:00:0${host}`, ipv6Subnet)
}

/** The addresses of one of up to 65,535 peers in the network 10.0.0.0/8. */
export function numberedPeer(index: number): { subnet: string; publicIp: string; mac: string } {
  const bytes = [index >> 8, index & 255]
  const mac = `0a:00:00:00:${bytes.map((byte) => byte.toString(16).padStart(2, '0')).join(':')}`
  return { subnet: `10.${bytes.join('.')}.0/24`, publicIp: `198.18.${bytes.join('.')}`, mac }
}

/** The vxlan lease of such a peer. */
export function numberedLease(index: number): Lease {
  const { subnet, publicIp, mac } = numberedPeer(index)
  return peerLease(subnet, publicIp, mac)
}

const IPV6_MAC = (host: number) => `0a:06:00:00:00:0${host}`

/** A vxlan lease of node 1 to 9 whose IPv6 has its own tunnel, with its own MAC. */
export function dualLease(host: number): Lease {
  return alteredLease(hostLease(host, undefined, ipv6SubnetOf(host)), ipv6Attributes(host))
}

/** The same of a node without IPv4. */
export function ipv6Lease(host: number): Lease {
  const attributes = { publicIp: 0, backendType: 'vxlan', ...ipv6Attributes(host) }
  return makeLease(prefixes(ipv6SubnetOf(host)), attributes, null, 1)
}

/** The lease with other attributes. */
export function alteredLease(lease: Lease, attributes: Partial<LeaseAttributes>, revision = lease.revision): Lease {
  return makeLease(leaseKey(lease), { ...lease.attributes, ...attributes }, lease.expiresAtMs, revision)
}

/** The lease with other subnets, IPv4 first. */
export function withSubnets(lease: Lease, ...subnets: string[]): Lease {
  return makeLease(prefixes(...subnets), lease.attributes, lease.expiresAtMs, lease.revision)
}

/** `fd00:1::/64`, `null` without an IPv6 subnet. */
export function ipv6TextOf(lease: Lease): string | null {
  const tunnel = tunnelFor(lease, 'ipv6')
  return tunnel === undefined ? null : formatPrefix(tunnel.subnet)
}

/** Prefixes of either family. */
export function prefixes(...texts: string[]): [Prefix, ...Prefix[]] {
  const parsed = texts.map((text) => parsePrefix(text) ?? parseIpv6Prefix(text))
  if (parsed.includes(null)) throw new Error(`no prefixes: ${texts}`)
  return parsed as [Prefix, ...Prefix[]]
}

function ipv6SubnetOf(host: number): string {
  return `fd00:10:244:${host}::/64`
}

function ipv6Attributes(host: number) {
  return { publicIpv6: parseIpv6(`2001:db8::${host}`), backendV6Data: { VNI: 1, VtepMAC: IPV6_MAC(host) } }
}
