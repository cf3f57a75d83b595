// A metered store returns the results of the store that it wraps, and counts them.
import { expect, test } from 'vitest'
import { MeteredStore } from '../../../../src/daemon/store/metered-store.ts'
import { MemoryLeases } from '../../../support/host/memory-store.ts'
import { VirtualClock } from '../../../support/host/virtual-clock.ts'
import { seededRandom } from '../../../support/wire/seeded-random.ts'

function make() {
  const clock = new VirtualClock()
  const shared = new MemoryLeases(clock, '{"Network":"10.244.0.0/16"}')
  const store = new MeteredStore(shared.open(seededRandom(1)), clock)
  const count = (operation: string) => store.operations.find((one) => one.operation === operation)
  return { clock, shared, store, count }
}

test('every operation is there from the start', () => {
  const { store } = make()
  expect(store.operations.length).toBeGreaterThan(5)
  expect(store.operations.every(({ ok, failed }) => ok === 0 && failed === 0)).toBe(true)
  expect(store.lastSuccessWallMs).toBeNull()
})

test('a success is counted with its time; a failure is counted and rethrown', async () => {
  const { clock, shared, store, count } = make()
  expect(await store.readNetworkConfig()).toBe('{"Network":"10.244.0.0/16"}')
  const wallMs = clock.wallMs()
  expect(store.lastSuccessWallMs).toBe(wallMs)
  await clock.advance(1000)
  shared.setOutage('gone')
  await expect(store.readNetworkConfig()).rejects.toMatchObject({ code: 'store-unreadable' })
  expect(count('config')).toEqual({ operation: 'config', ok: 1, failed: 1 })
  expect(store.lastSuccessWallMs).toBe(wallMs)
})

test('a watch counts each snapshot', async () => {
  const { store, count } = make()
  const stop = new AbortController()
  for await (const news of store.watch(stop.signal)) {
    expect(news.type).toBe('snapshot')
    stop.abort()
  }
  expect(count('watch')).toMatchObject({ ok: 1, failed: 0 })
})
