// A lookup costs about the same in a table of any size.
import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { ROOT } from '../support/rules/source-tree.ts'

test('a lookup among 100,000 leases takes at most three times as long as among 10', { retry: 1 }, () => {
  const main = join(ROOT, 'dist/bench/engine/main.js')
  const { ipv4, ipv6 } = JSON.parse(execFileSync(process.execPath, [main, 'lookup'], { encoding: 'utf8' }))
  console.log({ ipv4, ipv6 })
  for (const { smallNs, largeNs } of [ipv4, ipv6]) expect(largeNs / smallNs).toBeLessThanOrEqual(3)
})
