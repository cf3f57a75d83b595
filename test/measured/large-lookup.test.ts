// A lookup costs about the same in a table of any size.
import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { ROOT } from '../support/rules/source-tree.ts'

test('a lookup among 100,000 leases takes little longer than among 10', { retry: 1 }, () => {
  const main = join(ROOT, 'dist/bench/engine/main.js')
  const { ipv4, ipv6 } = JSON.parse(execFileSync(process.execPath, [main, 'lookup'], { encoding: 'utf8' }))
  console.log({ ipv4, ipv6 })
  expect(ipv4.largeNs / ipv4.smallNs).toBeLessThanOrEqual(3)
  // The IPv6 table exceeds a core's cache, so its ratio depends on the memory of the machine.
  expect(ipv6.largeNs / ipv6.smallNs).toBeLessThanOrEqual(4)
})
