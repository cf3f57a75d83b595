// A large set of leases is saved as its changes, and is read whole.
import { existsSync, readFileSync, statSync, utimesSync, writeFileSync } from 'node:fs'
import { expect, onTestFinished, test } from 'vitest'
import { silentLog } from '../../../../src/base/log.ts'
import { MERGE_MS, PersistedLeases, REST_MS } from '../../../../src/model/state/persisted-leases.ts'
import { StateDirectory, toWritten } from '../../../../src/model/state/state-directory.ts'
import { numberedLease } from '../../../support/host/peer-lease.ts'
import { temporaryDirectory } from '../../../support/host/temporary-directory.ts'
import { VirtualClock } from '../../../support/host/virtual-clock.ts'
import { until } from '../../../support/until.ts'

const ALL = Array.from({ length: 600 }, (_, index) => numberedLease(index + 1))
const BEFORE = ALL.toSpliced(7, 1)
/** One peer has joined, one has changed, and one has left. */
const AFTER = ALL.with(20, { ...ALL[20]!, revision: 9 }).toSpliced(300, 1)

async function withChanges() {
  const directory = temporaryDirectory()
  const clock = new VirtualClock()
  const state = new StateDirectory(directory, silentLog)
  const persisted = new PersistedLeases(state, clock)
  const base = `${directory}/leases.json`
  const changes = `${directory}/lease-changes.json`
  await persisted.offer(BEFORE)
  onTestFinished(() => persisted.close())
  utimesSync(base, 0, 0)
  await persisted.offer(AFTER)
  await clock.advance(REST_MS)
  await until(() => existsSync(changes) && statSync(base).mtimeMs > 0)
  const read = () => new StateDirectory(directory, silentLog).readLeases()
  return { clock, state, persisted, base, changes, read }
}

test('a change is a short write, and leaves the file that earlier releases read', async () => {
  const { base, changes, read } = await withChanges()
  expect(statSync(changes).size).toBeLessThan(1000)
  expect(read()).toEqual(AFTER)
  expect(JSON.parse(readFileSync(base, 'utf8'))).toEqual({ Version: 1, Leases: BEFORE.map(toWritten) })
})

test.each(['close', 'flush', 'time'] as const)('%s merges the changes', async (cause) => {
  const { clock, persisted, changes, read } = await withChanges()
  if (cause !== 'time') await persisted[cause]()
  else await until(() => clock.advance(MERGE_MS).then(() => !existsSync(changes)))
  expect(existsSync(changes)).toBe(false)
  expect(read()).toEqual(AFTER)
})

test('a program that reads leases.json gets the changes there, and each later one', async () => {
  const { clock, persisted, base, changes } = await withChanges()
  const whole = () => JSON.parse(readFileSync(base, 'utf8')).Leases
  const begunMs = clock.bootMs()
  whole()
  await until(() => clock.advance(REST_MS / 10).then(() => !existsSync(changes)))
  expect(whole()).toEqual(AFTER.map(toWritten))

  const { ino } = statSync(base)
  await persisted.offer(ALL)
  await until(() => clock.advance(REST_MS / 10).then(() => statSync(base).ino !== ino))
  expect(whole()).toEqual(ALL.map(toWritten))
  expect(clock.bootMs() - begunMs).toBeLessThan(MERGE_MS)
})

test('changes are ignored if they are damaged or newer, or if an earlier release has replaced their base', async () => {
  const { base, changes, read } = await withChanges()
  const text = readFileSync(changes, 'utf8')
  for (const unusable of [text.slice(0, 50), text.replace('"Version":1', '"Version":2')]) {
    writeFileSync(changes, unusable)
    expect(read()).toEqual(BEFORE)
  }
  writeFileSync(changes, text)
  writeFileSync(base, JSON.stringify({ Version: 1, Leases: ALL.map(toWritten) }))
  expect(read()).toEqual(ALL)
})

test('many changes, and any change of a small set, need a whole write', async () => {
  const { state } = await withChanges()
  expect(await state.writeLeaseChanges(ALL.slice(0, 255))).toBe(false)
  await state.writeLeases(ALL.slice(0, 255))
  expect(await state.writeLeaseChanges(ALL.slice(0, 254))).toBe(false)
})
