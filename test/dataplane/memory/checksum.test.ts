// The checksum kernel against the reference implementation: the same sum for the same bytes, at every offset and length.
import fc from 'fast-check'
import { describe, expect, it, vi } from 'vitest'
import { complement, complementUdp, fold, PacketMemory } from '../../../dataplane/memory/packet-memory.ts'
import * as reference from '../../../dataplane/wire/internet-checksum.ts'
import { rounds } from '../../support/seed.ts'
import { seededRandom } from '../../support/wire/seeded-random.ts'

const MEMORY_BYTES = 512 * 1024
const LONGEST = 256 * 1024

function memoryWithoutSimd(): PacketMemory {
  const validate = vi.spyOn(WebAssembly, 'validate').mockReturnValue(false)
  const memory = new PacketMemory(MEMORY_BYTES)
  validate.mockRestore()
  return memory
}

describe.each([
  ['with SIMD', new PacketMemory(MEMORY_BYTES)],
  ['without SIMD', memoryWithoutSimd()],
])('the checksum kernel %s', (_, memory) => {
  const base = memory.reserve(LONGEST + 64)

  function fillAtRandom(seed: number): void {
    const random = seededRandom(seed)
    for (let at = base; at < base + LONGEST + 64; at++) memory.bytes[at] = Math.floor(random() * 256)
  }

  const referenceSum = (at: number, length: number): number =>
    reference.fold(reference.sumWords(memory.bytes, at, at + length))

  it('agrees with the reference implementation on every length up to 2100 and every offset in a cache line', () => {
    fillAtRandom(1)
    let compared = 0
    for (let length = 0; length <= 2100; length++) {
      const at = base + (length % 64)
      if (memory.sum(at, length) !== referenceSum(at, length)) expect.fail(`length ${length} at offset ${length % 64}`)
      compared++
    }
    for (let offset = 0; offset < 64; offset++) {
      for (const length of [0, 1, 2, 15, 16, 17, 31, 63, 64, 65, 127, 128, 129, 1399, 1400]) {
        const at = base + offset
        if (memory.sum(at, length) !== referenceSum(at, length)) expect.fail(`length ${length} at offset ${offset}`)
        compared++
      }
    }
    expect(compared).toBe(2101 + 64 * 15)
  })

  it('agrees with the reference implementation on random bytes at random places', () => {
    const place = fc.record({
      bytes: fc.uint8Array({ maxLength: 3000 }),
      offset: fc.nat(63),
    })
    fc.assert(
      fc.property(place, ({ bytes, offset }) => {
        memory.bytes.set(bytes, base + offset)
        expect(memory.sum(base + offset, bytes.length)).toBe(referenceSum(base + offset, bytes.length))
      }),
    )
  })

  it.each([4095, 4096, 65534, 65535, LONGEST - 1, LONGEST])('sums %i bytes, also when all are 0xff', (length) => {
    fillAtRandom(length)
    expect(memory.sum(base, length)).toBe(referenceSum(base, length))
    expect(memory.sum(base + 1, length)).toBe(referenceSum(base + 1, length))
    memory.bytes.fill(0xff, base, base + length)
    expect(memory.sum(base, length)).toBe(referenceSum(base, length))
  })

  it('copies and sums any length between any offsets, and writes nothing beside the copy', () => {
    const place = fc.record({ bytes: fc.uint8Array({ maxLength: 200, size: 'max' }), from: fc.nat(63), to: fc.nat(63) })
    fc.assert(
      fc.property(place, fc.constantFrom('copy', 'copyAndSum'), ({ bytes, from, to }, name) => {
        const target = base + 1024 + to
        memory.bytes.set(bytes, base + from)
        memory.bytes.fill(0xaa, target - 1, target + bytes.length + 1)
        const sum = memory[name](target, base + from, bytes.length)
        expect([...memory.bytes.subarray(target - 1, target + bytes.length + 1)]).toEqual([0xaa, ...bytes, 0xaa])
        if (name === 'copyAndSum') expect(sum).toBe(referenceSum(base + from, bytes.length))
      }),
      { numRuns: rounds(500) },
    )
    memory.bytes.fill(0xff, base, base + 65535)
    expect(memory.copyAndSum(base + 65536, base, 65535)).toBe(referenceSum(base, 65535))
  })

  it('gives zero for nothing and for zeros only', () => {
    memory.bytes.fill(0, base, base + 4096)
    expect(memory.sum(base, 0)).toBe(0)
    expect(memory.sum(base, 1500)).toBe(0)
  })

  it('gives 0xffff, not zero, for bytes whose sum wraps to zero', () => {
    for (const length of [4, 20, 64, 100, 200]) {
      memory.bytes.fill(0, base, base + 200)
      memory.bytes.set([0x12, 0x34, 0xed, 0xcb], base + length - 4)
      expect(memory.sum(base, length)).toBe(0xffff)
    }
  })

  it('uses an odd last byte as the upper half of a word and reads nothing behind it', () => {
    memory.bytes.fill(0xaa, base, base + 64)
    memory.bytes.set([1, 2, 3], base)
    expect(memory.sum(base, 3)).toBe(0x0102 + 0x0300)
  })

  it('sees every single bit', () => {
    fillAtRandom(7)
    const length = 211
    const sum = memory.sum(base, length)
    for (let bit = 0; bit < length * 8; bit++) {
      const at = base + (bit >> 3)
      memory.bytes[at]! ^= 1 << (bit & 7)
      if (memory.sum(base, length) === sum) expect.fail(`bit ${bit} changes nothing`)
      memory.bytes[at]! ^= 1 << (bit & 7)
    }
    expect(memory.sum(base, length)).toBe(sum)
  })
})

describe('folding', () => {
  const sum = fc.integer({ min: 0, max: 2 ** 32 - 1 })

  it('agrees with the reference implementation on every sum below 2^32', () => {
    fc.assert(
      fc.property(sum, (value) => {
        expect(fold(value)).toBe(reference.fold(value))
        expect(complement(value)).toBe(reference.finish(value))
      }),
    )
    for (const value of [0, 0xffff, 0x10000, 0x1ffff, 0xffff0000, 0xffffffff]) {
      expect(fold(value)).toBe(reference.fold(value))
    }
  })

  it('never gives a UDP checksum of zero, and the plain one everywhere else', () => {
    fc.assert(
      fc.property(sum, (value) => {
        expect(complementUdp(value)).toBe(reference.finish(value) || 0xffff)
      }),
    )
    expect(complementUdp(0xffff)).toBe(0xffff)
    expect(complement(0xffff)).toBe(0)
  })
})
