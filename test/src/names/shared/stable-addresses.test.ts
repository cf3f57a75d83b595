// The address of a name is its own, and outlasts the file.
import { expect, test } from 'vitest'
import { STABLE_RANGES } from '../../../../src/base/stable-ranges.ts'
import { StableAddresses } from '../../../../src/names/shared/stable-addresses.ts'
import { isStableAddress } from '../../../../src/names/stable-range.ts'

test.each(Object.entries(STABLE_RANGES))(
  'in %s, a name gets its address again, unless another name has that',
  (_, range) => {
    const address = new StableAddresses(range, new Map()).assign('db.shop')
    expect(isStableAddress(address)).toBe(true)
    expect(new StableAddresses(range, new Map([['web', '10.0.0.1']])).assign('db.shop')).toBe(address)
    const crowded = new StableAddresses(range, new Map([['other', address]]))
    expect(crowded.assign('db.shop')).not.toBe(address)
    expect(crowded.assign('other')).toBe(address)
  },
)

test('only the oldest of many names without a container expire', () => {
  const addresses = new StableAddresses(STABLE_RANGES.ipv4, new Map())
  const labels = Array.from({ length: 1003 }, (_, index) => `job-${index}`)
  for (const label of labels) addresses.assign(label)
  addresses.expire((label) => label === 'job-0')
  expect([...addresses.byLabel.keys()]).toEqual(['job-0', ...labels.slice(3)])
})
