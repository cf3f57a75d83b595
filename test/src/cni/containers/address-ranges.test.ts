// The ranges of automatic and of fixed addresses.
import { expect, test } from 'vitest'
import {
  fixedRange,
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

test.each([
  { isNew: true, isRequested: undefined, isRecorded: false, expected: true },
  { isNew: true, isRequested: false, isRecorded: false, expected: false },
  { isNew: false, isRequested: undefined, isRecorded: false, expected: false },
  { isNew: false, isRequested: undefined, isRecorded: true, expected: true },
  { isNew: false, isRequested: true, isRecorded: false, expected: true },
  { isNew: false, isRequested: false, isRecorded: true, expected: false },
])(
  'a new network gets the range, another keeps its own, and a flag decides: %j',
  ({ isRecorded, expected, ...network }) => {
    const state = temporaryDirectory()
    recordFixedRange(state, !isRecorded)
    recordFixedRange(state, isRecorded)
    expect(needsFixedRange(['10.244.1.16/28', 'fd00::/65'], state, network)).toBe(expected)
  },
)

test('a small subnet refuses the request, and neither the default nor an earlier request fails its network', () => {
  const subnets = ['10.244.1.8/29', 'fd00::/65']
  const state = temporaryDirectory()
  expect(() => needsFixedRange(subnets, state, { isRequested: true, isNew: true })).toThrow('too small')
  expect(needsFixedRange(subnets, state, { isNew: true })).toBe(false)
  recordFixedRange(state, true)
  expect(needsFixedRange(subnets, state, { isNew: false })).toBe(false)
})
