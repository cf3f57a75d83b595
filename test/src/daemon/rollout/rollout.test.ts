// Starts with a changed network config: when the change counts as failed, and how the next start goes back.

import { existsSync, statSync, writeFileSync } from 'node:fs'
import { expect, onTestFinished, test } from 'vitest'
import { FlanneletteError } from '../../../../src/base/errors.ts'
import { emptyReport } from '../../../../src/daemon/backend/report.ts'
import type { AgentOptions } from '../../../../src/daemon/node/agent-options.ts'
import { Rollout } from '../../../../src/daemon/rollout/rollout.ts'
import { CHANGE_LIMIT_MS } from '../../../../src/daemon/rollout/rollout-state.ts'
import { watchStart } from '../../../../src/daemon/rollout/watch-start.ts'
import { explainChange } from '../../../../src/daemon/state/change-record.ts'
import { SupervisorClaims } from '../../../../src/daemon/state/supervisor-claims.ts'
import { StateDirectory } from '../../../../src/model/state/state-directory.ts'
import { condition, messageOf } from '../../../../src/model/status/conditions.ts'
import { CONFIG, type Host, RESYNC_MS, remote, stopped } from '../../../support/host/agent-host.ts'
import { keyOf } from '../../../support/host/wireguard-leases.ts'

const withBackend = (Backend: object) => JSON.stringify({ Network: '10.244.0.0/16', Backend })
const NEW_PORT = withBackend({ Type: 'vxlan', Port: 4789 })
const PORT_BUSY = new FlanneletteError('port-busy', 'UDP 4789 is in use')

const stateOf = (host: Host) => new StateDirectory(`${host.directory}/state`, host.log)
const recordOf = (host: Host) => `${host.directory}/state/change.json`

/** A new process on the host. */
function boot(host: Host, changes: Partial<AgentOptions> = {}) {
  const rollout = new Rollout({ state: stateOf(host), clock: host.clock, log: host.log })
  rollout.resume()
  const node = host.boot({ rollout, ...changes })
  const report = () => node.agent.report()
  return {
    ...node,
    rollout,
    start: () => watchStart(node.agent.start(), { rollout, clock: host.clock, report, mustForward: true }),
    port: () => report().node?.port,
    failure: () => report().conditions.flatMap((found) => (found.code === 'change-failed' ? messageOf(found) : [])),
  }
}

async function booted(host: Host, changes: Partial<AgentOptions> = {}) {
  const node = boot(host, changes)
  await node.start()
  return node
}

/** A host on which a new pod has failed with a new port. */
async function afterFailedChange() {
  const { host } = await stopped()
  host.shared.config = NEW_PORT
  const failing = boot(host, { openBackend: () => Promise.reject(PORT_BUSY) })
  failing.rollout.dispatch({ type: 'replacing', config: NEW_PORT, persisted: stateOf(host).readLease() })
  await failing.start().catch((error: unknown) => failing.rollout.fail(error))
  return host
}

test('a change that works leaves no record', async () => {
  const { host } = await stopped()
  host.shared.config = NEW_PORT
  const node = await booted(host)
  expect(node.port()).toBe(4789)
  expect(node.agent.state).toBe('ready')
  expect(existsSync(recordOf(host))).toBe(false)
})

test('after a change has failed the node forwards with the config that last worked, and says why', async () => {
  const host = await afterFailedChange()
  expect(statSync(recordOf(host)).mode & 0o777).toBe(0o600)
  const node = await booted(host)
  expect(node.port()).toBe(8472)
  expect(node.agent.state).toBe('degraded')
  expect(node.rollout.hasOldConfig).toBe(true)
  expect(node.failure()).toEqual([expect.stringContaining('UDP 4789 is in use')])
  await host.clock.advance(RESYNC_MS)
  expect(host.log.messages('change-failed')).toEqual([expect.stringContaining('UDP 4789 is in use')])
  expect(host.log.messages('config-changed')).toEqual([expect.stringContaining('cannot start with it: UDP 4789')])
})

test.each([
  ['backend', withBackend({ Type: 'host-gw' })],
  ['network', '{"Network":"10.99.0.0/16","Backend":{"Type":"vxlan"}}'],
])('a daemon that dies after it has written the lease of another %s gets the old lease back', async (_, config) => {
  const { host } = await stopped()
  const [before] = host.shared.leases()
  const subnetFile = host.env()
  host.shared.config = config
  const dying = boot(host)
  await dying.agent.start()
  await dying.agent.stop('keep')
  expect(stateOf(host).readLease()?.config).toBe(config)
  explainChange(stateOf(host).path, 'the new daemon was killed by SIGKILL')

  const node = await booted(host)
  expect(node.failure()).toEqual([expect.stringContaining('SIGKILL')])
  expect(host.shared.leases()).toMatchObject([{ tunnels: before!.tunnels, attributes: before!.attributes }])
  expect(host.env()).toBe(subnetFile)
  expect(stateOf(host).readLease()?.config).toBe(CONFIG)
})

test.each([
  ['no encryption', CONFIG],
  ['the earlier PSK', withBackend({ Type: 'wireguard', PSK: keyOf(1) })],
])('a daemon that dies after it has used a new PSK does not go back to %s', async (_, earlier) => {
  const { host } = await stopped()
  const state = stateOf(host)
  const config = withBackend({ Type: 'wireguard', PSK: keyOf(2) })
  boot(host).rollout.choose(config, { ...state.readLease()!, config: earlier })
  state.writeLease({ ...state.readLease()!, config })

  const { rollout } = boot(host)
  expect(state.readLease()?.config).toBe(config)
  expect(rollout.choose(config, state.readLease())).toBe(config)
  expect(host.log.of('rollback-refused')).toHaveLength(1)
})

test('the restart after the rollback tries the change again', async () => {
  const host = await afterFailedChange()
  await (await booted(host)).agent.stop('keep')
  const node = await booted(host)
  expect(node.port()).toBe(4789)
  expect(node.failure()).toEqual([])
})

test('a config that was corrected in the meantime is tried at once', async () => {
  const host = await afterFailedChange()
  host.shared.config = withBackend({ Type: 'vxlan', Port: 4790 })
  const node = await booted(host)
  expect(node.port()).toBe(4790)
  expect(node.failure()).toEqual([])
})

test('the rollback needs no store', async () => {
  const host = await afterFailedChange()
  host.shared.setOutage('switched off')
  const node = await booted(host, { store: remote(host) })
  expect(node.port()).toBe(8472)
  expect(node.failure()).toHaveLength(1)
})

test('the failure ends when the store has the old config again and the failed pod is gone', async () => {
  const host = await afterFailedChange()
  const claims = new SupervisorClaims(stateOf(host).path, 'new-pod')
  onTestFinished(() => claims.release())
  await claims.claimOnTrial()
  const node = await booted(host)
  host.shared.config = CONFIG
  await host.clock.advance(RESYNC_MS)
  expect(node.failure()).toHaveLength(1)
  claims.withdraw()
  await host.clock.advance(RESYNC_MS)
  expect(node.agent.state).toBe('ready')
  expect(host.log.of('change-undone')).toHaveLength(1)
})

test('a change whose start hangs fails at the time limit', async () => {
  const { host } = await stopped()
  host.shared.config = NEW_PORT
  const node = boot(host, { claimIdentity: () => new Promise(() => {}), unopenedBackend: emptyReport('kernel') })
  const outcome = node.start().catch((error: unknown) => error)
  await host.clock.advance(CHANGE_LIMIT_MS + 1000)
  expect(await outcome).toMatchObject({ code: 'change-failed', message: 'the node did not forward within 30 s' })
})

test('a change with which the node starts and does not forward fails at the time limit, and names the fault', async () => {
  const { host } = await stopped()
  host.shared.config = NEW_PORT
  const node = boot(host)
  node.backend.reported.conditions = [condition('device-lost', 'flannel.1', {})]
  const outcome = node.start().catch((error: unknown) => error)
  await expect.poll(() => node.agent.report().stage).toBe('running')
  await host.clock.advance(CHANGE_LIMIT_MS + 1000)
  expect(await outcome).toMatchObject({ code: 'change-failed', message: expect.stringContaining('flannel.1') })
})

test('a start with the same config in another layout is no change, and may wait without a limit', async () => {
  const { host } = await stopped()
  host.shared.config = null
  const node = boot(host)
  const starting = node.start()
  await host.clock.advance(2 * CHANGE_LIMIT_MS)
  node.backend.reported.conditions = [condition('device-lost', 'flannel.1', {})]
  host.shared.config = JSON.stringify(JSON.parse(CONFIG), null, 2)
  await host.clock.advance(1000)
  await starting
  expect(node.port()).toBe(8472)
})

test('a node that has lost its lease does not go back to it', async () => {
  const host = await afterFailedChange()
  const state = stateOf(host)
  state.writeLease({ ...state.readLease()!, isLost: true })
  const node = await booted(host)
  expect(node.port()).toBe(4789)
})

test.each(['{', '{"Version":2}', '{"Version":1}'])(
  'the record %s is named, and does not stop a start',
  async (text) => {
    const { host } = await stopped()
    writeFileSync(recordOf(host), text)
    const node = await booted(host)
    expect(node.agent.state).toBe('ready')
    expect(host.log.of('change-record-unusable')).toHaveLength(1)
  },
)

test('a successor reports the failed change of its predecessor', async () => {
  const host = await afterFailedChange()
  const inherited = await (await booted(host)).agent.pause()
  const successor = boot(host, { inherited })
  successor.rollout.inherit(inherited)
  await successor.start()
  expect(inherited.isHealthy).toBe(true)
  expect(successor.failure()).toEqual([expect.stringContaining('UDP 4789 is in use')])
})
