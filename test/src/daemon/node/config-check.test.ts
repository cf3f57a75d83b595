// A network config that changes in the store while a node runs: status and log say how, whatever the config holds.
import { expect, test } from 'vitest'
import { CONFIG, RESYNC_MS, running } from '../../../support/host/agent-host.ts'

/** A node, one resync after its config was replaced. */
async function changedTo(config: string | null) {
  const { host, status } = await running()
  host.shared.config = config
  await host.clock.advance(RESYNC_MS)
  return { host, conditions: () => status().conditions }
}

const withKeys = (keys: object) => JSON.stringify({ ...JSON.parse(CONFIG), ...keys })

test.each([
  [
    'Backend.VNI: not set → 2',
    withKeys({ Backend: { Type: 'vxlan', VNI: 2 } }),
    /every node to apply the new config\.$/,
  ],
  ['Network: "10.244.0.0/16" → "10.9.0.0/16"', withKeys({ Network: '10.9.0.0/16' }), /recreate the pods/],
  [
    'Backend.Type: "vxlan" → "ipsec", Backend.PSK: not set → ‹masked›',
    withKeys({ Backend: { Type: 'ipsec', PSK: 'a b' } }),
    /cannot start/,
  ],
  ['the whole text', `{"Network":${'['.repeat(200_000)}${']'.repeat(200_000)}}`, /cannot start/],
])('a change is a condition within a resync, with what it takes: %s', async (changes, config, remedy) => {
  const { conditions } = await changedTo(config)
  const message = `the network config in the store has changed (${changes})`
  expect(conditions()).toMatchObject([{ code: 'config-changed', message, remedy: expect.stringMatching(remedy) }])
})

test('a deleted config is a condition until it is back, with one line for each', async () => {
  const { host, conditions } = await changedTo(null)
  await host.clock.advance(RESYNC_MS)
  expect(conditions()).toMatchObject([{ code: 'config-deleted' }])
  host.shared.config = CONFIG
  await host.clock.advance(RESYNC_MS)
  expect([conditions(), host.log.of('config-changed').length, host.log.of('config-back').length]).toEqual([[], 1, 1])
})

test('blanks, order and case of keys are no change', async () => {
  const { conditions } = await changedTo('{ "backend": { "type": "vxlan" }, "NETWORK": "10.244.0.0/16" }')
  expect(conditions()).toEqual([])
})

test('thousands of changed fields are logged in one short line', async () => {
  const odd = Object.fromEntries(Array.from({ length: 5000 }, (_, n) => [`\u001b[2Jkey\n${n}`, n]))
  const [line, ...more] = (await changedTo(withKeys(odd))).host.log.messages('config-changed')
  expect([line!.length < 400, /\p{Cc}/u.test(line!), more]).toEqual([true, false, []])
})
