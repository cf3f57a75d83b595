// The published figures are those of the files in bench/results. Running this file with `-u` writes them again.
import { Ajv2020 } from 'ajv/dist/2020.js'
import { expect, test } from 'vitest'
import { resultChart } from '../src/bench/chart.ts'
import { MEASURE_NAMES } from '../src/bench/measures.ts'
import { type BenchResult, FIGURES } from '../src/bench/result.ts'
import { benchmarkBlocks, publishedResult, withBlocks } from './support/docs/benchmarks-page.ts'
import { textOf } from './support/rules/source-tree.ts'

const RESULT: BenchResult = JSON.parse(textOf('bench/results/latest.json'))
const APPLICATIONS: BenchResult = JSON.parse(textOf('bench/results/applications.json'))

test.each(['docs/benchmarks.md', 'README.md'])('%s has the figures of the result', async (path) => {
  expect(withBlocks(textOf(path), {}), 'the markers').not.toBe(textOf(path))
  await expect(withBlocks(textOf(path), benchmarkBlocks())).toMatchFileSnapshot(`../${path}`)
})

test('the chart is that of the result', async () => {
  await expect(resultChart(publishedResult('applications'))).toMatchFileSnapshot('../docs/pictures/bench.svg')
})

test('the guide to the results explains every measure', () => {
  for (const name of MEASURE_NAMES) expect(textOf('bench/results/README.md')).toContain(`\`${name}\``)
})

test('the schema has every figure, and accepts the result', () => {
  const schema = JSON.parse(textOf('docs/bench.schema.json'))
  expect(Object.keys(schema.$defs.figures.properties)).toEqual(Object.keys(FIGURES))
  const validate = new Ajv2020().compile(schema)
  for (const result of [RESULT, APPLICATIONS]) expect(validate(result), JSON.stringify(validate.errors)).toBe(true)
  expect(validate({ ...RESULT, entries: [{}] })).toBe(false)
})
