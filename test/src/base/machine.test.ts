// The cards of a machine in stored records, beside the ID that earlier releases compare.
import { expect, test } from 'vitest'
import { areOtherMachines, machineOf } from '../../../src/base/machine.ts'
import { formatHolder, parseHolder } from '../../../src/model/lease/holder.ts'

const HOLDER = { address: '192.0.2.1', name: null, machine: 'id+card1+card2', isInvited: false, isAsked: false }

test('a record keeps the cards, and has the bare ID for earlier releases', () => {
  const text = formatHolder(HOLDER)
  expect(JSON.parse(text)).toMatchObject({ Machine: 'id', Cards: ['card1', 'card2'] })
  expect(parseHolder(text)).toEqual(HOLDER)
})

test('a record without cards is compared by its ID alone', () => {
  expect(areOtherMachines(machineOf('id', undefined), HOLDER.machine)).toBe(false)
  expect(areOtherMachines(machineOf('other', undefined), HOLDER.machine)).toBe(true)
})

test('a card in common does not make up for another ID', () => {
  expect(areOtherMachines('other+card1', HOLDER.machine)).toBe(true)
})

test('damaged fields count as unknown', () => {
  expect(machineOf(7, ['card1'])).toBeNull()
  expect(machineOf('id', 'card1')).toBe('id')
  expect(machineOf('id', [7, 'card1'])).toBe('id+card1')
})
