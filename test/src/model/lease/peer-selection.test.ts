// Which leases are forwarded to, and why the others are not.

import fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { parseIpv4, parseMac } from '../../../../dataplane/wire/address.ts'
import { formatPrefix, overlaps } from '../../../../dataplane/wire/prefix.ts'
import { makeLease } from '../../../../src/model/lease/flannel-json.ts'
import { type Lease, type LeaseAttributes, nameOf } from '../../../../src/model/lease/lease.ts'
import { selectPeers } from '../../../../src/model/lease/peer-selection.ts'
import { forwardingEntries } from '../../../../src/model/lease/peer-vtep.ts'
import { alteredLease, hostLease, ipv6TextOf, POD_NETWORKS, peerLease } from '../../../support/host/peer-lease.ts'

const VXLAN = {
  encapsulation: 'vxlan',
  underlayAddress: 0xc0000201,
  networks: [{ family: 'ipv4' }, { family: 'ipv6' }],
  port: 8472,
  vni: 1,
} as const
const OWN = hostLease(1)
const B = hostLease(2)
const C = hostLease(3)

function select(...leases: Lease[]) {
  const { peers, leftOut } = selectPeers(leases, OWN, POD_NETWORKS)
  return { peers: peers.map(nameOf), leftOut }
}

describe('selectPeers', () => {
  test('all nodes but our own, in address order', () => {
    expect(select(C, OWN, B)).toEqual({ peers: ['10.244.2.0/24', '10.244.3.0/24'], leftOut: [] })
  })

  test('a long backend type with control characters is shortened and escaped', () => {
    const odd = alteredLease(B, { backendType: '\u001b[2J'.repeat(100_000) })
    const [left] = selectPeers([odd], OWN, POD_NETWORKS).leftOut
    expect(left?.detail).toMatch(/^incompatible: [\x20-\x7e]{40}…$/)
  })

  /** Returns why a lease is left out, and checks that another peer is not affected. */
  function whyLeftOut(lease: Lease): string {
    const { peers, leftOut } = select(OWN, lease, hostLease(8))
    expect([peers, leftOut.length]).toEqual([['10.244.8.0/24'], 1])
    return `${leftOut[0]?.reason}: ${leftOut[0]?.detail}`
  }

  test.each(['host-gw', 'wireguard', ''])('a lease of backend %j is incompatible', (backendType) => {
    const name = backendType || 'udp or alloc'
    expect(whyLeftOut(alteredLease(B, { backendType }))).toBe(`incompatible-backend: incompatible: ${name}`)
  })

  test.each<[string, string, Partial<LeaseAttributes>]>([
    ['no data', 'undecodable-data', { backendData: null }],
    ['an empty MAC, as Windows nodes write first', 'undecodable-data', { backendData: { VNI: 4096, VtepMAC: '' } }],
    ['no IPv4 address', 'undecodable-data', { publicIp: 0 }],
    ['the address of this node', 'own-address', { publicIp: OWN.attributes.publicIp }],
    ['an address in its subnet', 'address-inside-overlay', { publicIp: parseIpv4('10.244.2.7')! }],
    ['an address in our subnet', 'address-inside-overlay', { publicIp: parseIpv4('10.244.1.7')! }],
  ])('a lease with %s is left out: %s', (_, reason, change) => {
    expect(whyLeftOut(alteredLease(B, change))).toContain(`${reason}: `)
  })

  test.each(['10.244.1.0/24', '10.244.1.128/25', '10.244.0.0/22'])('%s of another node overlaps ours', (subnet) => {
    expect(whyLeftOut(hostLease(9, subnet))).toContain('overlaps-own-subnet: ')
  })

  test.each(['0.1.2.3', '127.0.0.1', '224.0.0.9', '255.255.255.255'])('%s is not a public address', (address) => {
    const lease = alteredLease(B, { publicIp: parseIpv4(address)! })
    expect(whyLeftOut(lease)).toContain(`address-not-unicast: its public address ${address} `)
  })

  test('an address elsewhere in the pod network loops where one route leads all of it into the tunnel, else not', () => {
    const lease = peerLease('10.244.2.0/24', '10.244.9.7', '0a:00:00:00:00:02')
    expect(selectPeers([OWN, lease], OWN, POD_NETWORKS).peers).toEqual([lease])
    expect(selectPeers([OWN, lease, C], OWN, { ...POD_NETWORKS, hasNetworkRoute: true })).toMatchObject({
      peers: [C],
      leftOut: [
        { reason: 'address-inside-overlay', detail: 'its public address lies inside the pod network 10.244.0.0/16' },
      ],
    })
  })

  test('of two leases for one subnet the later revision wins, whatever the order', () => {
    const later = alteredLease(B, { publicIp: parseIpv4('192.0.2.7')! }, 9)
    for (const leases of [
      [B, later],
      [later, B],
    ]) {
      const { peers, leftOut } = selectPeers(leases, OWN, POD_NETWORKS)
      expect([peers, leftOut.map((one) => [one.lease, one.reason])]).toEqual([[later], [[B, 'superseded']]])
    }
  })

  test.each(['0.0.0.0/1', '10.245.2.0/24', '192.0.2.128/25', '127.0.0.0/8', '8.8.8.8/31'])(
    '%s is not a subnet of the pod network: a route to it would divert other traffic',
    (subnet) => {
      expect(whyLeftOut(hostLease(9, subnet))).toBe('outside-network: it lies outside the pod network 10.244.0.0/16')
    },
  )

  test('a smaller subnet inside a larger one stays: the longest prefix decides packet by packet', () => {
    expect(select(B, hostLease(3, '10.244.2.128/25')).peers).toHaveLength(2)
  })

  test('every lease is a peer, left out, or our own; no peer overlaps our subnet; order does not matter', () => {
    const lease = fc
      .tuple(fc.integer({ min: 0, max: 5 }), fc.constantFrom(23, 24, 25), fc.integer({ min: 1, max: 3 }), fc.integer())
      .map(([third, length, host, revision]) => {
        return { ...peerLease(`10.244.${third}.0/${length}`, `192.0.2.${host}`, '0a:00:00:00:00:02'), revision }
      })
    fc.assert(
      fc.property(fc.uniqueArray(lease, { selector: (one) => one.revision }), (leases) => {
        const { peers, leftOut } = selectPeers(leases, OWN, POD_NETWORKS)
        const own = leases.filter((one) => one.attributes.publicIp === 0xc0000201 && nameOf(one) === '10.244.1.0/24')
        expect(peers.length + leftOut.length + own.length).toBe(leases.length)
        expect(peers.some((peer) => overlaps(peer.tunnels[0].subnet, OWN.tunnels[0].subnet))).toBe(false)
        expect(new Set(peers.map(nameOf)).size).toBe(peers.length)
        expect(selectPeers([...leases].reverse(), OWN, POD_NETWORKS).peers).toEqual(peers)
      }),
    )
  })
})

test('an entry carries the address and MAC of its lease, and the port and VNI of the network', () => {
  const foreignVni = alteredLease(B, { backendData: { VNI: 77, VtepMAC: '0a-00-00-00-00-02' } })
  expect(forwardingEntries([foreignVni], VXLAN)).toEqual([
    {
      prefix: B.tunnels[0].subnet,
      vtep: { underlayAddress: 0xc0000202, port: 8472, mac: parseMac('0a:00:00:00:00:02'), vni: 1 },
    },
  ])
})

describe('plain UDP', () => {
  const plain = ({ tunnels, attributes: { publicIp } }: Lease) => {
    return makeLease([tunnels[0].subnet], { publicIp, publicIpv6: null, backendType: '' }, null, 1)
  }

  test('takes leases without a type, which carry no MAC, and no others', () => {
    const { peers, leftOut } = selectPeers([plain(B), C], plain(OWN), POD_NETWORKS)
    expect(peers).toEqual([plain(B)])
    expect(leftOut.map(({ lease, detail }) => [lease, detail])).toEqual([[C, 'incompatible: vxlan']])
  })

  test('has entries without MAC and VNI', () => {
    expect(forwardingEntries([plain(B)], { ...VXLAN, encapsulation: 'udp', port: 8285, vni: 0 })).toEqual([
      { prefix: B.tunnels[0].subnet, vtep: { underlayAddress: 0xc0000202, port: 8285, mac: 0, vni: 0 } },
    ])
  })
})

describe('IPv6 subnets', () => {
  const MAC = (host: number) => `0a:00:00:00:00:0${host}`
  const dual = (host: number, ipv6Subnet = `fd00:10:244:${host}::/64`) =>
    peerLease(`10.244.${host}.0/24`, `192.0.2.${host}`, MAC(host), ipv6Subnet)
  const own = dual(1)
  const selected = (leases: readonly Lease[], self = own) => {
    const { peers, leftOut } = selectPeers(leases, self, POD_NETWORKS)
    return { subnets: peers.map(ipv6TextOf), leftOut }
  }

  test('have a table entry to the same VTEP', () => {
    const { peers } = selectPeers([own, dual(2), C], own, POD_NETWORKS)
    const entries = forwardingEntries(peers, VXLAN)
    expect(entries.map(({ prefix }) => formatPrefix(prefix))).toEqual([
      '10.244.2.0/24',
      'fd00:10:244:2::/64',
      '10.244.3.0/24',
    ])
    expect(entries[1]?.vtep).toEqual(entries[0]?.vtep)
  })

  test('of peers are ignored silently by a node without IPv6', () => {
    expect(selected([OWN, dual(2)], OWN)).toEqual({ subnets: [null], leftOut: [] })
  })

  test.each(['fd00:10:244:1::/64', 'fd00:10:244:1:8000::/65', 'fd00:10:244::/56'])(
    '%s overlaps ours and is left out; the lease’s IPv4 subnet stays',
    (ipv6Subnet) => {
      const { subnets, leftOut } = selected([own, dual(2, ipv6Subnet), dual(3)])
      expect(subnets).toEqual([null, 'fd00:10:244:3::/64'])
      expect(leftOut).toMatchObject([{ reason: 'overlaps-own-subnet', subnet: ipv6Subnet }])
    },
  )

  test.each<[string, unknown]>([
    ['another MAC, as a node with a tunnel over IPv6 has', { VNI: 1, VtepMAC: MAC(7) }],
    ['no data', undefined],
    ['an empty MAC', { VNI: 1, VtepMAC: '' }],
  ])('with %s are left out; the lease’s IPv4 subnet stays', (_, backendV6Data) => {
    const { subnets, leftOut } = selected([own, alteredLease(dual(2), { backendV6Data }), dual(3)])
    expect(subnets).toEqual([null, 'fd00:10:244:3::/64'])
    expect(leftOut).toMatchObject([{ reason: 'undecodable-data', subnet: 'fd00:10:244:2::/64' }])
  })

  test('of one subnet go to the later lease, in any order', () => {
    const late = { ...dual(2, 'fd00:10:244:9::/64'), revision: 9 }
    const early = dual(3, 'fd00:10:244:9::/64')
    for (const leases of [
      [late, early],
      [early, late],
    ]) {
      expect(selected([own, ...leases])).toMatchObject({
        subnets: ['fd00:10:244:9::/64', null],
        leftOut: [{ reason: 'superseded', lease: early, detail: expect.stringContaining('192.0.2.2') }],
      })
    }
  })
})
