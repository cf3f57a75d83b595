// `why` on one damaged node against real connections, and its remedies for real. With RECORD_HOSTS=1 the run writes the hosts
// that test/src/tools/why/node-scope.slow.test.ts reads.

import { existsSync } from 'node:fs'
import { afterAll, beforeEach, expect, test } from 'vitest'
import { remedyText } from '../../../src/base/remedy.ts'
import { runSteps } from '../../support/commands/remedy-steps.ts'
import { DamagedNode } from '../../support/why/damaged-node.ts'
import { DAMAGES } from '../../support/why/damages.ts'
import { expectExplained, type RecordedHost, recordHost, saveRecordedHosts } from '../../support/why/recorded-host.ts'

const recorded: RecordedHost[] = []

beforeEach((context) => {
  context.skip(!existsSync('/proc/sys/net/bridge'), 'the module br_netfilter is not loaded')
})

afterAll(() => {
  if (process.env.RECORD_HOSTS) saveRecordedHosts(recorded)
})

test('all paths of the healthy node work', async () => {
  const host = await recordHost(new DamagedNode(), '')
  recorded.push(host)
  expect(host.failing).toEqual([])
})

test.for(DAMAGES)('%s', async ([damage, cause, remedy]) => {
  const node = new DamagedNode()
  node.shell(damage)
  const host = await recordHost(node, damage)
  recorded.push(host)
  const [advice] = await expectExplained(host, cause)
  if (remedy !== 'mends') return
  await runSteps(advice, (line) => node.shell(line))
  await expect.poll(() => node.failingPaths(), { timeout: 15_000, message: remedyText(advice) }).toEqual([])
})
