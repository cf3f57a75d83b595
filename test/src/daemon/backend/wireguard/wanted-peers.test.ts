// The endpoint, subnets and key that a device gets for each lease.
import { expect, test } from 'vitest'
import type { WireguardMode } from '../../../../../src/config/backend-config.ts'
import {
  type OwnDevice,
  wantedPeers,
  withUniqueKeys,
} from '../../../../../src/daemon/backend/wireguard/wanted-peers.ts'
import type { Lease } from '../../../../../src/model/lease/lease.ts'
import { ip, ip6 } from '../../../../support/engine/packets.ts'
import { IPV4_NETWORK, IPV6_NETWORK } from '../../../../support/host/local-vtep.ts'
import { devicePeer, keyOf, wireguardLease } from '../../../../support/host/wireguard-leases.ts'

const OVER_IPV4: OwnDevice = { networks: [IPV4_NETWORK], port: 6000, underlayAddress: ip('192.0.2.1') }
const OVER_IPV6: OwnDevice = { networks: [IPV6_NETWORK], port: 6001, underlayAddress: ip6('2001:db8::1') }
const BOTH = [IPV4_NETWORK, IPV6_NETWORK]

/** As flanneld writes it in every mode. */
function dualLease(ipv4: string, ipv6: string | null): Lease {
  const backendV6Data = { PublicKey: keyOf(2), Port: 51821 }
  return wireguardLease(2, { publicIp: ip(ipv4), publicIpv6: ipv6 === null ? null : ip6(ipv6), backendV6Data })
}
const DUAL = dualLease('192.0.2.2', '2001:db8::2')

test.each<[WireguardMode, OwnDevice, string, string[]]>([
  ['separate', OVER_IPV4, '192.0.2.2:51820', ['10.244.2.0/24']],
  ['separate', OVER_IPV6, '[2001:db8::2]:51821', ['fd00:10:244:2::/64']],
  ['ipv4', { ...OVER_IPV4, networks: BOTH }, '192.0.2.2:51820', ['10.244.2.0/24', 'fd00:10:244:2::/64']],
  ['ipv6', { ...OVER_IPV6, networks: BOTH }, '[2001:db8::2]:51820', ['10.244.2.0/24', 'fd00:10:244:2::/64']],
  ['auto', OVER_IPV6, '[2001:db8::2]:6001', ['fd00:10:244:2::/64']],
])('the mode %s dials a port on which the peer listens: case %#', (mode, own, endpoint, subnets) => {
  expect(wantedPeers([DUAL], own, mode)).toMatchObject([{ publicKey: keyOf(2), endpoint, subnets }])
})

test('a lease without a port is dialled at the port of this node', () => {
  const old = wireguardLease(2, { backendData: { PublicKey: keyOf(2) } })
  expect(wantedPeers([old], OVER_IPV4, 'separate')).toMatchObject([{ endpoint: '192.0.2.2:6000' }])
})

test.each([
  ['192.0.2.2', '2001:db8::2', '2001:db8::1', '192.0.2.2:51820'],
  ['172.16.0.2', '2001:db8::2', '2001:db8::1', '[2001:db8::2]:51820'],
  ['172.16.0.2', 'fd01::2', '2001:db8::1', '172.16.0.2:51820'],
  ['172.16.0.2', '2001:db8::2', 'fd01::1', '172.16.0.2:51820'],
  ['172.16.0.2', '2001:db8::2', null, '172.16.0.2:51820'],
  ['172.16.0.2', null, '2001:db8::1', '172.16.0.2:51820'],
  ['172.16.0.2', 'fe80::2', '2001:db8::1', '172.16.0.2:51820'],
])('`auto` reaches %s and %s from %s at %s', (ipv4, ipv6, ownIpv6, endpoint) => {
  const publicAddresses = { publicIp: ip('192.0.2.1'), publicIpv6: ownIpv6 === null ? null : ip6(ownIpv6) }
  const own = { ...OVER_IPV4, networks: BOTH, publicAddresses }
  expect(wantedPeers([dualLease(ipv4, ipv6)], own, 'auto')).toMatchObject([{ endpoint }])
})

test.each([
  ['0.0.0.0', 'has no public IPv4 address'],
  ['10.244.7.1', 'lies inside the pod network'],
  ['224.0.0.1', 'is not usable between hosts'],
])('%s is not an endpoint', (address, why) => {
  const peers = wantedPeers([wireguardLease(2, { publicIp: ip(address) })], OVER_IPV4, 'separate')
  expect(peers).toMatchObject([{ endpoint: null, blocker: expect.stringContaining(why) }])
})

function unique(leases: Lease[], holder: number | null) {
  const present = new Map(holder === null ? [] : [[keyOf(2), devicePeer(holder)]])
  const { peers, refused } = withUniqueKeys(wantedPeers(leases, OVER_IPV4, 'separate'), present)
  return [[...peers.values()].map(({ subnets }) => subnets[0]), refused.map(({ code, subject }) => [code, subject])]
}

test('peers with one public address are two peers', () => {
  const leases = [wireguardLease(2), wireguardLease(3, { publicIp: ip('192.0.2.2') })]
  expect(unique(leases, null)).toEqual([['10.244.2.0/24', '10.244.3.0/24'], []])
})

test('a key stays with the lease that has it; between new leases and those of one node the later write wins', () => {
  const first = wireguardLease(2)
  const { backendData, publicIp } = first.attributes
  const copy = wireguardLease(3, { backendData }, 2)
  const copyWins = [['10.244.3.0/24'], [['wireguard-key-duplicate', '10.244.2.0/24']]]
  expect(unique([first, copy], 2)).toEqual([['10.244.2.0/24'], [['wireguard-key-duplicate', '10.244.3.0/24']]])
  expect(unique([first, copy], null)).toEqual(copyWins)
  expect(unique([first, wireguardLease(3, { backendData, publicIp }, 2)], 2)).toEqual(copyWins)
})
