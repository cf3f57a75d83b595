// Which lookups a starting container holds up.
import { expect, test } from 'vitest'
import { Starts } from '../../../../src/names/homes/starts.ts'
import { VirtualClock } from '../../../support/host/virtual-clock.ts'

function newStarts() {
  const clock = new VirtualClock()
  const starts = new Starts(clock)
  const held = (ports: number) => ['db', 'web'].filter((name) => starts.mayInclude((label) => label === name, ports))
  return { clock, starts, held }
}

test('a new port holds all names until an event explains it, and then only those of its container', () => {
  const { starts, held } = newStarts()
  expect(held(0)).toEqual([])
  expect(held(1)).toEqual(['db', 'web'])
  starts.note({ id: 'a', isStart: true, labels: ['web'] }, null)
  expect(held(1)).toEqual(['web'])
  expect(held(2), 'beside a start whose event is late').toEqual(['db', 'web'])
  starts.forget((id) => id === 'a')
  expect(held(0)).toEqual([])
})

test('an event without labels takes those of an earlier event, or else of the last reading', () => {
  const { starts, held } = newStarts()
  starts.note({ id: 'a', isStart: false, labels: ['web'] }, null)
  expect(held(0), 'after the creation').toEqual([])
  starts.note({ id: 'a', isStart: true, labels: null }, ['name-before-a-rename'])
  starts.note({ id: 'b', isStart: true, labels: null }, ['cache'])
  expect(held(2)).toEqual(['web'])
  starts.note({ id: 'c', isStart: true, labels: null }, null)
  expect(held(3), 'beside an unknown container').toEqual(['db', 'web'])
})

test('a start that has failed holds nothing, and explains no port', async () => {
  const { clock, starts, held } = newStarts()
  starts.note({ id: 'a', isStart: true, labels: ['web'] }, null)
  starts.note({ id: 'b', isStart: true, labels: ['db'] }, null)
  starts.note({ id: 'a', isStart: false, labels: null }, null)
  expect(held(0)).toEqual(['db'])
  await clock.advance(21_000)
  expect([held(0), held(1)]).toEqual([[], ['db', 'web']])
})
