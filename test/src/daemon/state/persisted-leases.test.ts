// The leases of all nodes are written at most once a second, not with each change.
import { describe, expect, test } from 'vitest'
import { PersistedLeases, REST_MS } from '../../../../src/daemon/state/persisted-leases.ts'
import type { Lease } from '../../../../src/model/lease/lease.ts'
import { hostLease, numberedLease } from '../../../support/host/peer-lease.ts'
import { settle, VirtualClock } from '../../../support/host/virtual-clock.ts'

/** A set of leases that is told apart by its size. */
const setOf = (size: number) => Array.from({ length: size }, (_, index) => hostLease(index + 1))

/** `begun` lists the size of each set whose write began; `done` ends the oldest write. */
function onSlowDisk() {
  const begun: number[] = []
  const ends: (() => void)[] = []
  const writeLeases = (leases: readonly Lease[]) => {
    begun.push(leases.length)
    return new Promise<void>((resolve) => ends.push(resolve))
  }
  const done = async () => {
    await settle()
    ends.shift()?.()
    await settle()
  }
  const clock = new VirtualClock()
  return {
    clock,
    persisted: new PersistedLeases({ writeLeases }, clock),
    begun,
    done,
  }
}

test('the first set is waited for, until it is on disk', async () => {
  const { persisted, begun, done } = onSlowDisk()
  let isWritten = false
  void persisted.offer(setOf(1)).then(() => {
    isWritten = true
  })
  await settle()
  expect([begun, isWritten]).toEqual([[1], false])
  await done()
  expect(isWritten).toBe(true)
})

test('of many changes in a second the last is written, at the end of the pause, and no caller waits for it', async () => {
  const { clock, persisted, begun, done } = onSlowDisk()
  void persisted.offer(setOf(1))
  await done()
  for (const size of [2, 3, 4]) await persisted.offer(setOf(size))
  await clock.advance(REST_MS - 1)
  expect(begun).toEqual([1])
  await clock.advance(1)
  expect(begun).toEqual([1, 4])
})

test('a change after a quiet second is written at once; one during a write is not lost, and never passes it', async () => {
  const { clock, persisted, begun, done } = onSlowDisk()
  void persisted.offer(setOf(1))
  await done()
  await clock.advance(2 * REST_MS)
  void persisted.offer(setOf(2))
  await clock.advance(0)
  expect(begun).toEqual([1, 2])
  await persisted.offer(setOf(3))
  await clock.advance(10 * REST_MS)
  expect(begun).toEqual([1, 2])
  await done()
  await clock.advance(REST_MS)
  expect(begun).toEqual([1, 2, 3])
})

test('the end waits for a write, writes what still waits, and leaves no timer behind', async () => {
  const { clock, persisted, begun, done } = onSlowDisk()
  void persisted.offer(setOf(1))
  await settle()
  void persisted.offer(setOf(2))
  const closed = persisted.close()
  await settle()
  expect(begun).toEqual([1])
  await done()
  expect(begun).toEqual([1, 2])
  await done()
  await closed
  await persisted.offer(setOf(3))
  expect([begun, clock.timers]).toEqual([[1, 2], 0])
})

describe('a large set', () => {
  const ALL = Array.from({ length: 1000 }, (_, index) => numberedLease(index + 1))
  const FIRST_SIZE = 600

  /** Lets peers join. Resolves with the number of writes for them, and with the time that each has waited. */
  async function join(count: number, intervalMs: number) {
    const clock = new VirtualClock()
    const waitsMs: number[] = []
    let unwrittenMs: number[] = []
    let writes = -1
    const writeLeases = async () => {
      writes++
      waitsMs.push(...unwrittenMs.map((joinedMs) => clock.bootMs() - joinedMs))
      unwrittenMs = []
    }
    const persisted = new PersistedLeases({ writeLeases }, clock)
    await persisted.offer(ALL.slice(0, FIRST_SIZE))
    await clock.advance(60_000)
    for (let joined = 1; joined <= count; joined++) {
      unwrittenMs.push(clock.bootMs())
      await persisted.offer(ALL.slice(0, FIRST_SIZE + joined))
      await clock.advance(intervalMs)
    }
    await clock.advance(8000)
    expect(waitsMs).toHaveLength(count)
    return { writes, longestWaitMs: Math.max(...waitsMs) }
  }

  test.each([
    { count: 1, intervalMs: 500, writes: 1, longestWaitMs: 7000 },
    { count: 20, intervalMs: 500, writes: 2, longestWaitMs: 7000 },
    { count: 20, intervalMs: 9000, writes: 20, longestWaitMs: 7000 },
    { count: 300, intervalMs: 2000, writes: 16, longestWaitMs: 45_000 },
  ])('is written $writes times for $count joins, $intervalMs ms apart', async ({ count, intervalMs, ...expected }) => {
    expect(await join(count, intervalMs)).toEqual(expected)
  })

  test.each(['flush', 'close'] as const)('is written at once by %s', async (method) => {
    const sizes: number[] = []
    const writeLeases = async (leases: readonly Lease[]) => void sizes.push(leases.length)
    const persisted = new PersistedLeases({ writeLeases }, new VirtualClock())
    await persisted.offer(ALL.slice(0, FIRST_SIZE))
    await persisted.offer(ALL)
    await persisted[method]()
    expect(sizes).toEqual([FIRST_SIZE, ALL.length])
  })
})
