// A restarted daemon forwards from its state directory before it asks the store, and then follows the store's answer.
import { rmSync } from 'node:fs'
import { describe, expect, test } from 'vitest'
import { parseIpv4 } from '../../../../dataplane/index.ts'
import type { AgentOptions } from '../../../../src/daemon/node/agent-options.ts'
import { LEASE_TTL_MS } from '../../../../src/model/lease/allocations.ts'
import { leaseKey } from '../../../../src/model/lease/lease.ts'
import { CONFIG, ETH0, type Host, reassignSubnet, remote, running } from '../../../support/host/agent-host.ts'
import { FakeBackend } from '../../../support/host/fake-backend.ts'
import { hostLease } from '../../../support/host/peer-lease.ts'
import { settle } from '../../../support/host/virtual-clock.ts'

/** A host whose daemon has run with one peer. */
async function afterRun(config = CONFIG) {
  const { host, agent } = await running({}, { config, peers: [hostLease(2)] })
  await agent.stop('keep')
  return { host, before: agent }
}

/** Starts a daemon whose store is silent until `answer`. `backends` are those that it has opened. */
async function restart(host: Host, changes: Partial<AgentOptions> = {}, dataplane?: 'kernel') {
  const store = changes.store ?? remote(host)
  let release = () => {}
  const released = new Promise<void>((resolve) => {
    release = resolve
  })
  const backends: FakeBackend[] = []
  const { agent } = host.boot({
    ...changes,
    store: { ...store, readNetworkConfig: () => released.then(store.readNetworkConfig) },
    openBackend: async () => backends[backends.push(new FakeBackend(dataplane)) - 1]!,
  })
  const starting = agent.start().catch((error: unknown) => error)
  await settle()
  const answer = () => {
    release()
    return starting
  }
  const forwarding = () => backends.filter(({ local, stops }) => local !== null && stops.length === 0)
  return { agent, backends, starting, answer, forwarding }
}

test('the persisted peers are in force before the store answers, and the same backend continues', async () => {
  const { host, before } = await afterRun()
  const stored = host.shared.leases()
  const { agent, backends, answer } = await restart(host)
  expect([backends[0]?.local, backends[0]?.subnets]).toEqual([before.report().node, ['10.244.2.0/24']])
  expect([agent.state, agent.report().peers.peers.length, host.shared.leases()]).toEqual(['starting', 1, stored])
  host.shared.edit((leases) => [...leases, hostLease(3)])
  await answer()
  expect(agent.state).toBe('ready')
  expect(backends).toMatchObject([{ stops: [], subnets: ['10.244.2.0/24', '10.244.3.0/24'] }])
})

test('with a store that never answers the node becomes degraded without a gap', async () => {
  const { host } = await afterRun()
  host.shared.setOutage('switched off')
  const { agent, backends, starting } = await restart(host)
  await host.clock.advance(20_000)
  await starting
  expect([agent.state, backends.length, backends[0]?.stops]).toEqual(['degraded', 1, []])
})

test('a stop during the wait stops the backend', async () => {
  const { host } = await afterRun()
  const { agent, backends } = await restart(host)
  await agent.stop('keep')
  expect(backends).toMatchObject([{ stops: ['keep'] }])
})

describe('the first backend is stopped', () => {
  test('and replaced when the config has changed', async () => {
    const { host } = await afterRun()
    host.shared.config = CONFIG.replace('"vxlan"', '"vxlan","Port":4789')
    const { backends, answer } = await restart(host)
    await answer()
    expect(backends).toMatchObject([
      { local: { port: 8472 }, stops: ['keep'] },
      { local: { port: 4789 }, stops: [] },
    ])
  })

  test('and replaced when the subnet was given to another host', async () => {
    const { host, before } = await afterRun()
    reassignSubnet(host, before)
    const { agent, backends, answer, forwarding } = await restart(host)
    await answer()
    expect(forwarding()).toEqual([backends[1]])
    expect(leaseKey(agent.report().lease!.lease)).not.toEqual(leaseKey(before.report().lease!.lease))
  })

  test('as soon as the store assigns another subnet, before the lease is written', async () => {
    const { host } = await afterRun()
    const assignment = { nodeName: 'one', subnets: leaseKey(hostLease(77)), addresses: { local: [], published: [] } }
    const store = {
      ...remote(host),
      readAssignment: async () => assignment,
      acquire: () => new Promise<never>(() => {}),
    }
    const { backends, answer, forwarding } = await restart(host, { store })
    void answer()
    await settle()
    expect([backends[0]?.stops, forwarding(), host.env()]).toEqual([['keep'], [], null])
  })

  test('when the store has no config', async () => {
    const { host } = await afterRun()
    host.shared.config = null
    const { backends, answer } = await restart(host)
    void answer()
    await settle()
    expect(backends).toMatchObject([{ stops: ['keep'] }])
  })

  test('and its device stays when the start fails', async () => {
    const { host } = await afterRun()
    host.shared.config = '{'
    const { backends, answer } = await restart(host, { store: host.shared.open() })
    expect(await answer()).toMatchObject({ code: 'config-invalid' })
    expect(backends).toMatchObject([{ stops: ['keep'] }])
  })
})

describe('nothing is forwarded before the store answers', () => {
  test.each<[string, (host: Host) => void]>([
    ['with a lease whose lifetime is over', (host) => host.clock.suspend(LEASE_TTL_MS)],
    ['after a reboot, which has removed subnet.env', (host) => rmSync(host.subnetFile)],
  ])('%s', async (_, change) => {
    const { host } = await afterRun()
    change(host)
    expect((await restart(host)).forwarding()).toEqual([])
  })

  test('on a clone with another address', async () => {
    const { host } = await afterRun()
    const selectUnderlay = async () => ({ ...ETH0, addresses: [parseIpv4('192.0.2.50')!] as const })
    expect((await restart(host, { selectUnderlay })).forwarding()).toEqual([])
  })

  test('by a backend whose entries in the kernel outlive the daemon', async () => {
    expect((await restart((await afterRun()).host, {}, 'kernel')).forwarding()).toEqual([])
    expect((await restart((await afterRun(CONFIG.replace('vxlan', 'host-gw'))).host)).forwarding()).toEqual([])
  })

  test('after the lease was lost, however long the store is silent', async () => {
    const { host, agent } = await running()
    reassignSubnet(host, agent)
    await host.clock.advance(1000)
    await agent.lost
    const { backends } = await restart(host)
    await host.clock.advance(60_000)
    expect([backends, host.env()]).toEqual([[], null])
  })
})
