// status.json: complete, stable in shape, rewritten only when something changed.
import { existsSync, readFileSync, statSync } from 'node:fs'
import { expect, onTestFinished, test, vi } from 'vitest'
import { ChangeSignal } from '../../../../src/base/change-signal.ts'
import { StatusFile, statusOf } from '../../../../src/daemon/observe/status-file.ts'
import { condition } from '../../../../src/model/status/conditions.ts'
import type { DaemonStatus, PeerStatus } from '../../../../src/model/status/daemon-status.ts'
import { makeHost } from '../../../support/host/agent-host.ts'
import { pendingWith } from '../../../support/host/fake-backend.ts'
import { alteredLease, peerLease } from '../../../support/host/peer-lease.ts'

const peer = (host: number) => peerLease(`10.244.${host}.0/24`, `192.0.2.${host}`, `0a:00:00:00:00:0${host}`)

function make() {
  const host = makeHost()
  const { agent, backend } = host.boot()
  const { directory, clock, shared } = host
  const file = new StatusFile(directory, clock, () => statusOf(agent.report(), { clock }))
  const read = () => JSON.parse(readFileSync(`${directory}/status.json`, 'utf8')) as DaemonStatus
  return { directory, clock, shared, backend, agent, file, read }
}

test('before the start is complete the state is starting, and all else is empty', async () => {
  const { file, read } = make()
  file.write()
  expect(read()).toMatchObject({
    version: 1,
    pid: process.pid,
    state: 'starting',
    node: null,
    lease: null,
    peers: [],
    offenders: [],
    counters: {},
  })
})

test('the status of a running node has node, lease, peers with their generation, peers left out, and counters', async () => {
  const { shared, agent, file, read } = make()
  shared.edit(() => [peer(2), alteredLease(peer(3), { backendType: 'host-gw' })])
  await agent.start()
  file.write()
  const status = read()
  expect(status).toMatchObject({
    state: 'ready',
    dataplane: 'userspace',
    store: { name: 'memory', reachable: true, why: '' },
    node: {
      backend: 'vxlan',
      device: 'flannel.1',
      vni: 1,
      port: 8472,
      underlayInterface: 'eth0',
      underlayAddress: '192.0.2.1',
      network: '10.244.0.0/16',
      mtu: 1450,
    },
    lease: {
      publicIp: '192.0.2.1',
      backendType: 'vxlan',
      expiresAt: '2026-01-02T00:00:00.000Z',
      state: 'held',
      renewedAt: null,
    },
    generation: 1,
    peers: [{ subnet: '10.244.2.0/24', publicIp: '192.0.2.2', vtepMac: '0a:00:00:00:00:02', expiresAt: null }],
    pendingPeers: 0,
    leftOut: [
      {
        subnet: '10.244.3.0/24',
        publicIp: '192.0.2.3',
        backendType: 'host-gw',
        reason: 'incompatible-backend',
        detail: 'incompatible: host-gw',
      },
    ],
    conflicts: [],
    counters: { 'outbound.packets.read': 7 },
  })
  expect(status.lease?.vtepMac).toBe(status.node?.mac)
})

test('a pending subnet has no path and the reason, and its peer is counted', async () => {
  const { agent, backend, shared, file, read } = make()
  shared.edit(() => [peer(2), peer(3)])
  await agent.start()
  const cause = 'No buffer space available'
  backend.reported.paths = pendingWith({
    '10.244.3.0/24': condition('peer-refused-by-kernel', '10.244.3.0/24', { cause }),
  })
  file.write()
  const { peers, pendingPeers, state } = read()
  expect(peers.map(({ ways }) => ways)).toEqual([
    null,
    [
      {
        subnet: '10.244.3.0/24',
        way: 'none',
        why: 'the kernel refused the route or forwarding entry for the peer: No buffer space available',
        code: 'peer-refused-by-kernel',
        remedy: expect.stringContaining('tries again by itself'),
        steps: [{ text: expect.any(String), command: 'dmesg | tail' }],
      },
    ],
  ])
  expect([pendingPeers, state]).toEqual([1, 'degraded'])
})

test('sources that the source check rejected are listed', async () => {
  const { agent, backend, file, read } = make()
  await agent.start()
  const reason = 'unknown-peer'
  const packets = 5
  backend.reported.rejectedSources = [
    { outerSource: 0xc0000263, innerSource: 0x0af40909, reason, packets, lastSeenMs: 1000 },
    { outerSource: 0xc0000263, innerSource: 0xfd00n << 112n, reason, packets, lastSeenMs: 0 },
  ]
  file.write()
  expect(read().offenders).toEqual([
    { outerSource: '192.0.2.99', innerSource: '10.244.9.9', reason, packets, lastSeen: '1970-01-01T00:00:01.000Z' },
    { outerSource: '192.0.2.99', innerSource: 'fd00::', reason, packets, lastSeen: '1970-01-01T00:00:00.000Z' },
  ])
})

test('a peer has the limit of its path; a peer without a limit has none', async () => {
  const { shared, agent, backend, file, read } = make()
  shared.edit(() => [peer(2), peer(3)])
  await agent.start()
  backend.reported.pathLimits = () => new Map([[0xc0000203, 1350]])
  file.write()
  expect(read().peers.map(({ pathMtu }) => pathMtu)).toEqual([null, 1350])
  expect(read().outerDf).toBe('clear')
})

test('the file is checked once a second, and rewritten only when anything but the time changed', async () => {
  const { directory, clock, shared, agent, file, read } = make()
  await agent.start()
  await file.start()
  const { ino } = statSync(`${directory}/status.json`)
  await clock.advance(5000)
  expect(statSync(`${directory}/status.json`).ino).toBe(ino)
  shared.edit((leases) => [...leases, peer(2)])
  await clock.advance(2000)
  expect(read().peers).toHaveLength(1)
  await agent.stop('keep')
  file.stop()
  expect([read().state, clock.timers]).toEqual(['stopping', 0])
})

test('the file is checked less often where checks take long, but not after a single slow one', async () => {
  const { directory, clock, agent } = make()
  let checks = 0
  let checkMs = 200
  let spentMs = 0
  const busy = {
    wallMs: () => clock.wallMs(),
    bootMs: () => clock.bootMs() + spentMs,
    after: (ms: number, fire: () => void) => clock.after(ms, fire),
  }
  const file = new StatusFile(directory, busy, () => {
    checks += 1
    spentMs += checkMs
    return statusOf(agent.report(), { clock })
  })
  await file.start()
  await clock.advance(1000)
  expect(checks).toBe(2)
  await clock.advance(3900)
  expect(checks).toBe(2)
  checkMs = 0
  await clock.advance(200)
  expect(checks).toBe(3)
  await clock.advance(3000)
  expect(checks).toBe(6)
  file.stop()
})

test('after a failed write the file is written a second later', async () => {
  const { directory, clock, agent } = make()
  let failing = true
  const file = new StatusFile(directory, clock, () => {
    if (failing) throw new Error('counters are not there')
    return statusOf(agent.report(), { clock })
  })
  await file.start()
  expect(existsSync(`${directory}/status.json`)).toBe(false)
  failing = false
  await clock.advance(1000)
  expect(existsSync(`${directory}/status.json`)).toBe(true)
  file.stop()
})

test('without signals an idle node is checked every five seconds, and every second again after a change', async () => {
  const { directory, clock, agent } = make()
  let checks = 0
  let generation = 0
  const file = new StatusFile(directory, clock, () => {
    checks += 1
    return { ...statusOf(agent.report(), { clock }), generation }
  })
  const checksIn = async (seconds: number) => {
    checks = 0
    await clock.advance(1000 * seconds)
    return checks
  }
  await file.start()
  expect([await checksIn(15), await checksIn(30)]).toEqual([15, 6])
  generation = 1
  expect([await checksIn(5), await checksIn(10)]).toEqual([1, 10])
  file.stop()
})

async function signalled(altered: (status: DaemonStatus) => Partial<DaemonStatus> = () => ({})) {
  const { directory, clock, shared, agent, read } = make()
  shared.edit(() => [peer(2)])
  await agent.start()
  const changes = new ChangeSignal()
  const status = vi.fn(() => {
    const present = statusOf(agent.report(), { clock })
    return { ...present, ...altered(present) }
  })
  const file = new StatusFile(directory, clock, status, changes)
  onTestFinished(() => file.stop())
  await file.start()
  await clock.advance(20_000)
  const checksIn = async (seconds: number) => {
    status.mockClear()
    await clock.advance(1000 * seconds)
    return status.mock.calls.length
  }
  return { shared, changes, file, read, checksIn }
}

test('an idle node is checked once a minute, and at once after a signal', async () => {
  const { shared, changes, file, read, checksIn } = await signalled()
  expect([await checksIn(600), file.isIdle]).toEqual([10, true])
  shared.edit((leases) => [...leases, peer(3)])
  expect(await checksIn(1)).toBe(0)
  changes.notify()
  expect([await checksIn(0), read().peers.length, file.isIdle]).toEqual([1, 2, false])
  for (let signal = 0; signal < 20; signal++) {
    changes.notify()
    expect(await checksIn(1)).toBe(1)
  }
})

const withPeer = (change: Partial<PeerStatus>) => (status: DaemonStatus) => ({
  peers: [{ ...status.peers[0]!, ...change }],
})

test.each<[string, number, (status: DaemonStatus) => Partial<DaemonStatus>]>([
  ['a degraded node', 12, () => ({ state: 'degraded' })],
  ['the kernel dataplane', 12, () => ({ dataplane: 'kernel' })],
  ['a node with keepalives', 12, () => ({ keepaliveSeconds: 30 })],
  ['a peer that has not answered yet', 12, withPeer({ state: 'sending' })],
  ['a path with a limit', 12, withPeer({ pathMtu: 1300 })],
  ['a peer that was active', 6, withPeer({ state: 'active' })],
])('the status of %s changes without a signal, and is checked %i times a minute', async (_, times, altered) => {
  expect(await (await signalled(altered)).checksIn(60)).toBe(times)
})
