// The subnets of a lease as text.
import { expect, test } from 'vitest'
import { subnetsInWords, subnetTexts } from '../../../../src/model/lease/lease.ts'
import { dualLease, peerLease, withSubnets } from '../../../support/host/peer-lease.ts'

test('are those of both families, the IPv4 one first', () => {
  expect(subnetTexts(peerLease('10.244.2.0/24', '192.0.2.2', '02:00:00:00:00:02'))).toEqual(['10.244.2.0/24'])
  expect(subnetsInWords(dualLease(2))).toBe('10.244.2.0/24 and fd00:10:244:2::/64')
  expect(subnetTexts(withSubnets(dualLease(2), 'fd00:10:244:2::/64'))).toEqual(['fd00:10:244:2::/64'])
})

test('are made once for each lease: a status of ten thousand peers is made often', () => {
  const lease = dualLease(2)
  expect(subnetTexts(lease)).toBe(subnetTexts(lease))
  expect(subnetTexts(withSubnets(lease, '10.244.2.0/24'))).toEqual(['10.244.2.0/24'])
})
