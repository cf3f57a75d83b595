// Which leases are forwarded to where IPv6 has its own tunnel, beside IPv4 or alone, and by which entries.
import { describe, expect, test } from 'vitest'
import { formatAddress, formatMac } from '../../../../dataplane/wire/address.ts'
import { formatPrefix } from '../../../../dataplane/wire/prefix.ts'
import type { IpFamily } from '../../../../src/base/ip-family.ts'
import { type Lease, type LeaseAttributes, nameOf, subnetTexts } from '../../../../src/model/lease/lease.ts'
import { selectPeers } from '../../../../src/model/lease/peer-selection.ts'
import { forwardingEntries } from '../../../../src/model/lease/peer-vtep.ts'
import { ip, ip6 } from '../../../support/engine/packets.ts'
import {
  alteredLease,
  dualLease,
  hostLease,
  ipv6Lease,
  POD_NETWORKS,
  withSubnets,
} from '../../../support/host/peer-lease.ts'

const OF_NODE_2 = 'fd00:10:244:2::/64'
const IPV4_ALONE = hostLease(5)

function select(own: Lease, ...leases: Lease[]) {
  const { peers, leftOut } = selectPeers(leases, own, POD_NETWORKS)
  return {
    peers: peers.map(subnetTexts),
    leftOut: leftOut.map(({ subnet, reason }) => [subnet, reason]),
  }
}

describe('a node with both tunnels', () => {
  const own = dualLease(1)

  test('forwards to both subnets of its peers, and to the one subnet of the rest', () => {
    expect(select(own, own, ipv6Lease(7), dualLease(2), IPV4_ALONE)).toEqual({
      peers: [['10.244.2.0/24', 'fd00:10:244:2::/64'], ['10.244.5.0/24'], ['fd00:10:244:7::/64']],
      leftOut: [],
    })
  })

  test.each<[string, Partial<LeaseAttributes>, string, string]>([
    ['without an IPv6 address', { publicIpv6: null }, OF_NODE_2, 'undecodable-data'],
    ['without a MAC for it', { backendV6Data: { VNI: 1 } }, OF_NODE_2, 'undecodable-data'],
    ['with our own address', { publicIpv6: ip6('2001:db8::1') }, OF_NODE_2, 'own-address'],
    ['with a link-local address', { publicIpv6: ip6('fe80::2') }, OF_NODE_2, 'address-not-unicast'],
    [
      'with an address inside a pod subnet',
      { publicIpv6: ip6('fd00:10:244:2::7') },
      OF_NODE_2,
      'address-inside-overlay',
    ],
    ['with an address inside our own', { publicIpv6: ip6('fd00:10:244:1::7') }, OF_NODE_2, 'address-inside-overlay'],
    ['outside the pod network', {}, '2001:db8::/64', 'outside-network'],
    ['that overlaps our own subnet', {}, 'fd00:10:244::/60', 'overlaps-own-subnet'],
  ])('uses no IPv6 tunnel %s, and the IPv4 tunnel nevertheless', (_, attributes, ipv6Subnet, reason) => {
    const lease = alteredLease(withSubnets(dualLease(2), '10.244.2.0/24', ipv6Subnet), attributes)
    expect(select(own, lease, dualLease(3))).toEqual({
      peers: [['10.244.2.0/24'], ['10.244.3.0/24', 'fd00:10:244:3::/64']],
      leftOut: [[ipv6Subnet, reason]],
    })
  })

  test('uses no tunnel whose address lies elsewhere in a pod network that is led into the tunnel as a whole', () => {
    const lease = alteredLease(dualLease(2), { publicIpv6: ip6('fd00:10:244:9::7') })
    const { peers, leftOut } = selectPeers([own, lease], own, { ...POD_NETWORKS, hasNetworkRoute: true })
    expect(peers).toEqual([withSubnets(lease, '10.244.2.0/24')])
    expect(leftOut.map(({ reason, detail }) => [reason, detail])).toEqual([
      ['address-inside-overlay', 'its public IPv6 address lies inside the pod network fd00:10:244::/48'],
    ])
    expect(selectPeers([own, lease], own, POD_NETWORKS).leftOut).toEqual([])
  })

  test('leaves a lease of IPv6 alone out whole when its tunnel is unusable', () => {
    expect(select(own, alteredLease(ipv6Lease(2), { publicIpv6: null, publicIp: ip('192.0.2.2') }))).toEqual({
      peers: [],
      leftOut: [['fd00:10:244:2::/64', 'undecodable-data']],
    })
  })

  test('has entries of each family by its own address and MAC', () => {
    const tunnel = { encapsulation: 'vxlan', port: 8472, vni: 1 } as const
    const text = (underlayAddress: number | bigint, family: IpFamily) =>
      forwardingEntries([dualLease(2), IPV4_ALONE, ipv6Lease(7)], {
        ...tunnel,
        networks: [{ family }],
        underlayAddress,
      }).map(
        ({ prefix, vtep }) => `${formatPrefix(prefix)} ${formatAddress(vtep.underlayAddress)} ${formatMac(vtep.mac)}`,
      )
    expect(text(ip('192.0.2.1'), 'ipv4')).toEqual([
      '10.244.2.0/24 192.0.2.2 0a:00:00:00:00:02',
      '10.244.5.0/24 192.0.2.5 0a:00:00:00:00:05',
    ])
    expect(text(ip6('2001:db8::1'), 'ipv6')).toEqual([
      'fd00:10:244:2::/64 2001:db8::2 0a:06:00:00:00:02',
      'fd00:10:244:7::/64 2001:db8::7 0a:06:00:00:00:07',
    ])
  })
})

describe('a node without IPv4', () => {
  const own = ipv6Lease(1)

  test('distinguishes nodes although all have the IPv4 address 0.0.0.0', () => {
    expect(select(own, own, ipv6Lease(2), ipv6Lease(3))).toEqual({
      peers: [['fd00:10:244:2::/64'], ['fd00:10:244:3::/64']],
      leftOut: [],
    })
  })

  test('uses the IPv6 subnet of a lease with both, and names a lease without one', () => {
    expect(select(own, dualLease(2), IPV4_ALONE)).toEqual({
      peers: [['fd00:10:244:2::/64']],
      leftOut: [['10.244.5.0/24', 'other-family']],
    })
  })

  test('knows its own address in another lease', () => {
    expect(select(own, alteredLease(ipv6Lease(2), { publicIpv6: ip6('2001:db8::1') })).leftOut).toEqual([
      ['fd00:10:244:2::/64', 'own-address'],
    ])
  })

  test('of two leases for one subnet follows the later one, and orders what is left', () => {
    const later = { ...withSubnets(ipv6Lease(4), 'fd00:10:244:3::/64'), revision: 9 }
    const { peers, leftOut } = selectPeers([later, ipv6Lease(3), ipv6Lease(2)], own, POD_NETWORKS)
    expect(peers.map((peer) => [nameOf(peer), peer.attributes.publicIpv6])).toEqual([
      ['fd00:10:244:2::/64', ip6('2001:db8::2')],
      ['fd00:10:244:3::/64', ip6('2001:db8::4')],
    ])
    expect(leftOut.map(({ reason, detail }) => [reason, detail])).toEqual([
      ['superseded', '2001:db8::4 holds a later lease for this subnet'],
    ])
  })
})

test('a node with IPv4 alone leaves a lease of IPv6 alone out, and keeps the IPv4 subnet of a lease with both', () => {
  const own = hostLease(1)
  expect(select(own, dualLease(2), ipv6Lease(3))).toEqual({
    peers: [['10.244.2.0/24']],
    leftOut: [['fd00:10:244:3::/64', 'other-family']],
  })
})
