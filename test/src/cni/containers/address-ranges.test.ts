// The ranges of automatic and of fixed addresses.
import { expect, test } from 'vitest'
import {
  fixedRange,
  forgetFixedRange,
  needsFixedRange,
  recordFixedRange,
  subnetOptions,
} from '../../../../src/cni/containers/address-ranges.ts'
import { temporaryDirectory } from '../../../support/host/temporary-directory.ts'

test.each([
  ['10.244.1.128/25', '10.244.1.128/26', '10.244.1.192', '10.244.1.254'],
  ['192.168.2.0/23', '192.168.2.0/24', '192.168.3.0', '192.168.3.254'],
  ['fd00:1:2:3:8000::/65', 'fd00:1:2:3:8000::/66', 'fd00:1:2:3:c000::', 'fd00:1:2:3:ffff:ffff:ffff:fffe'],
])('of %s the engine chooses from %s, and leaves %s to %s', (subnet, automatic, first, last) => {
  expect(subnetOptions([subnet], true)).toEqual(['--subnet', subnet, '--ip-range', automatic])
  expect(fixedRange(subnet)).toEqual({ first, last })
})

test('a network has the range only on request, and then until its removal', () => {
  const subnets = ['10.244.1.16/28', 'fd00::/65']
  const state = temporaryDirectory()
  expect(needsFixedRange(subnets, state, false)).toBe(false)
  expect(needsFixedRange(subnets, state, true)).toBe(true)
  recordFixedRange(state)
  expect(needsFixedRange(subnets, state, false)).toBe(true)
  forgetFixedRange(state)
  expect(needsFixedRange(subnets, state, false)).toBe(false)
})

test('a small subnet refuses the request, and an earlier request does not fail its network', () => {
  const subnets = ['10.244.1.8/29', 'fd00::/65']
  const state = temporaryDirectory()
  expect(() => needsFixedRange(subnets, state, true)).toThrow('too small')
  recordFixedRange(state)
  expect(needsFixedRange(subnets, state, false)).toBe(false)
})
