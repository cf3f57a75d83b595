// Differences between sets of leases.
import fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { diffLeases, sameAttributes, sortedLeases } from '../../../../src/model/lease/diff.ts'
import { type LeaseAttributes, nameOf } from '../../../../src/model/lease/lease.ts'
import { ANY_LEASES } from '../../../support/etcd/store-harness.ts'
import { alteredLease, hostLease, peerLease, withSubnets } from '../../../support/host/peer-lease.ts'

const B = hostLease(2)
const C = hostLease(3)

const leases = ANY_LEASES.map(sortedLeases)

describe('diffLeases', () => {
  test('a changed MAC alone is an update', () => {
    const rebooted = peerLease('10.244.2.0/24', '192.0.2.2', '0a:00:00:00:00:99')
    expect(diffLeases([B, C], [rebooted, C])).toEqual({ added: [], updated: [rebooted], removed: [] })
  })

  test.each<[string, Partial<LeaseAttributes>]>([
    ['public address', { publicIp: 1 }],
    ['public IPv6 address', { publicIpv6: 2n }],
    ['backend type', { backendType: 'host-gw' }],
    ['backend data', { backendData: { VNI: 2, VtepMAC: '0a:00:00:00:00:02' } }],
    ['IPv6 backend data', { backendV6Data: { VNI: 1 } }],
  ])('a changed %s is an update', (_, change) => {
    expect(diffLeases([B], [alteredLease(B, change)]).updated).toHaveLength(1)
  })

  test('a renewal is no change, and neither is the order of JSON keys', () => {
    const renewed = { ...B, revision: 99, expiresAtMs: 1 }
    const reordered = alteredLease(B, { backendData: { VtepMAC: '0a:00:00:00:00:02', VNI: 1 } })
    expect(diffLeases([B], [renewed])).toEqual({ added: [], updated: [], removed: [] })
    expect(sameAttributes(B.attributes, reordered.attributes)).toBe(true)
  })

  test('the same sets in order give the same answer, and repeating changes nothing', () => {
    fc.assert(
      fc.property(leases, leases, (before, after) => {
        const answer = diffLeases(before, after)
        expect(diffLeases(sortedLeases([...before].reverse()), sortedLeases([...after].reverse()))).toEqual(answer)
        expect(diffLeases(after, after)).toEqual({ added: [], updated: [], removed: [] })
      }),
    )
  })

  test('applied to the set before, the answer gives the set after', () => {
    fc.assert(
      fc.property(leases, leases, (before, after) => {
        const table = new Map(before.map((one) => [nameOf(one), one.attributes]))
        const { added, updated, removed } = diffLeases(before, after)
        for (const gone of removed) table.delete(nameOf(gone))
        for (const one of [...added, ...updated]) table.set(nameOf(one), one.attributes)
        expect(table).toEqual(new Map(after.map((one) => [nameOf(one), one.attributes])))
      }),
    )
  })
})

test('an IPv6 subnet that changes is an update of its lease', () => {
  const before = hostLease(3, '10.244.3.0/24', 'fd00:10:244:3::/64')
  const after = withSubnets(before, '10.244.3.0/24', 'fd00:10:244:9::/64')
  expect(diffLeases([before], [after])).toEqual({ added: [], updated: [after], removed: [] })
  expect(diffLeases([before], [before]).updated).toEqual([])
})
