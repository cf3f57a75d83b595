// Keeps the table of the trace's cases complete. test/long/trace/cases.long.test.ts runs it.
import { expect, test } from 'vitest'
import { FAULTS } from '../src/learn/lab/faults/table.ts'
import { EXERCISE_NAMES } from '../src/tools/web/texts/exercise-catalog.ts'
import { textOf } from './support/rules/source-tree.ts'
import { EXERCISE_CASES, FILES, HELD_CASES, LAB_FAULT_CASES } from './support/trace/case-table.ts'

test('every fault of the lab and every exercise has a row', () => {
  expect(Object.keys(LAB_FAULT_CASES).sort()).toEqual(Object.keys(FAULTS).sort())
  expect(Object.keys(EXERCISE_CASES)).toEqual(EXERCISE_NAMES)
})

test('each row that another test holds is still in that test', () => {
  expect(HELD_CASES.filter(([, , , file, proof]) => !textOf(FILES[file]).includes(proof))).toEqual([])
})
