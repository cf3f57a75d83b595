// The benchmark of tracing compares what it claims to: only one variant records, and its ring loses nothing.
import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { ROOT } from '../support/rules/source-tree.ts'

test('nothing is recorded without tracing code, without a trace, or behind a filter without a match', () => {
  const main = join(ROOT, 'dist/bench/engine/main.js')
  const costs = JSON.parse(execFileSync(process.execPath, [main, 'trace', '0'], { encoding: 'utf8' }))
  expect(costs.map(({ variant, recordedBytes, lost }) => [variant, recordedBytes > 0, lost])).toEqual([
    ['no tracing code', false, 0],
    ['no trace', false, 0],
    ['filter without a match', false, 0],
    ['all headers', true, 0],
  ])
})
