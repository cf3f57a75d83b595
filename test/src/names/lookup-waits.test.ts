// How long the lookup of a missing name waits, and that a flood of lookups ends only its own waits.
import { EventEmitter } from 'node:events'
import { expect, test } from 'vitest'
import { type Lookup, LookupWaits } from '../../../src/names/lookup-waits.ts'
import { VirtualClock } from '../../support/host/virtual-clock.ts'

function newWaits() {
  const clock = new VirtualClock()
  const states = new Map<string, Lookup['state']>()
  const updates = new EventEmitter().setMaxListeners(0)
  const lookUp = (label: string): Lookup => ({ state: states.get(label) ?? 'unknown', addresses: [] })
  const onUpdate = (listener: () => void) => {
    updates.on('update', listener)
    return () => updates.off('update', listener)
  }
  const waits = new LookupWaits({ lookUp, onUpdate }, clock)
  const set = (label: string, state: Lookup['state']): void => {
    states.set(label, state)
    updates.emit('update')
  }
  const ask = async (label: string, client = 'client') => {
    const startMs = clock.bootMs()
    const { state } = await waits.resolve(label, client, true)
    return `${state} after ${clock.bootMs() - startMs}`
  }
  return { clock, states, waits, updates, set, ask, timed: (label: string) => clock.finish(ask(label)) }
}

test('a lookup waits for a name that appears, and then for its container', async () => {
  const { clock, updates, set, timed } = newWaits()
  clock.after(1000, () => set('db', 'unowned'))
  clock.after(2000, () => set('db', 'stopped'))
  clock.after(2500, () => set('db', 'ready'))
  expect(await timed('db')).toBe('ready after 2500')
  expect(await timed('db')).toBe('ready after 0')
  set('db', 'stopped')
  expect(await timed('db')).toBe('stopped after 1200')
  expect(await timed('db'), 'a second lookup').toBe('stopped after 0')
  expect(clock.timers).toBe(0)
  expect(updates.listenerCount('update')).toBe(0)
})

test.each(['unknown', 'parent', 'unowned'] as const)(
  'the lookups of a name that stays %s share one wait',
  async (state) => {
    const { clock, set, ask, timed } = newWaits()
    set('db', state)
    const first = ask('db')
    await clock.advance(1000)
    expect(await timed('db')).toBe(`${state} after 2000`)
    expect(await first).toBe(`${state} after 3000`)
    for (let count = 0; count < 5; count++) {
      await clock.advance(1_800_000)
      expect(await timed('db')).toBe(`${state} after 0`)
    }
    await clock.advance(3_600_000)
    expect(await timed('db'), 'after an hour without a lookup').toBe(`${state} after 3000`)
  },
)

test('a new container may wait for a missed name, but a busy host does not wait for ever', async () => {
  const { waits, timed } = newWaits()
  for (const waitMs of [3000, 3000, 3000, 0, 0]) {
    waits.noteContainerChange()
    expect(await timed('db')).toBe(`unknown after ${waitMs}`)
    expect(await timed('db')).toBe('unknown after 0')
  }
})

test('a missed name gets a new wait when a host claims it, and after it has resolved', async () => {
  const { set, timed } = newWaits()
  await timed('db')
  set('db', 'unowned')
  expect(await timed('db')).toBe('unowned after 3000')
  set('db', 'ready')
  await timed('db')
  set('db', 'unowned')
  expect(await timed('db')).toBe('unowned after 3000')
})

test("a flood ends its own oldest waits, and neither another client's wait nor the lookup of a known name", async () => {
  const { clock, states, set, ask } = newWaits()
  set('web', 'ready')
  const ofNginx = ask('backend', 'nginx')
  const flood = Array.from({ length: 1100 }, (_, index) => ask(`job${index}`, 'flood'))
  expect(await ask('web', 'flood')).toBe('ready after 0')
  await clock.advance(2000)
  set('backend', 'ready')
  expect(await ofNginx).toBe('ready after 2000')
  for (const index of flood.keys()) states.set(`job${index}`, 'ready')
  set('web', 'ready')
  const results = await Promise.all(flood)
  expect(results.lastIndexOf('unknown after 0')).toBe(1100 - 1024)
  expect(results.at(-1)).toBe('ready after 2000')
})
