// A repeated `bench --save` loses no result.
import { readdirSync, readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { ResultFiles } from '../../../../src/bench/command/output.ts'
import { temporaryDirectory } from '../../../support/host/temporary-directory.ts'
import { textOf } from '../../../support/rules/source-tree.ts'

const SAMPLE = JSON.parse(textOf('bench/results/latest.json'))
const BOTH = { 'result.json': 'first', 'result.partial.json': 'second' }
const SECOND = { 'result.json': 'second' }

test.each([
  ['whole', 'interrupted', BOTH],
  ['whole', 'failed in part', BOTH],
  ['failed in part', 'interrupted', BOTH],
  ['failed in part', 'failed in part', SECOND],
  ['whole', 'whole', SECOND],
])('a run that is %s, and then one that is %s', (first, second, expected) => {
  const directory = temporaryDirectory()
  for (const [command, ending] of Object.entries({ first, second })) {
    const files = new ResultFiles(`${directory}/result`)
    files.save({ ...SAMPLE, command, partial: true }, false)
    files.save({ ...SAMPLE, command, partial: ending !== 'whole' }, ending !== 'interrupted')
  }
  const names = readdirSync(directory).filter((name) => name.endsWith('.json'))
  const commands = names.map((name) => [name, JSON.parse(readFileSync(`${directory}/${name}`, 'utf8')).command])
  expect(Object.fromEntries(commands)).toEqual(expected)
})
