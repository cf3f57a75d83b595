// Clients keep an address for any time, so it must follow from the name in the same way in every release.
import { expect, test } from 'vitest'
import { STABLE_RANGES } from '../../../../src/base/stable-ranges.ts'
import { stableAddress } from '../../../../src/names/shared/stable-address.ts'

test.each([
  ['ipv4', 0, '244.211.87.238'],
  ['ipv4', 1, '244.211.87.239'],
  ['ipv6', 0, 'fd44:a79:1e77::d3:57ee'],
] as const)('in %s, slot %i of db.shop is %s, as in 0.12.0', (family, slot, address) => {
  expect(stableAddress(STABLE_RANGES[family], 'db.shop', slot)).toBe(address)
})
