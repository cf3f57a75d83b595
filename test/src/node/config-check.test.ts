// A network config that changes in the store while a node runs: the log has a line, whatever the config holds.
import { expect, onTestFinished, test } from 'vitest'
import { checkConfig } from '../../../src/node/config-check.ts'
import { CONFIG, makeHost } from '../../support/host/agent-host.ts'

/** The warnings about a config that has replaced the node's. */
async function warningsOf(config: string): Promise<string[]> {
  const { shared, clock, log } = makeHost(config)
  const store = shared.open()
  const check = checkConfig({ store, clock, log, rawConfig: CONFIG, whyNotStart: () => '' })
  onTestFinished(() => check.stop())
  await check.run()
  return log.messages('config-changed')
}

test('one that is nested without end is reported as changed text, and the node continues', async () => {
  const deep = `{"Network":${'['.repeat(200_000)}${']'.repeat(200_000)}}`
  expect(await warningsOf(deep)).toEqual([
    'the network config in the store has changed (the text): restart this node to use it',
  ])
})

test('the changed fields are logged in one short line', async () => {
  const odd = Object.fromEntries(Array.from({ length: 5000 }, (_, n) => [`\u001b[2Jkey\n${n}`, n]))
  const [line, ...more] = await warningsOf(JSON.stringify({ ...JSON.parse(CONFIG), ...odd }))
  expect([line!.length < 400, /\p{Cc}/u.test(line!), more]).toEqual([true, false, []])
})
