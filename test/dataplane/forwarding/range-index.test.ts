// The index leaves few ranges to search. That lookups stay right is tested in forwarding-table.test.ts.
import { expect, test } from 'vitest'
import { encodeIndex, RangeIndex } from '../../../dataplane/forwarding/range-index.ts'

test.each([
  ['IPv4 across the sign bit', (lease: number) => [0x7ff0_0000 + lease * 64]],
  ['IPv6 of /64', (lease: number) => [0xfd00_0010, lease, 0, 0]],
  ['IPv6 across a word', (lease: number) => [0xfd00_0010 + (lease >> 16), (lease & 0xffff) * 65536, 0, 0]],
])('100,000 subnets, %s: no bucket holds more than three ranges', (_, startOf) => {
  const zero = startOf(0).fill(0)
  const starts = [zero, ...Array.from({ length: 100_000 }, (_, lease) => startOf(lease))]
  const { bounds } = new RangeIndex(encodeIndex(Uint32Array.from(starts.flat()), zero.length))
  expect(bounds.at(-1)).toBe(starts.length)
  expect(bounds.subarray(1).filter((end, bucket) => end - bounds[bucket]! > 3)).toHaveLength(0)
})
