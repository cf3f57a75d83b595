// Names, seeds and pages of the exercises.
import { expect, test } from 'vitest'
import { parseExercise } from '../../../../src/learn/lab/exercises/exercise.ts'
import { variantOf } from '../../../../src/learn/lab/exercises/scenes.ts'
import { LAB_DEFAULTS, planLab } from '../../../../src/learn/lab/plan.ts'
import { EXERCISE_NAMES, EXERCISES } from '../../../../src/tools/web/texts/exercise-catalog.ts'
import { textOf } from '../../../support/rules/source-tree.ts'

test('an exercise is chosen by number or name', () => {
  expect(['1', '8', 'mtu'].map(parseExercise)).toEqual(['port', 'checksum', 'mtu'])
  for (const word of ['0', '9', '', 'constructor']) expect(() => parseExercise(word)).toThrow('there is no exercise')
})

test('seeds reach every pair of hosts, and give addresses that end in the number of the host', () => {
  const variants = Array.from({ length: 300 }, (_, seed) => variantOf('fdb', String(seed)))
  const pairs = variants.map(({ host, peer }) => (host + peer).replaceAll('host', ''))
  expect(new Set(pairs)).toEqual(new Set(['12', '13', '21', '23', '31', '32']))
  for (const { addressOffsets } of variants) {
    const { underlayAddress, subnet } = planLab({ ...LAB_DEFAULTS, addressOffsets }).hosts[2]!
    expect(underlayAddress).toMatch(/^192\.168\.56\.\d+3$/)
    expect(((subnet!.address >>> 8) & 0xff) % 10).toBe(3)
  }
})

test('a seed that a teacher has handed out keeps its faulty host', () => {
  const seeds = ['7', '2', '5', '2', '2', '2', '2', '2']
  expect(EXERCISE_NAMES.map((name, index) => variantOf(name, seeds[index]!).host)).toEqual(seeds.map(() => 'host2'))
})

test('the page of solutions has the numbers and titles of the catalog', () => {
  const headings = EXERCISE_NAMES.map((name, index) => `## ${index + 1}. ${EXERCISES[name].title}`)
  expect(textOf('docs/exercises/solutions.md').match(/^## \d.*/gm)).toEqual(headings)
})
