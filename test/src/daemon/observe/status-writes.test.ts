// How often status.json is written to a disk.
import { readFileSync, statSync, utimesSync } from 'node:fs'
import { expect, onTestFinished, test } from 'vitest'
import { ChangeSignal } from '../../../../src/base/change-signal.ts'
import { StatusFile } from '../../../../src/daemon/observe/status-file.ts'
import { isInMemory, StatusWrites } from '../../../../src/daemon/observe/status-writes.ts'
import type { DaemonStatus } from '../../../../src/model/status/daemon-status.ts'
import { peer } from '../../../support/commands/doctor-facts.ts'
import { HEALTHY } from '../../../support/docs/status-example.ts'
import { temporaryDirectory } from '../../../support/host/temporary-directory.ts'
import { VirtualClock } from '../../../support/host/virtual-clock.ts'

const MINUTES_PER_DAY = 1440

test.each<[string, number, (minute: number) => Partial<DaemonStatus>, number?]>([
  ['counters', 144, (minute) => ({ counters: { packets: minute } })],
  ['the counters of a large file', 15, (minute) => ({ counters: { packets: minute } }), 320 * 1024],
  ['traffic with pauses', 144, (minute) => ({ peers: [peer(2, { state: minute % 2 ? 'active' : 'idle' })] })],
  ['renewals of peers', 144, (minute) => ({ peers: [peer(2, { revision: minute })] })],
  ['endless changes of the table', 244, (minute) => ({ generation: minute })],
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

test('counters reach the disk after a read of the file, also on an idle node, and at the stop', async (context) => {
  const directory = temporaryDirectory()
  if (isInMemory(directory)) context.skip('not applicable: the temporary directory is in memory')
  const path = `${directory}/status.json`
  const clock = new VirtualClock()
  const counters = { packets: 0 }
  const status = { ...HEALTHY, keepaliveSeconds: 0, peers: [], counters }
  const file = new StatusFile(directory, clock, () => status, new ChangeSignal())
  onTestFinished(() => file.release())
  const readPackets = () => JSON.parse(readFileSync(path, 'utf8')).counters.packets
  await file.start()
  counters.packets = 1
  await clock.advance(20_000)
  expect(file.isIdle).toBe(true)
  expect(readPackets()).toBe(0)

  // As with `noatime`, the read leaves no access time.
  utimesSync(path, 0, statSync(path).mtime)
  await clock.advance(4000)
  expect(readPackets()).toBe(1)

  counters.packets = 2
  file.stop()
  expect(readPackets()).toBe(2)
})
