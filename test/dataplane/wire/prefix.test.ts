// Prefixes of both families, compared with arithmetic on whole ranges.
import fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import {
  containsAddress,
  containsPrefix,
  formatPrefix,
  lastAddress,
  maskOf,
  maskOfIpv6,
  overlaps,
  parseIpv6Prefix,
  parsePrefix,
  prefixAround,
  samePrefix,
  sizeOf,
  sizeOfIpv6,
} from '../../../dataplane/wire/prefix.ts'
import { ipv6Addresses } from '../../support/wire/wire-properties.ts'

const ipv4Addresses = fc.integer({ min: 0, max: 0xffff_ffff })

// The suite computes with bigints; `native` converts one to the type of the family.
describe.each([
  { bits: 32, addresses: ipv4Addresses.map(BigInt), native: Number, size: sizeOf, parse: parsePrefix },
  { bits: 128, addresses: ipv6Addresses, native: BigInt, size: sizeOfIpv6, parse: parseIpv6Prefix },
])('a prefix of a $bits-bit address', ({ bits, addresses, native, size, parse }) => {
  const lengths = fc.nat(bits)
  const around = (address: bigint, length: number) => prefixAround(native(address), length)
  const prefixes = fc.tuple(addresses, lengths).map(([address, length]) => around(address, length))
  /** Two prefixes that often share their first bits. */
  const pairs = fc.oneof(
    fc.tuple(prefixes, prefixes),
    fc.tuple(addresses, lengths, lengths).map(([address, a, b]) => [around(address, a), around(address, b)] as const),
  )
  /** First and last address, without bit operations. */
  const rangeOf = ({ address, length }: ReturnType<typeof around>) =>
    [BigInt(address), BigInt(address) + 2n ** BigInt(bits - length) - 1n] as const

  it('begins at a multiple of its size, and contains exactly the addresses up to its last', () => {
    fc.assert(
      fc.property(addresses, lengths, addresses, (address, length, far) => {
        const prefix = around(address, length)
        const [first, last] = rangeOf(prefix)
        expect(prefix.address).toBe(native(address - (address % BigInt(size(length)))))
        expect(first <= address && address <= last).toBe(true)
        expect(lastAddress(prefix)).toBe(native(last))
        const candidates = [address, far, ...[-1n, 0n, 1n].flatMap((step) => [first + step, last + step])]
        for (const candidate of candidates.filter((one) => one >= 0n && one < 2n ** BigInt(bits))) {
          expect(containsAddress(prefix, native(candidate))).toBe(first <= candidate && candidate <= last)
        }
      }),
    )
  })

  it('contains, overlaps and equals another as their ranges do', () => {
    fc.assert(
      fc.property(pairs, ([a, b]) => {
        const [firstA, lastA] = rangeOf(a)
        const [firstB, lastB] = rangeOf(b)
        expect(containsPrefix(a, b)).toBe(firstA <= firstB && lastB <= lastA)
        expect(overlaps(a, b)).toBe(firstA <= lastB && firstB <= lastA)
        expect(samePrefix(a, b)).toBe(firstA === firstB && lastA === lastB)
      }),
    )
  })

  it('is read back from what was written', () => {
    fc.assert(
      fc.property(prefixes, (prefix) => {
        expect(parse(formatPrefix(prefix))).toEqual(prefix)
      }),
    )
  })
})

it('a prefix has no host bits', () => {
  expect(parsePrefix('10.244.1.7/24')).toEqual({ address: 0x0af40100, length: 24 })
  expect(parseIpv6Prefix('fd00:10:244:1::7/64')).toEqual({ address: 0xfd00_0010_0244_0001n << 64n, length: 64 })
  expect(formatPrefix(prefixAround(0n, 0))).toBe('::/0')
})

describe('an IPv4 prefix', () => {
  it.each([
    [0, 0],
    [1, 0x8000_0000],
    [16, 0xffff_0000],
    [24, 0xffff_ff00],
    [31, 0xffff_fffe],
    [32, 0xffff_ffff],
  ])('of length %i has mask %i', (length, mask) => {
    expect(maskOf(length)).toBe(mask)
    expect(sizeOf(length) + mask).toBe(2 ** 32)
  })

  it.each([
    '',
    '10.244.1.0',
    '10.244.1.0/',
    '10.244.1.0/33',
    '10.244.1.0/-1',
    '10.244.1/24',
    '10.244.1.0/24/1',
    'fc00::/7',
  ])('%j is refused', (text) => {
    expect(parsePrefix(text)).toBeNull()
  })
})

describe('an IPv6 prefix', () => {
  it.each([
    [0, 0n],
    [1, 1n << 127n],
    [64, 0xffff_ffff_ffff_ffffn << 64n],
    [127, (1n << 128n) - 2n],
    [128, (1n << 128n) - 1n],
  ])('of length %i has mask %i', (length, mask) => {
    expect(maskOfIpv6(length)).toBe(mask)
    expect(sizeOfIpv6(length) + mask).toBe(1n << 128n)
  })

  it('never overlaps an IPv4 prefix, also with the same numbers', () => {
    fc.assert(
      fc.property(ipv4Addresses, fc.oneof(fc.nat(32), fc.constant(0)), fc.nat(32), (address, length, ipv6Length) => {
        const four = prefixAround(address, length)
        const six = prefixAround(BigInt(four.address), ipv6Length)
        expect([containsPrefix(four, six), containsPrefix(six, four), overlaps(four, six)]).not.toContain(true)
        expect([samePrefix(four, six), containsAddress(six, four.address)]).toEqual([false, false])
      }),
    )
  })

  it.each(['', 'fd00::', 'fd00::/', 'fd00::/129', 'fd00::/-1', 'fd00::/64/1', 'fd00::%eth0/64', '10.244.1.0/24'])(
    '%j is refused',
    (text) => {
      expect(parseIpv6Prefix(text)).toBeNull()
    },
  )
})
