// What tracing costs the engine on the memory driver, in CPU time; docs/benchmarks.md has the figures.
import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import type { TraceCost, TraceVariant } from '../../bench/engine/trace-cost.ts'
import { ROOT } from '../support/rules/source-tree.ts'

/** Least share of the speed of an engine without tracing code. */
const AT_LEAST: Record<TraceVariant, number> = {
  'no tracing code': 1,
  'no trace': 0.97,
  'filter without a match': 0.9,
  'all headers': 0.5,
}
/** The compiler's choices differ by some per cent from one process to the next: one rerun. */
const TRIES = 2

function measure(): TraceCost[] {
  const main = join(ROOT, 'dist/bench/engine/main.js')
  return JSON.parse(execFileSync(process.execPath, [main, 'trace', '0'], { encoding: 'utf8' }))
}

test('small packets keep their share of the speed without a trace, behind a filter, and with all headers', () => {
  const tooSlow = new Set(Object.keys(AT_LEAST))
  for (let tries = 0; tries < TRIES && tooSlow.size > 0; tries++) {
    for (const { variant, ratio, recordedBytes, lost } of measure()) {
      console.log(`${variant}: ${ratio.toFixed(3)}`)
      expect([variant, recordedBytes > 0, lost]).toEqual([variant, variant === 'all headers', 0])
      if (ratio >= AT_LEAST[variant]) tooSlow.delete(variant)
    }
  }
  expect([...tooSlow]).toEqual([])
})
