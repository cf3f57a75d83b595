// Which conditions a node raises over its life, with a store in memory and a backend that forwards nothing.
import { expect, test } from 'vitest'
import { remedyText } from '../../../../src/base/remedy.ts'
import { HealthWatch, LONGEST_LAG_MS } from '../../../../src/daemon/observe/health.ts'
import { statusOf } from '../../../../src/daemon/observe/status-file.ts'
import { LEASE_TTL_MS } from '../../../../src/model/lease/allocations.ts'
import { condition } from '../../../../src/model/status/conditions.ts'
import { makeHost, running } from '../../../support/host/agent-host.ts'
import { pendingWith } from '../../../support/host/fake-backend.ts'
import { following } from '../../../support/host/following-host.ts'
import { hostLease } from '../../../support/host/peer-lease.ts'
import { RecordingLog } from '../../../support/host/recording-log.ts'
import { settle } from '../../../support/host/virtual-clock.ts'

const SUBNET = '10.244.2.0/24'
const PEER = hostLease(2, SUBNET)
const REFUSED = condition('peer-refused-by-kernel', SUBNET, { cause: 'no buffer space' })

type Raising = { readonly conditions: readonly { readonly code: string }[] }
const codes = ({ conditions }: Raising) => conditions.map(({ code }) => code)

test('a start has a condition for each missing part, and for what it waits for', async () => {
  const { agent } = makeHost(null).boot()
  agent.start().catch(() => {})
  await settle()
  expect(codes(agent.report())).toEqual([
    'node-not-running',
    'store-waiting',
    'lease-missing',
    'table-missing',
    'dataplane-not-started',
  ])
})

test('a node that forwards has none, and one that stops has one', async () => {
  const { agent } = await running()
  expect(codes(agent.report())).toEqual([])
  await agent.stop('keep')
  expect(agent.report().conditions[0]).toEqual(condition('node-not-running', 'node', { stage: 'stopping' }))
})

test('a store outage raises store-unreachable, then lease-unconfirmed, then lease-expired', async () => {
  const { host, agent } = await running()
  host.shared.setOutage('switched off')
  await settle()
  expect(agent.report().conditions).toMatchObject([
    { code: 'store-unreachable', data: { cause: expect.stringContaining('switched off') } },
  ])
  await host.clock.advance(LEASE_TTL_MS - 1000)
  expect(codes(agent.report())).toEqual(['store-unreachable', 'lease-unconfirmed'])
  await host.clock.advance(2000)
  expect(codes(agent.report())).toEqual(['store-unreachable', 'lease-expired', 'lease-unconfirmed'])
})

test('peers that were never programmed make a node unready, later ones degraded', async () => {
  const host = makeHost()
  host.shared.edit(() => [PEER])
  const { agent, backend } = host.boot()
  backend.reported.paths = pendingWith({ [SUBNET]: REFUSED })
  const starting = agent.start()
  await host.clock.advance(1000)
  await starting
  expect(codes(agent.report())).toEqual(['peers-incomplete', 'peers-pending'])
  delete backend.reported.paths
  expect(codes(agent.report())).toEqual([])
  await host.clock.advance(1000)
  backend.reported.paths = pendingWith({ [SUBNET]: REFUSED })
  expect(codes(agent.report())).toEqual(['peers-pending'])
})

test('a table that the backend refuses, and leases in conflict, have one condition each', async () => {
  const { host, agent, backend } = await running({}, { peers: [PEER] })
  backend.peersFailures.push(new Error('no memory'))
  host.shared.edit((leases) => [...leases, hostLease(3, '10.244.2.128/25')])
  await settle()
  expect(agent.report().conditions).toEqual([
    condition('peers-not-programmed', 'peers', { cause: 'no memory' }),
    condition('leases-conflict', 'leases', { count: 1, example: expect.stringMatching(/192\.0\.2\.2.*192\.0\.2\.3/) }),
  ])
  await host.clock.advance(5000)
  expect(codes(agent.report())).toEqual(['leases-conflict'])
  expect(host.log.of('lease-conflict')).toHaveLength(1)
  host.shared.edit(() => [PEER])
  await host.clock.advance(1000)
  expect([codes(agent.report()), host.log.of('lease-conflict-ended').length]).toEqual([[], 1])
})

test('an underlay without its address is reported once, by the backend if it reports it', async () => {
  const node = await following()
  node.carry([])
  await node.clock.advance(500)
  expect(node.agent.report().conditions).toMatchObject([
    condition('underlay-missing', '192.0.2.1', { interface: 'eth0', address: '192.0.2.1' }),
  ])
  node.backend.reported.conditions = [
    condition('underlay-gone', '192.0.2.1', { interface: 'eth0', address: '192.0.2.1' }),
  ]
  expect(codes(node.agent.report())).toEqual(['underlay-gone'])
})

test('conditions that no other code logs are logged by the health watch, when they begin and when they end', async () => {
  const node = await following()
  const log = new RecordingLog()
  let lagMs = 0
  const health = new HealthWatch(
    () => node.agent.report(),
    () => lagMs,
    log,
  )
  health.check()
  lagMs = LONGEST_LAG_MS
  node.carry([])
  await node.clock.advance(500)
  expect(codes(health.report())).toEqual(['event-loop-late', 'underlay-missing'])
  for (let check = 0; check < 3; check++) health.check()
  expect(log.lines.map(({ event }) => event)).toEqual(['event-loop-late', 'underlay-lost'])
  lagMs = 0
  node.carry(['192.0.2.1'])
  await node.clock.advance(500)
  health.check()
  expect(log.lines.slice(2).map(({ event }) => event)).toEqual(['event-loop-in-time', 'underlay-back'])
})

test('the status lists what holds for the node, for its peers and for its counters, by descending severity', async () => {
  const { host, agent, backend } = await running({}, { peers: [PEER] })
  backend.reported.paths = pendingWith({ [SUBNET]: REFUSED })
  backend.reported.conditions = [condition('device-lost', 'flannel.1', {})]
  const counted = { outerSource: 0xc0000242, innerSource: 0x0a090001, packets: 1, lastSeenMs: 0 }
  backend.reported.rejectedSources = [{ ...counted, reason: 'unknown-peer' }]
  const { conditions, moreConditions } = statusOf(agent.report(), host)
  expect(conditions?.map(({ code, severity, subject }) => [code, severity, subject])).toEqual([
    ['device-lost', 'not-ready', 'flannel.1'],
    ['peers-pending', 'degraded', 'peers'],
    ['peer-refused-by-kernel', 'degraded', SUBNET],
    ['source-refused', 'notice', '192.0.2.66'],
  ])
  expect(moreConditions).toBe(0)
})

test('a lease that overlaps the own subnet degrades the node', async () => {
  const { host, agent, status } = await running()
  const { subnet } = status().lease!
  host.shared.edit((leases) => [...leases, hostLease(3, subnet.replace('.0/24', '.128/25'))])
  await host.clock.advance(1000)
  expect(agent.report().conditions[0]).toEqual(condition('own-lease-conflict', subnet, { rival: '192.0.2.3' }))
  expect(agent.state).toBe('degraded')
})

test.each([
  condition('mac-duplicate', SUBNET, { mac: '0a:00:00:00:00:02', holder: '192.0.2.3' }),
  condition('gateway-duplicate', SUBNET, { gateway: '10.244.2.0', holder: '10.244.2.0/25' }),
])('a node becomes ready although a peer is pending by a conflict with a third node: $code', async (reason) => {
  const host = makeHost()
  host.shared.edit(() => [PEER])
  const { agent, backend, status } = host.boot()
  backend.reported.paths = pendingWith({ [SUBNET]: reason })
  await agent.start()
  expect(status()).toMatchObject({ state: 'ready', peers: [{ state: 'pending' }], conditions: [{ code: reason.code }] })
})

test.each([
  [[], ['192.0.2.1'], 'the underlay interface eth0 is down', 'ip link set eth0 up'],
  [['UP'], ['192.0.2.1'], 'the underlay interface eth0 has no carrier', 'cable'],
  [['UP', 'LOWER_UP'], [], 'eth0 no longer has the address 192.0.2.1 that peers send to', 'Add 192.0.2.1 to eth0'],
])(
  'an underlay with the flags %j and the addresses %j has the cause that doctor names',
  async (flags, addresses, message, remedy) => {
    const node = await following()
    node.backend.reported.conditions = [
      condition('underlay-gone', '192.0.2.1', { interface: 'eth0', address: '192.0.2.1' }),
    ]
    node.carry(addresses, 1500, { flags })
    await node.clock.advance(500)
    expect(node.status().conditions).toMatchObject([{ message }])
    const advice = remedyText(node.status().conditions![0]!.remedy)
    expect(advice).toContain(remedy)
    expect(advice).toContain('a different --iface')
  },
)
