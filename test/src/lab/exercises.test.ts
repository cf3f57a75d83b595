// Names, seeds and pages of the exercises.
import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { EXERCISE_NAMES, EXERCISES } from '../../../src/lab/exercise-catalog.ts'
import { parseExercise } from '../../../src/lab/exercises/exercise.ts'
import { variantOf } from '../../../src/lab/exercises/scenes.ts'
import { LAB_DEFAULTS, planLab } from '../../../src/lab/plan.ts'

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

test.each(EXERCISE_NAMES)('the page of %s has the texts of the catalog, and the host of its seed', (name) => {
  const page = readFileSync(`docs/exercises/exercise-${EXERCISE_NAMES.indexOf(name) + 1}.md`, 'utf8')
  const [, seed, host] = /With `--seed (\w+)`, (\w+) has the fault/.exec(page)!
  expect(variantOf(name, seed!).host).toBe(host)
  const { title, story, prediction, explanation } = EXERCISES[name]
  for (const text of [title, story, prediction.question, ...prediction.choices, explanation]) {
    expect(page.replaceAll('\n', ' ')).toContain(text)
  }
})
