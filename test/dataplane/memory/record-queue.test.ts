// The queue of records against an array, and the memory that it touches.
import fc from 'fast-check'
import { expect, test } from 'vitest'
import { PacketMemory } from '../../../dataplane/memory/packet-memory.ts'
import { CHUNK_BYTES, ChunkPool, RecordQueue } from '../../../dataplane/memory/record-queue.ts'

const CHUNKS = 4
const memory = new PacketMemory((CHUNKS + 1) * CHUNK_BYTES)

function emptyPool() {
  memory.reset()
  return new ChunkPool(memory, CHUNKS * CHUNK_BYTES)
}

test('the records of two queues in one pool leave whole and in order, and give all chunks back', () => {
  const step = fc.tuple(
    fc.nat(1),
    fc.oneof(fc.constant('shift'), fc.nat(100), fc.integer({ min: 60_000, max: 65_560 })),
  )
  fc.assert(
    fc.property(fc.array(step, { minLength: 100, maxLength: 300 }), (steps) => {
      const pool = emptyPool()
      const queues = [0, 1].map(() => ({ queue: new RecordQueue(pool), expected: [] }))
      const shift = ({ queue, expected }) => {
        const record = memory.bytes.subarray(queue.firstAt, queue.firstAt + queue.firstLength)
        expect(expected.shift().equals(record)).toBe(true)
        queue.shift()
      }
      for (const [index, [which, length]] of steps.entries()) {
        const { queue, expected } = queues[which]
        if (length !== 'shift' && queue.hasRoom(length)) {
          expected.push(Buffer.alloc(length, index))
          memory.bytes.set(expected.at(-1), queue.push(length))
        } else if (expected.length > 0) shift(queues[which])
      }
      for (const pair of queues) while (pair.expected.length > 0) shift(pair)
      expect(queues.map(({ queue }) => queue.count)).toEqual([0, 0])
      expect(pool.freeChunks).toBe(CHUNKS)
    }),
    { numRuns: 30 },
  )
})

test('a short queue stays within two chunks, however many records pass it', () => {
  const queue = new RecordQueue(emptyPool())
  const offsets = [queue.push(60_000)]
  for (let record = 0; record < 100; record++) {
    offsets.push(queue.push(60_000))
    queue.shift()
  }
  expect(Math.max(...offsets) - Math.min(...offsets)).toBeLessThan(2 * CHUNK_BYTES)
})
