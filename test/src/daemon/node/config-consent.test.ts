// The configs that a node refuses: it keeps its own at a start and while it runs, or does not start.
import { rmSync } from 'node:fs'
import { expect, test } from 'vitest'
import { remedyText } from '../../../../src/base/remedy.ts'
import type { AgentOptions } from '../../../../src/daemon/node/agent-options.ts'
import { Rollout } from '../../../../src/daemon/rollout/rollout.ts'
import { StateDirectory } from '../../../../src/model/state/state-directory.ts'
import { CONFIG, type Host, makeHost, RESYNC_MS } from '../../../support/host/agent-host.ts'
import { keyOf } from '../../../support/host/wireguard-leases.ts'

const configOf = (Type: string, keys: object = {}) =>
  JSON.stringify({ Network: '10.244.0.0/16', ...keys, Backend: { Type } })
const WIREGUARD = configOf('wireguard')
const EXTENSION = configOf('extension')

/** Starts a daemon that applies changes. `checked` has the configs that it has begun to apply. */
async function start(host: Host, changes: Partial<AgentOptions> = {}) {
  const checked: string[] = []
  const state = new StateDirectory(`${host.directory}/state`, host.log)
  const checkStart = async (config: string) => checked.push(config)
  const rollout = new Rollout({ state, clock: host.clock, log: host.log, checkStart })
  const { agent, backend, status } = host.boot({ rollout, ...changes })
  backend.leaseData = keyOf(1)
  await agent.start()
  rollout.dispatch({ type: 'forwarding' })
  const refusal = () => remedyText(status().conditions?.find(({ code }) => code === 'config-refused')?.remedy ?? '')
  return { agent, rollout, checked, refusal, backendType: agent.report().node?.backend }
}

async function hostThatRan(config: string, changes: Partial<AgentOptions> = {}): Promise<Host> {
  const host = makeHost(config)
  await (await start(host, changes)).agent.stop('keep')
  return host
}

const REFUSED = [
  ['commands', CONFIG, EXTENSION, 'FLANNELETTE_ALLOW_EXTENSION=true'],
  ['a loss of encryption', WIREGUARD, CONFIG, 'EndEncryption=1'],
  [
    'a consent from before its encryption',
    configOf('wireguard', { EndEncryption: 1 }),
    configOf('vxlan', { EndEncryption: 1 }),
    'EndEncryption=2',
  ],
]

test.each(REFUSED)('a running node refuses %s, and says what to do', async (_, own, stored, advice) => {
  const host = makeHost(own)
  const { agent, checked, refusal } = await start(host)
  host.shared.config = stored
  await host.clock.advance(RESYNC_MS)
  expect(checked).toEqual([])
  expect(agent.state).toBe('degraded')
  expect(refusal()).toContain(advice)
  host.shared.config = own
  await host.clock.advance(RESYNC_MS)
  expect(agent.state).toBe('ready')
})

test.each(REFUSED)('after each reboot a node refuses %s', async (_, own, stored, advice) => {
  const host = await hostThatRan(own)
  host.shared.config = stored
  for (let boot = 0; boot < 2; boot++) {
    rmSync(host.subnetFile)
    const { agent, backendType, refusal, rollout } = await start(host)
    expect(backendType).toBe(JSON.parse(own).Backend.Type)
    expect(rollout.hasOldConfig).toBe(true)
    await host.clock.advance(1)
    expect(refusal()).toContain(advice)
    await agent.stop('keep')
  }
})

test.each([
  ['extension', CONFIG, EXTENSION],
  ['vxlan', WIREGUARD, configOf('vxlan', { EndEncryption: 1 })],
])('with consent a node changes to %s', async (type, own, stored) => {
  const host = makeHost(own)
  const { agent, checked } = await start(host, { allowsExtension: true })
  host.shared.config = stored
  await host.clock.advance(RESYNC_MS)
  expect(checked).toEqual([stored])
  await agent.stop('keep')
  expect((await start(host, { allowsExtension: true })).backendType).toBe(type)
})

test('without the flag a node whose only config has commands does not start, and keeps its files', async () => {
  await expect(start(makeHost(EXTENSION))).rejects.toThrow('only with --allow-extension')
  const host = await hostThatRan(EXTENSION, { allowsExtension: true })
  await expect(start(host)).rejects.toThrow('only with --allow-extension')
  expect(host.env()).toContain('FLANNEL_SUBNET')
})

test('a node that has only the encrypted lease of flanneld leaves it alone, until the config gives up encryption', async () => {
  const host = await hostThatRan(WIREGUARD)
  rmSync(`${host.directory}/state`, { recursive: true })
  const leases = host.shared.leases()
  host.shared.config = CONFIG
  await expect(start(host)).rejects.toThrow('this node has encrypted its traffic')
  expect(host.shared.leases()).toEqual(leases)
  host.shared.config = configOf('vxlan', { EndEncryption: 1 })
  expect((await start(host)).backendType).toBe('vxlan')
})
