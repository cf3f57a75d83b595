// What a node tells the cluster about its forwarding, and when it says nothing.
import { rmSync } from 'node:fs'
import { expect, test, vi } from 'vitest'
import { ChangeSignal } from '../../../../src/base/change-signal.ts'
import { FlanneletteError } from '../../../../src/base/errors.ts'
import type { AgentOptions } from '../../../../src/daemon/node/agent-options.ts'
import { Rollout } from '../../../../src/daemon/rollout/rollout.ts'
import type { LinkInfo } from '../../../../src/host/ip.ts'
import { StateDirectory } from '../../../../src/model/state/state-directory.ts'
import { condition } from '../../../../src/model/status/conditions.ts'
import {
  CONFIG,
  FakeHostWork,
  type Host,
  makeHost,
  remote,
  running,
  stopped,
} from '../../../support/host/agent-host.ts'

const NO_TUN = new FlanneletteError('tun-unavailable', 'no /dev/net/tun')

/** A node whose store records what it is told. */
function boot(host: Host, changes: Partial<AgentOptions> = {}) {
  const told: string[] = []
  const publishUnavailable = async (why: string) => void told.push(why)
  const store = { ...remote(host), publishUnavailable, publishReady: () => publishUnavailable('up') }
  return { told, ...host.boot({ store, ...changes }) }
}

test('a lasting fault of the device is reported once, and so is its end; a short one and a stop are not', async () => {
  const host = makeHost()
  const { agent, backend, told } = boot(host)
  await agent.start()
  for (const faultMs of [6000, 6000, 60_000]) {
    expect(told).toEqual(['up'])
    backend.reported.conditions = [condition('device-lost', 'flannel.1', {})]
    await host.clock.advance(faultMs)
    backend.reported.conditions = []
    await host.clock.advance(4000)
  }
  await agent.stop('keep')
  await host.clock.advance(60_000)
  expect(told).toEqual(['up', expect.stringContaining('flannel.1'), 'up'])
})

test('a node that forwards reads its report only after a signal, and then until the fault has ended', async () => {
  const host = makeHost()
  const changes = new ChangeSignal()
  const { agent, backend, told } = boot(host, { changes })
  await agent.start()
  await host.clock.advance(5000)
  const report = vi.spyOn(agent, 'report')
  await host.clock.advance(60_000)
  expect(report).not.toHaveBeenCalled()
  backend.reported.conditions = [condition('device-lost', 'flannel.1', {})]
  changes.notify()
  await host.clock.advance(12_000)
  backend.reported.conditions = []
  await host.clock.advance(2000)
  expect(told).toEqual(['up', expect.stringContaining('flannel.1'), 'up'])
})

test('a start that waits says what for', async () => {
  const host = makeHost(null)
  const { agent, told } = boot(host)
  const starting = agent.start()
  await host.clock.advance(15_000)
  host.shared.config = CONFIG
  await host.clock.advance(1000)
  await starting
  expect(told).toEqual([expect.stringContaining('no network config'), 'up'])
})

test('a restart that forwards while the store is slow reports no fault', async () => {
  const { host } = await stopped()
  const told: string[] = []
  const publishUnavailable = async (why: string) => void told.push(why)
  const { agent } = host.boot({ store: { ...remote(host), publishUnavailable, acquire: () => new Promise(() => {}) } })
  const starting = agent.start()
  await host.clock.advance(20_000)
  await starting
  expect(told).toEqual([])
})

async function toldByFailedStart(host: Host, error: Error, changes: Partial<AgentOptions> = {}) {
  const { agent, told } = boot(host, { openBackend: () => Promise.reject(error), ...changes })
  await expect(agent.start()).rejects.toBe(error)
  return told
}

test('a start that fails says why', async () => {
  for (const host of [makeHost(), (await stopped()).host]) {
    expect(await toldByFailedStart(host, NO_TUN)).toEqual(['the start has failed: no /dev/net/tun'])
  }
})

test('a successor that fails says nothing', async () => {
  const { host, agent } = await running()
  expect(await toldByFailedStart(host, NO_TUN, { inherited: await agent.pause() })).toEqual([])
})

test('a start that fails beside another daemon, or beside the subnet.env of flanneld, says nothing', async () => {
  const { host } = await stopped()
  expect(await toldByFailedStart(host, new FlanneletteError('port-busy', 'the port is busy'))).toEqual([])
  rmSync(`${host.directory}/state`, { recursive: true })
  expect(await toldByFailedStart(host, NO_TUN)).toEqual([])
})

test.each([
  [['UP', 'LOWER_UP'], []],
  [['UP', 'NO-CARRIER'], ['the start has failed: the port is busy']],
])('a busy port is reported unless a process holds the overlay device (%s)', async (flags, expected) => {
  const { host } = await stopped()
  const link = { ifname: 'flannel.1', flags } as unknown as LinkInfo
  const underlayWatch = { watch: () => ({ stop: () => {} }), readLink: async () => link }
  const busy = new FlanneletteError('port-busy', 'the port is busy')
  expect(await toldByFailedStart(host, busy, { underlayWatch })).toEqual(expected)
})

test('a change that fails says nothing, because the rollback follows', async () => {
  const { host } = await stopped()
  host.shared.config = CONFIG.replace('vxlan', 'udp')
  const rollout = new Rollout({ ...host, state: new StateDirectory(`${host.directory}/state`, host.log) })
  expect(await toldByFailedStart(host, NO_TUN, { rollout })).toEqual([])
})

test('a node whose pods have another subnet is unavailable from its start until their bridge is gone', async () => {
  const host = makeHost()
  const hostWork = new FakeHostWork()
  hostWork.missing = [condition('pod-bridge-stale', 'cni0', { cause: 'cni0 is stale', remedy: 'drain the node' })]
  const { agent, told } = boot(host, { hostWork })
  await agent.start()
  expect(told).toEqual(['cni0 is stale; drain the node'])
  hostWork.missing = []
  await host.clock.advance(2000)
  expect(told.at(-1)).toBe('up')
})
