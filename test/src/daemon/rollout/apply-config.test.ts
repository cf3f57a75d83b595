// `--apply-config`: when a running node asks for a new start, and when it must not.

import { expect, test, vi } from 'vitest'
import { FlanneletteError } from '../../../../src/base/errors.ts'
import type { AgentOptions } from '../../../../src/daemon/node/agent-options.ts'
import { Rollout } from '../../../../src/daemon/rollout/rollout.ts'
import { RECHECK_MS } from '../../../../src/daemon/rollout/rollout-state.ts'
import { watchStart } from '../../../../src/daemon/rollout/watch-start.ts'
import { StateDirectory } from '../../../../src/model/state/state-directory.ts'
import { CONFIG, type Host, makeHost, stopped } from '../../../support/host/agent-host.ts'

const RESYNC_MS = 5000
const withKeys = (keys: object) => JSON.stringify({ ...JSON.parse(CONFIG), ...keys })
const NEW_PORT = withKeys({ Backend: { Type: 'vxlan', Port: 4789 } })
const PORT_BUSY = new FlanneletteError('port-busy', 'UDP 4789 is in use')

function boot(host: Host, changes: Partial<AgentOptions> = {}) {
  const tools = { state: new StateDirectory(`${host.directory}/state`, host.log), clock: host.clock, log: host.log }
  const checkStart = vi.fn(async (_rawConfig: string) => {})
  const rollout = new Rollout({ ...tools, checkStart })
  rollout.resume()
  rollout.inherit(changes.inherited ?? {})
  const restart = vi.fn()
  void rollout.awaitRestartDue().then(restart)
  const { agent, status } = host.boot({ rollout, resyncMs: RESYNC_MS, ...changes })
  const start = () => watchStart(agent.start(), { ...tools, rollout, report: () => agent.report(), mustForward: true })
  return { agent, checkStart, restart, start, conditions: () => status().conditions ?? [] }
}

async function following(host = makeHost(), changes: Partial<AgentOptions> = {}) {
  const node = boot(host, changes)
  await node.start()
  const store = async (config: string) => {
    host.shared.config = config
    await host.clock.advance(RESYNC_MS)
  }
  return { ...node, host, store }
}

test.each([
  ['another port', NEW_PORT],
  ['a larger network', withKeys({ Network: '10.244.0.0/15' })],
])('a node tries a config beside itself, and then starts again with it: %s', async (_, config) => {
  const node = await following()
  await node.store(config)
  expect(node.checkStart.mock.calls).toEqual([[config]])
  expect(node.restart).toHaveBeenCalled()
})

test.each([
  ['another network', withKeys({ Network: '10.9.0.0/16' }), /Restart the daemon .* recreate the pods/],
  ['another size of subnets', withKeys({ SubnetLen: 25 }), /Restart the daemon .* recreate the pods/],
  ['a config that is not valid', withKeys({ Backend: { Type: 'vxlan', VNI: 0 } }), /cannot start/],
])('a node keeps running, and says what to do: %s', async (_, config, remedy) => {
  const node = await following()
  await node.store(config)
  expect(node.restart).not.toHaveBeenCalled()
  expect(node.conditions()).toMatchObject([{ code: 'config-changed', remedy: expect.stringMatching(remedy) }])
})

test('an obstacle stops nothing, is logged once, and the change follows its removal', async () => {
  const node = await following()
  node.checkStart.mockRejectedValue(PORT_BUSY)
  await node.store(NEW_PORT)
  await node.host.clock.advance(2 * RECHECK_MS)
  expect(node.checkStart).toHaveBeenCalledTimes(3)
  expect(node.restart).not.toHaveBeenCalled()
  expect(node.conditions()[0]).toMatchObject({ code: 'change-failed', message: expect.stringContaining('4789') })
  expect(node.host.log.of('change-failed')).toHaveLength(1)
  node.checkStart.mockResolvedValue()
  await node.host.clock.advance(RECHECK_MS)
  expect(node.restart).toHaveBeenCalled()
})

test('the undo of a refused change ends the condition, and the change is checked at once when it is made again', async () => {
  const node = await following()
  node.checkStart.mockRejectedValueOnce(PORT_BUSY)
  await node.store(NEW_PORT)
  await node.store(CONFIG)
  expect(node.conditions()).toEqual([])
  await node.store(NEW_PORT)
  expect(node.restart).toHaveBeenCalled()
})

async function rolledBack() {
  const { host } = await stopped()
  host.shared.config = NEW_PORT
  await expect(boot(host, { openBackend: () => Promise.reject(PORT_BUSY) }).start()).rejects.toBe(PORT_BUSY)
  return following(host)
}

async function reload({ agent, host }: Awaited<ReturnType<typeof following>>) {
  const inherited = JSON.parse(JSON.stringify(await agent.pause()))
  await agent.stop('keep')
  return following(host, { inherited })
}

test.each([
  ['the same daemon', rolledBack],
  ['after two reloads', async () => reload(await reload(await rolledBack()))],
])('a node that has rolled back leaves that config alone until it was undone: %s', async (_, start) => {
  const node = await start()
  const { host } = node
  await host.clock.advance(10 * RECHECK_MS)
  expect(node.checkStart).not.toHaveBeenCalled()
  await node.store(CONFIG)
  expect(node.restart).not.toHaveBeenCalled()
  await node.store(NEW_PORT)
  expect(node.restart).toHaveBeenCalled()
})

test('after a reload a rejected config is still applied when its obstacle is gone', async () => {
  const first = await following()
  first.checkStart.mockRejectedValue(PORT_BUSY)
  await first.store(NEW_PORT)
  const node = await reload(first)
  await node.host.clock.advance(RESYNC_MS)
  expect(node.restart).toHaveBeenCalled()
})
