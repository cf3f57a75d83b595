// Which leases contradict each other: different nodes that claim equal or overlapping subnets.
import fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { overlaps } from '../../../../dataplane/wire/prefix.ts'
import { type Lease, nameOf } from '../../../../src/model/lease/lease.ts'
import { describeConflict, MAX_CONFLICTS, selectPeers } from '../../../../src/model/lease/peer-selection.ts'
import { ANY_LEASES } from '../../../support/etcd/store-harness.ts'
import { hostLease, peerLease, withSubnets } from '../../../support/host/peer-lease.ts'
import { cpuMsOf } from '../../../support/host/this-process.ts'

const OWN = hostLease(1)
const B = hostLease(2)
/** No lease lies outside of these networks. */
const ALL = { network: null, ipv6Network: null }

const conflictsOf = (leases: readonly Lease[]) => selectPeers(leases, OWN, ALL).conflicts

describe('conflicts', () => {
  test('one subnet of two nodes, and overlapping ones, are named with keys and addresses', () => {
    const twin = hostLease(9, '10.244.2.0/24')
    const smaller = hostLease(3, '10.244.2.128/25')
    const sentences = conflictsOf([smaller, twin, B]).map(describeConflict)
    expect(sentences).toHaveLength(3)
    expect(sentences.join('\n')).toMatch(
      /10\.244\.2\.0\/24 of 192\.0\.2\.\d and 10\.244\.2\.0\/24 of 192\.0\.2\.\d are the same/,
    )
    expect(sentences.join('\n')).toMatch(
      /10\.244\.2\.0\/24 of 192\.0\.2\.9 and 10\.244\.2\.128\/25 of 192\.0\.2\.3 overlap/,
    )
  })

  test('two leases of one node are no conflict', () => {
    expect(conflictsOf([B, hostLease(2, '10.244.2.0/25')])).toEqual([])
  })

  test('the list is bounded for thousands of leases of one subnet', () => {
    const crowd = Array.from({ length: 5000 }, (_, n) =>
      peerLease('10.244.2.0/24', `198.18.${n >> 8}.${n & 255}`, '0a:00:00:00:00:09'),
    )
    expect(conflictsOf(crowd)).toHaveLength(MAX_CONFLICTS)
  })

  test('a hundred thousand keys of one node for one subnet take no longer than as many subnets', () => {
    const crowd = Array.from({ length: 100_000 }, (_, n) =>
      hostLease(2, '10.244.2.0/24', `fd00:${n >> 16}:${(n & 0xffff).toString(16)}::/64`),
    )
    expect(cpuMsOf(() => expect(conflictsOf(crowd)).toEqual([]))).toBeLessThan(10_000)
  })

  test('each of several keys of one node for one subnet conflicts with what another node has of it', () => {
    const keys = ['fd00:1::/64', 'fd00:2::/64'].map((ipv6Subnet) => hostLease(2, '10.244.2.0/24', ipv6Subnet))
    expect(conflictsOf([...keys, hostLease(3, '10.244.2.128/25')])).toHaveLength(2)
  })

  test('finds exactly the pairs that comparing each with each finds', () => {
    const key = (one: Lease) => `${nameOf(one)} ${one.attributes.publicIp}`
    fc.assert(
      fc.property(ANY_LEASES, (set) => {
        const naive = set.flatMap((a, index) => {
          const later = set.slice(index + 1)
          const rivals = later.filter(
            (b) =>
              a.attributes.publicIp !== b.attributes.publicIp && overlaps(a.tunnels[0].subnet, b.tunnels[0].subnet),
          )
          return rivals.map((b) => [key(a), key(b)].sort().join(' | '))
        })
        const found = conflictsOf(set).map(({ a, b }) => [key(a.lease), key(b.lease)].sort().join(' | '))
        expect(found.sort()).toEqual(naive.sort())
      }),
    )
  })
})

describe('IPv6 subnets', () => {
  const dual = (host: number, ipv6Subnet: string | null) =>
    peerLease(`10.244.${host}.0/24`, `192.0.2.${host}`, `0a:00:00:00:00:0${host}`, ipv6Subnet)

  test('of two nodes that overlap are a conflict, named with both keys, once', () => {
    const leases = [dual(3, 'fd00:10:244:3::/64'), dual(4, 'fd00:10:244:3::/64'), dual(5, 'fd00:10:244:3:8000::/65')]
    const sentences = conflictsOf([...leases, dual(6, null)]).map(describeConflict)
    expect(sentences).toHaveLength(3)
    expect(sentences[0]).toMatch(
      /^fd00:10:244:3::\/64 of 192\.0\.2\.\d and fd00:10:244:3::\/64 of 192\.0\.2\.\d are the same subnet$/,
    )
    expect(sentences[2]).toMatch(/fd00:10:244:3:8000::\/65 of 192\.0\.2\.5 overlap$/)
  })

  test('of leases whose IPv4 subnets overlap already add no second conflict', () => {
    const twin = withSubnets(dual(4, 'fd00:10:244:3::/64'), '10.244.3.0/24', 'fd00:10:244:3::/64')
    const found = conflictsOf([dual(3, 'fd00:10:244:3::/64'), twin])
    expect(found.map(describeConflict)).toEqual([expect.stringContaining('10.244.3.0/24')])
  })
})
