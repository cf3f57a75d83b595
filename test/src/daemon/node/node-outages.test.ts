// A node whose machine was suspended, whose store was unreachable, or whose backend refused its peers: its state, and that it
// never forwards by a lease of another node.
import { describe, expect, test } from 'vitest'
import { createLog } from '../../../../src/base/log.ts'
import { EtcdStore } from '../../../../src/daemon/store/etcd/etcd-store.ts'
import { LEASE_TTL_MS } from '../../../../src/model/lease/allocations.ts'
import { formatLeaseValue } from '../../../../src/model/lease/flannel-json.ts'
import { sameSubnet } from '../../../../src/model/lease/lease.ts'
import type { LeaseStore } from '../../../../src/model/lease/lease-store.ts'
import { etcdOptionsFor } from '../../../support/etcd/etcd-harness.ts'
import { StubEtcd } from '../../../support/etcd/stub-etcd.ts'
import { CONFIG, healthOf, makeHost, reassignSubnet, running, started } from '../../../support/host/agent-host.ts'
import { hostLease, peerLease } from '../../../support/host/peer-lease.ts'
import { settle } from '../../../support/host/virtual-clock.ts'
import { seededRandom } from '../../../support/wire/seeded-random.ts'

const TICK_MS = 30_000
const HOUR_MS = 3_600_000
const B = hostLease(2)
const REBOOTED = { ...peerLease('10.244.2.0/24', '192.0.2.2', '0a:00:00:00:00:99'), revision: 50 }

describe('a renewal that is not answered', () => {
  /** A node whose store still reports leases, and answers no write while `hanging.now` is set. */
  async function unanswered() {
    const host = makeHost()
    const store = host.shared.open()
    const hanging = { now: true }
    const renew: LeaseStore['renew'] = (lease) => (hanging.now ? new Promise(() => {}) : store.renew(lease))
    const node = await started(host, { store: { ...store, renew } })
    return { ...host, ...node, hanging, lease: () => node.agent.report().lease! }
  }

  test('makes the lease suspect and the node degraded within seconds, an hour before the end, until one works', async () => {
    const { clock, agent, lease, hanging } = await unanswered()
    await clock.advance(LEASE_TTL_MS - HOUR_MS)
    expect([lease().state, agent.state]).toEqual(['held', 'ready'])
    await clock.advance(20_000)
    expect([lease().state, lease().isExpired, agent.state]).toEqual(['suspect', false, 'degraded'])
    await clock.advance(600_000) // what the watch tells of the key meanwhile is no renewal
    expect([lease().state, healthOf(agent)]).toMatchObject([
      'suspect',
      { ready: true, notes: ['the lease is not confirmed by the store'] },
    ])
    hanging.now = false
    await clock.advance(60_000)
    expect([lease().state, agent.state]).toEqual(['held', 'ready'])
  })

  test('makes the lease suspect exactly at its expiry', async () => {
    const { clock, lease } = await unanswered()
    clock.suspend(LEASE_TTL_MS - 1)
    expect(lease().state).toBe('held')
    clock.suspend(1)
    expect(lease().state).toBe('suspect')
  })
})

describe('a machine that was suspended for longer than the lifetime of its lease', () => {
  test('has the same subnet and the same subnet.env within a tick, when no node has taken it', async () => {
    const { host, agent } = await running()
    const before = [agent.report().node, host.env()]
    await host.clock.advance(TICK_MS)
    host.clock.suspend(2 * LEASE_TTL_MS)
    await host.clock.advance(TICK_MS)
    expect([agent.report().node, host.env()]).toEqual(before)
    expect(agent.state).toBe('ready')
    expect(host.shared.leases()).toEqual([agent.report().lease!.lease])
  })

  test('stops forwarding and removes subnet.env within a tick, when another node has taken it', async () => {
    const { host, agent, backend } = await running()
    await host.clock.advance(TICK_MS)
    host.clock.suspend(2 * LEASE_TTL_MS)
    reassignSubnet(host, agent)
    const theirs = host.shared.leases()
    await host.clock.advance(TICK_MS)
    expect([agent.state, backend.stops, host.env()]).toEqual(['lost', ['keep'], null])
    expect(host.shared.leases()).toEqual(theirs)
  })
})

test('a store that was unreachable for two days and gave our subnet away ends forwarding; nothing is written to it', async () => {
  const { host, ...node } = await running()
  host.shared.setOutage('switched off')
  await host.clock.advance(2 * LEASE_TTL_MS)
  expect([node.agent.state, node.backend.stops]).toEqual(['degraded', []])
  reassignSubnet(host, node.agent)
  host.shared.setOutage(null)
  const theirs = host.shared.leases()
  await host.clock.advance(5000)
  expect([node.agent.state, node.backend.stops, host.env()]).toEqual(['lost', ['keep'], null])
  expect(host.shared.leases()).toEqual(theirs)
  expect(healthOf(node.agent)).toMatchObject({ live: false, ready: false })
})

test('a change of peers that the backend refuses leaves the node degraded until it accepts them', async () => {
  const { host, agent, backend } = await running({}, { peers: [B] })
  for (let attempt = 0; attempt < 3; attempt++) backend.peersFailures.push(new Error('no buffer space'))
  host.shared.edit((leases) => leases.map((lease) => (sameSubnet(lease, B) ? REBOOTED : lease)))
  await settle()
  for (let attempt = 0; attempt < 3; attempt++) {
    expect([agent.state, healthOf(agent).ready]).toEqual(['degraded', true])
    expect(healthOf(agent).notes).toEqual(['cannot program peers, trying again: no buffer space'])
    await host.clock.advance(5000)
  }
  expect([agent.state, healthOf(agent).notes]).toEqual(['ready', []])
  expect(backend.tables.at(-1)?.peers).toEqual([REBOOTED])
})

test('a watch that breaks a thousand times, its revision compacted each time, costs a line of the log in ten seconds', async () => {
  const host = makeHost()
  const etcd = new StubEtcd(host.clock)
  etcd.put('/net/config', CONFIG)
  etcd.put('/net/subnets/10.244.2.0-24', formatLeaseValue(B.attributes), '7')
  const lines: string[] = []
  const sink = { write: (line: string) => lines.push(line) }
  const log = createLog({ format: 'json', level: 'info', clock: host.clock, reader: 'other', sink })
  const store = new EtcdStore(etcdOptionsFor(['http://192.0.2.10:2379'], '/net'), etcd, {
    clock: host.clock,
    log,
    random: seededRandom(7),
  })
  const { agent, backend } = await started(host, { store, log })
  const begun = { lines: lines.length, ms: host.clock.bootMs(), tables: backend.tables.length }
  const after = etcd.count('watch') + 1000
  while (etcd.count('watch') < after) {
    etcd.breakStreams()
    etcd.put('/elsewhere', 'x')
    etcd.put('/elsewhere', 'y')
    etcd.compact()
    await host.clock.advance(5000)
  }
  const tenSeconds = (host.clock.bootMs() - begun.ms) / 10_000
  expect(lines.length - begun.lines).toBeLessThanOrEqual(tenSeconds)
  await host.clock.advance(60_000)
  expect([agent.state, backend.tables.length]).toEqual(['ready', begun.tables])
  await agent.stop('keep')
  log.close()
})
