// The allocator of the backlogs: pieces never overlap, small ones share a block, and all memory comes back.
import fc from 'fast-check'
import { expect, test } from 'vitest'
import { BLOCK_BYTES, BlockPool } from '../../../dataplane/memory/block-pool.ts'
import { PacketMemory } from '../../../dataplane/memory/packet-memory.ts'

const BLOCKS = 8
const memory = new PacketMemory((BLOCKS + 1) * BLOCK_BYTES)

function emptyPool() {
  memory.reset()
  return new BlockPool(memory, BLOCKS * BLOCK_BYTES)
}

test('pieces that are freed in any order never overlap, and give all blocks back', () => {
  const bytes = fc.oneof(fc.integer({ min: 1, max: 3000 }), fc.integer({ min: 1, max: BLOCK_BYTES }))
  const steps = fc.array(fc.oneof(fc.record({ bytes }), fc.record({ free: fc.nat() })), {
    minLength: 100,
    maxLength: 200,
  })
  const property = fc.property(steps, (given) => {
    const pool = emptyPool()
    const pieces = []
    for (const { bytes, free } of given) {
      if (bytes !== undefined && pool.freeBlocks > 0) {
        const at = pool.take(bytes)
        expect(pieces.filter((piece) => piece.at < at + bytes && at < piece.at + piece.bytes)).toEqual([])
        pieces.push({ at, bytes })
      } else if (free !== undefined && pieces.length > 0) {
        const [piece] = pieces.splice(free % pieces.length, 1)
        pool.giveBack(piece.at, piece.bytes)
      }
    }
    for (const piece of pieces) pool.giveBack(piece.at, piece.bytes)
    expect(pool.freeBlocks).toBe(BLOCKS)
  })
  fc.assert(property, { numRuns: 30 })
})

test('32 full frames share one block', () => {
  const pool = emptyPool()
  for (let frame = 0; frame < 32; frame++) pool.take(1550)
  expect(pool.freeBlocks).toBe(BLOCKS - 1)
})

test('a large piece lies where the pool has announced it, in the block that was freed last', () => {
  const pool = emptyPool()
  const first = pool.take(BLOCK_BYTES)
  pool.take(100)
  pool.giveBack(first, BLOCK_BYTES)
  expect(pool.nextBlockAt).toBe(first)
  expect(pool.take(BLOCK_BYTES / 2 + 1)).toBe(first)
})
