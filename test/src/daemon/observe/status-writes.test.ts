// How often status.json is written to a disk.
import { readFileSync, statSync } from 'node:fs'
import { describe, expect, onTestFinished, type TestContext, test } from 'vitest'
import { ChangeSignal } from '../../../../src/base/change-signal.ts'
import { StatusFile } from '../../../../src/daemon/observe/status-file.ts'
import { isInMemory, StatusWrites } from '../../../../src/daemon/observe/status-writes.ts'
import type { DaemonStatus } from '../../../../src/model/status/daemon-status.ts'
import { peer } from '../../../support/commands/doctor-facts.ts'
import { HEALTHY } from '../../../support/docs/status-example.ts'
import { temporaryDirectoryOnDisk } from '../../../support/host/temporary-directory.ts'
import { VirtualClock } from '../../../support/host/virtual-clock.ts'

const MINUTES_PER_DAY = 1440

test.each<[string, number, (minute: number) => Partial<DaemonStatus>, number?]>([
  ['counters', 144, (minute) => ({ counters: { packets: minute } })],
  ['the counters of a large file', 15, (minute) => ({ counters: { packets: minute } }), 320 * 1024],
  ['traffic with pauses', 144, (minute) => ({ peers: [peer(2, { state: minute % 2 ? 'active' : 'idle' })] })],
  ['renewals of peers', 144, (minute) => ({ peers: [peer(2, { revision: minute })] })],
  ['a fault that comes and goes', 244, (minute) => ({ store: { ...HEALTHY.store, why: `${minute}` } })],
  ['changes of the state', MINUTES_PER_DAY, (minute) => ({ state: minute % 2 ? 'ready' : 'degraded' })],
])('%s cause %i writes a day', (_name, expected, changeAt, bytes = 8000) => {
  const writes = new StatusWrites()
  let count = 0
  for (let minute = 0; minute < MINUTES_PER_DAY; minute++) {
    const status = { ...HEALTHY, ...changeAt(minute) }
    if (!writes.isDue(status, minute * 60_000)) continue
    writes.record(status, bytes, minute * 60_000)
    count++
  }
  expect(count).toBe(expected)
})

test.each<[string, Partial<DaemonStatus>]>([
  ['a new peer', { peers: [peer(2), peer(3)] }],
  ['a peer that stops answering', { peers: [peer(2, { state: 'no-answer' })] }],
  ['a new fault of the store', { store: { ...HEALTHY.store, why: 'refused' } }],
])('%s is written at once', (_name, change) => {
  const writes = new StatusWrites()
  const status = { ...HEALTHY, peers: [peer(2)] }
  writes.record(status, 8000, 0)
  expect(writes.isDue({ ...status, ...change }, 1)).toBe(true)
})

describe('the file on a disk', () => {
  async function startFile(context: TestContext) {
    const directory = temporaryDirectoryOnDisk()
    if (isInMemory(directory)) context.skip('not applicable: the temporary directory is in memory')
    const path = `${directory}/status.json`
    const clock = new VirtualClock()
    const changes = new ChangeSignal()
    const counters = { packets: 0 }
    const file = new StatusFile(
      directory,
      clock,
      () => ({ ...HEALTHY, keepaliveSeconds: 0, peers: [], counters }),
      changes,
    )
    onTestFinished(() => file.release())
    await file.start()
    /** Resolves with the number of packets after which the file was replaced. */
    async function send(packets: number, intervalMs = 1000): Promise<number> {
      let writes = 0
      for (let sent = 0; sent < packets; sent++) {
        const before = statSync(path).ino
        counters.packets++
        changes.notify()
        await clock.advance(intervalMs)
        if (statSync(path).ino !== before) writes++
      }
      return writes
    }
    return { file, clock, send, readPackets: (): number => JSON.parse(readFileSync(path, 'utf8')).counters.packets }
  }

  test('rests under steady traffic, also after a read, and then catches up', async (context) => {
    const { send, readPackets } = await startFile(context)
    expect(readPackets()).toBe(0)
    expect(await send(590)).toBe(0)
    expect(await send(20)).toBe(1)
    expect(readPackets()).toBeGreaterThan(590)
  })

  test('is current once the traffic pauses, and after the stop', async (context) => {
    const paused = await startFile(context)
    await paused.send(5)
    await paused.clock.advance(1000)
    expect(paused.readPackets()).toBe(5)

    const stopped = await startFile(context)
    await stopped.send(5)
    stopped.file.stop()
    expect(stopped.readPackets()).toBe(5)
  })

  test('rests between endless pauses', async (context) => {
    const { file, send } = await startFile(context)
    expect(await send(40, 10_000)).toBe(21)
    expect(file.isIdle).toBe(true)
  })
})

describe('the peers in the file', () => {
  async function startCluster(size: number) {
    const directory = temporaryDirectoryOnDisk()
    const path = `${directory}/status.json`
    const clock = new VirtualClock()
    const changes = new ChangeSignal()
    const peers = Array.from({ length: size }, () => peer(2, { state: 'idle' }))
    const status = () => ({ ...HEALTHY, keepaliveSeconds: 0, peers, generation: peers.length })
    const file = new StatusFile(directory, clock, status, changes)
    onTestFinished(() => file.release())
    await file.start()
    await clock.advance(120_000)
    const waitsMs: number[] = []
    let unwrittenMs: number[] = []
    let writes = 0
    /** The size shows a write. */
    async function wait(ms: number): Promise<void> {
      for (let waitedMs = 0; waitedMs < ms; waitedMs += 500) {
        const before = statSync(path).size
        await clock.advance(500)
        if (statSync(path).size === before) continue
        writes++
        waitsMs.push(...unwrittenMs.map((joinedMs) => clock.bootMs() - joinedMs))
        unwrittenMs = []
      }
    }
    /** Lets peers join, and expects them all in the file ten seconds after the last. */
    async function join(count: number, intervalMs: number, state: 'idle' | 'no-answer' = 'idle') {
      for (let joined = 0; joined < count; joined++) {
        peers.push(peer(3, { state }))
        unwrittenMs.push(clock.bootMs())
        changes.notify()
        await wait(intervalMs)
      }
      await wait(10_000 - intervalMs)
      expect(readPeers()).toHaveLength(peers.length)
      return { writes, longestWaitMs: Math.max(...waitsMs) }
    }
    const readPeers = (): unknown[] => JSON.parse(readFileSync(path, 'utf8')).peers
    return { join }
  }

  test.each([
    { count: 1, intervalMs: 500, writes: 1 },
    { count: 20, intervalMs: 500, writes: 2 },
    { count: 6, intervalMs: 9000, writes: 6 },
  ])('are current after ten seconds in a large cluster: %o', async ({ count, intervalMs, writes }) => {
    const { join } = await startCluster(600)
    const seen = await join(count, intervalMs)
    expect(seen.writes).toBe(writes)
    expect(seen.longestWaitMs).toBeLessThan(10_000)
  })

  test.each([
    { size: 600, maxWrites: 12 },
    { size: 2, maxWrites: 125 },
  ])('are current after a minute under constant change among $size peers', async ({ size, maxWrites }) => {
    const { writes, longestWaitMs } = await (await startCluster(size)).join(150, 2000)
    expect(writes).toBeLessThanOrEqual(maxWrites)
    expect(longestWaitMs).toBeLessThan(60_000)
  })

  test('include a silent one at once', async () => {
    const { join } = await startCluster(600)
    expect(await join(1, 500, 'no-answer')).toEqual({ writes: 1, longestWaitMs: 500 })
  })
})
