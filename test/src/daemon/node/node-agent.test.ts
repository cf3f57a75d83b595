// A node's whole life with a store in memory and a backend that forwards nothing.
import { describe, expect, test, vi } from 'vitest'
import { formatIpv4, parseIpv4 } from '../../../../dataplane/wire/address.ts'
import { parsePrefix } from '../../../../dataplane/wire/prefix.ts'
import { FlanneletteError } from '../../../../src/base/errors.ts'
import { statusOf } from '../../../../src/daemon/observe/status-file.ts'
import type { UnderlayInterface } from '../../../../src/host/underlay/choice.ts'
import { nameOf } from '../../../../src/model/lease/lease.ts'
import type { LeaseNews } from '../../../../src/model/lease/lease-store.ts'
import { StateDirectory } from '../../../../src/model/state/state-directory.ts'
import { condition } from '../../../../src/model/status/conditions.ts'
import {
  CONFIG,
  closeGate,
  ETH0,
  FakeHostWork,
  makeHost,
  reassignSubnet,
  running,
  started,
  stopped,
  subnetOf,
} from '../../../support/host/agent-host.ts'
import { hostLease, peerLease } from '../../../support/host/peer-lease.ts'
import { settle } from '../../../support/host/virtual-clock.ts'

const B = hostLease(2)

describe('a start', () => {
  test('goes from lease over device and peers to subnet.env and ready', async () => {
    const { host, agent, backend } = await running({}, { peers: [B] })
    const subnet = subnetOf(agent.report().node)
    expect(agent.state).toBe('ready')
    expect(backend.local).toMatchObject({
      vni: 1,
      port: 8472,
      underlayInterface: 'eth0',
      tunnels: [
        {
          deviceName: 'flannel.1',
          underlayAddress: ETH0.addresses[0],
          mtuBytes: 1450,
          networks: [{ family: 'ipv4', network: parsePrefix('10.244.0.0/16'), subnet }],
        },
      ],
    })
    expect(backend.subnets).toEqual(['10.244.2.0/24'])
    expect(host.env()).toContain(`FLANNEL_SUBNET=${formatIpv4(subnet.address + 1)}/24\nFLANNEL_MTU=1450\n`)
    expect(host.log.lines.map((line) => line.event)).toEqual([
      'underlay-chosen',
      'mtu-chosen',
      'lease-acquired',
      'store-connected',
      'peers-replaced',
      'ready',
    ])
  })

  test('writes no subnet.env before the backend has its peers', async () => {
    const host = makeHost()
    const { agent, backend } = host.boot()
    const open = closeGate(backend)
    const starting = agent.start()
    await settle()
    expect([backend.local !== null, host.env(), agent.state]).toEqual([true, null, 'starting'])
    open()
    await starting
    expect(host.env()).not.toBeNull()
  })

  test('writes no subnet.env before rules and routes of the host are there, in the mode of the network', async () => {
    const host = makeHost('{"Network":"10.244.0.0/16","EnableNFTables":true,"Backend":{"Type":"vxlan"}}')
    const hostWork = new FakeHostWork()
    const open = closeGate(hostWork)
    const { agent } = host.boot({ hostWork, ipMasq: true })
    const starting = agent.start()
    await settle()
    expect([hostWork.calls, host.env()]).toEqual([['start flannel.1 nftables'], null])
    open()
    await starting
    expect(host.env()).toContain('\nFLANNEL_IPMASQ=true\n')
    await agent.stop('remove')
    expect(hostWork.calls).toEqual(['start flannel.1 nftables', 'stop remove'])
  })

  test('is degraded while something is missing on the host', async () => {
    const hostWork = new FakeHostWork()
    const data = { cause: 'no iptables', remedy: 'install it' }
    hostWork.missing = [
      condition('forward-rules-missing', 'nft', data),
      condition('masquerade-missing', 'iptables', data),
    ]
    const { host, agent } = await running({ hostWork })
    expect(statusOf(agent.report(), host)).toMatchObject({
      state: 'degraded',
      hostProblem: 'pods are not masqueraded: no iptables',
    })
    hostWork.missing = [condition('forward-rules-missing', 'nft', data)]
    expect(agent.state).toBe('ready')
  })

  test('whose backend cannot start writes nothing to the store, which other nodes watch', async () => {
    const host = makeHost()
    const mine = peerLease('10.244.7.0/24', '192.0.2.1', '0a:00:00:00:00:07')
    host.shared.edit(() => [mine])
    const { agent, backend } = host.boot()
    backend.prepareFailures.push(new FlanneletteError('port-busy', 'port 8472 is busy', { remedy: 'free it' }))
    await expect(agent.start()).rejects.toMatchObject({ code: 'port-busy' })
    expect([host.shared.leases(), backend.local]).toEqual([[mine], null])
  })

  test('whose backend fails releases a new lease, persists none, and leaves no subnet.env', async () => {
    const host = makeHost()
    const { agent, backend } = host.boot()
    backend.startFailures.push(new FlanneletteError('host-command', 'no'))
    await expect(agent.start()).rejects.toMatchObject({ code: 'host-command' })
    expect(host.shared.leases()).toEqual([])
    expect([host.env(), backend.stops, host.clock.timers]).toEqual([null, ['keep'], 0])
    expect(new StateDirectory(`${host.directory}/state`, host.log).readLease()).toBeNull()
  })

  test('that fails keeps a lease that was ours before', async () => {
    const { host, first } = await stopped()
    const { agent, backend } = host.boot()
    // The backend is started twice: before the store is asked, and with its answer.
    backend.startFailures.push(...Array(2).fill(new FlanneletteError('host-command', 'no')))
    await expect(agent.start()).rejects.toMatchObject({ code: 'host-command' })
    expect(host.shared.leases()).toMatchObject([{ tunnels: [{ subnet: subnetOf(first.agent.report().node) }] }])
  })

  test('leaves a node degraded while its backend cannot forward packets, also without peers', async () => {
    const { agent, backend } = await running()
    backend.reported.conditions = [condition('underlay-gone', '192.0.2.1', { interface: 'eth0', address: '192.0.2.1' })]
    expect(agent.state).toBe('degraded')
    backend.reported.conditions = []
    expect(agent.state).toBe('ready')
  })

  test('that is stopped while it waits ends without a device', async () => {
    const host = makeHost(null)
    const { agent, backend } = host.boot()
    const starting = agent.start().catch((error: unknown) => error)
    await host.clock.advance(2000)
    await agent.stop('keep')
    expect(await starting).toBeInstanceOf(FlanneletteError)
    expect([backend.local, host.clock.timers]).toEqual([null, 0])
  })
})

describe('a start while the store is unreachable', () => {
  async function restartedWithoutStore() {
    const { host, ...first } = await running({}, { peers: [B] })
    await host.clock.advance(5000)
    await first.agent.stop('keep')
    const env = host.env()
    host.shared.setOutage('switched off')
    const second = await started(host)
    return { host, first, second, env }
  }

  test('forwards from the persisted lease and peers, degraded, with the same subnet.env', async () => {
    const { host, first, second, env } = await restartedWithoutStore()
    expect(second.agent.state).toBe('degraded')
    expect(second.agent.report().node).toEqual(first.agent.report().node)
    expect(second.backend.subnets).toEqual(['10.244.2.0/24'])
    expect(host.env()).toBe(env)
    expect(statusOf(second.agent.report(), host).store).toMatchObject({
      reachable: false,
      why: expect.stringMatching(/switched off/),
    })
  })

  test('is confirmed when the store is back, and takes changes from there', async () => {
    const { host, second } = await restartedWithoutStore()
    host.shared.setOutage(null)
    host.shared.edit((leases) => [...leases, hostLease(3)])
    await host.clock.advance(5000)
    expect([second.agent.state, second.backend.subnets]).toEqual(['ready', ['10.244.2.0/24', '10.244.3.0/24']])
  })

  test('ends when the store is back and our subnet belongs to another node', async () => {
    const { host, second } = await restartedWithoutStore()
    reassignSubnet(host, second.agent)
    host.shared.setOutage(null)
    await host.clock.advance(5000)
    expect(await second.agent.lost).toMatchObject({ code: 'lease-conflict' })
  })

  test('is refused at another address with a backend that acts on more than this host', async () => {
    const { host } = await stopped({}, CONFIG.replace('vxlan', 'alloc'))
    host.shared.setOutage('switched off')
    const moved: UnderlayInterface = { ...ETH0, addresses: [parseIpv4('192.0.2.77')!] }
    await expect(started(host, { selectUnderlay: async () => moved })).rejects.toMatchObject({
      code: 'store-unreadable',
    })
  })
})

describe('a running node', () => {
  test('follows peers that come, change only their MAC, and go', async () => {
    const { host, backend } = await running()
    host.shared.edit((leases) => [...leases, B])
    await host.clock.advance(1000)
    expect(backend.subnets).toEqual(['10.244.2.0/24'])
    const rebooted = { ...peerLease('10.244.2.0/24', '192.0.2.2', '0a:00:00:00:00:99'), revision: 50 }
    host.shared.edit((leases) => leases.map((lease) => (nameOf(lease) === '10.244.2.0/24' ? rebooted : lease)))
    await host.clock.advance(1000)
    expect(backend.tables.at(-1)!.peers[0]!.tunnels[0].vtepMac).toBe(0x0a_00_00_00_00_99)
    host.shared.edit((leases) => leases.filter((one) => nameOf(one) !== '10.244.2.0/24'))
    await host.clock.advance(1000)
    expect(backend.subnets).toEqual([])
  })

  test('asks for no report of the backend when a lease changes: a report reads the host and all counters', async () => {
    const { host, backend } = await running()
    const report = vi.spyOn(backend, 'report')
    host.shared.edit((leases) => [...leases, B])
    await host.clock.advance(1000)
    expect([backend.subnets, report.mock.calls]).toEqual([['10.244.2.0/24'], []])
  })

  test('keeps its peers while the store is unreachable, degraded, and logs it once', async () => {
    const { host, agent, backend } = await running({}, { peers: [B] })
    host.shared.setOutage('switched off')
    await host.clock.advance(3600_000)
    expect([agent.state, backend.subnets]).toEqual(['degraded', ['10.244.2.0/24']])
    expect(host.log.of('store-disconnected')).toHaveLength(1)
    host.shared.setOutage(null)
    await host.clock.advance(1000)
    expect(agent.state).toBe('ready')
  })

  test('through 1,000 failures of its watch is degraded and hands no table over; ready within 2 s of the last', async () => {
    const host = makeHost()
    host.shared.edit(() => [B])
    const store = host.shared.open()
    let failures = -1 // not yet
    async function* watch(signal: AbortSignal): AsyncGenerator<LeaseNews> {
      if (failures < 0) for await (const news of store.watch(AbortSignal.any([signal, broken.signal]))) yield news
      else if (failures >= 1000) yield* store.watch(signal)
      failures += 1
      yield { type: 'disconnected', error: new FlanneletteError('store-unreadable', 'connection reset') }
    }
    const broken = new AbortController()
    const { agent, backend } = await started(host, { store: { ...store, watch } })
    const { length } = backend.tables
    broken.abort()
    await host.clock.advance(2000)
    for (; failures < 1000; await host.clock.advance(1000)) {
      expect([agent.state, agent.report().peers.peers.length]).toEqual(['degraded', 1])
    }
    await host.clock.advance(2000)
    expect([agent.state, backend.subnets, backend.tables.length]).toEqual(['ready', ['10.244.2.0/24'], length])
    expect(host.log.of('store-disconnected')).toHaveLength(1)
  })

  test('reports of an unreachable store why it is unreachable now', async () => {
    const { host, agent } = await running()
    for (const why of ['switched off', 'wrong password', 'wrong password']) {
      host.shared.setOutage(why)
      await settle()
    }
    expect(agent.report().store).toMatchObject({ isReachable: false, why: expect.stringContaining('wrong password') })
    expect(host.log.of('store-disconnected')).toHaveLength(2)
    host.shared.setOutage(null)
    await host.clock.advance(1000)
    expect(agent.report().store).toMatchObject({ isReachable: true, why: '' })
  })

  test('says once what changed in the config in the store, and that it takes a restart', async () => {
    const { host, backend } = await running()
    const tables = backend.tables.length
    host.shared.config = '{"Network":"10.99.0.0/16","Backend":{"Type":"vxlan"}}'
    await host.clock.advance(900_000)
    expect(host.log.messages('config-changed')).toEqual([
      expect.stringContaining('"10.99.0.0/16"). Restart the daemon'),
    ])
    host.shared.setOutage('switched off')
    await host.clock.advance(900_000)
    host.shared.setOutage(null)
    host.shared.config = CONFIG
    await host.clock.advance(300_000)
    expect(host.log.of('config-back')).toHaveLength(1)
    expect(backend.tables).toHaveLength(tables)
  })

  test('that is asked for a resync checks rules and config at once, and at the interval after that', async () => {
    const hostWork = new FakeHostWork()
    const { host, agent } = await running({ hostWork })
    host.shared.config = '{"Network":"10.99.0.0/16","Backend":{"Type":"vxlan"}}'
    agent.resync()
    await host.clock.advance(0)
    expect(host.log.of('config-changed')).toHaveLength(1)
    expect(hostWork.calls.filter((call) => call === 'resync')).toHaveLength(1)
    host.shared.config = CONFIG
    await host.clock.advance(299_000)
    expect(host.log.of('config-back')).toHaveLength(0)
    await host.clock.advance(1000)
    expect(host.log.of('config-back')).toHaveLength(1)
  })

  test('three renewals change neither subnet.env nor the table', async () => {
    const { host, agent, backend } = await running({}, { peers: [B] })
    const before = [host.env(), agent.report().node]
    const { revision } = agent.report().lease!.lease
    await host.clock.advance(3 * 23 * 3600_000 + 1000)
    expect(agent.report().lease!.lease.revision).toBe(revision + 3)
    expect([host.env(), agent.report().node]).toEqual(before)
    expect(backend.tables).toHaveLength(1)
  })

  test('whose lease went to another node stops forwarding and removes subnet.env', async () => {
    const { host, agent, backend } = await running()
    reassignSubnet(host, agent)
    await host.clock.advance(1000)
    expect(await agent.lost).toMatchObject({ code: 'lease-conflict', exitCode: 1 })
    expect([agent.state, backend.stops, host.env()]).toEqual(['lost', ['keep'], null])
    expect(host.log.of('lease-lost')).toHaveLength(1)
  })

  test('stays ready when leases of other nodes conflict, and names them', async () => {
    const { host, agent } = await running()
    host.shared.edit((leases) => [...leases, B, hostLease(3, '10.244.2.128/25')])
    await host.clock.advance(1000)
    expect(agent.state).toBe('ready')
    expect(statusOf(agent.report(), host).conflicts).toEqual([expect.stringMatching(/192\.0\.2\.2.*192\.0\.2\.3/)])
  })
})

describe('a stop', () => {
  test('keeps device and subnet.env', async () => {
    const { host, agent, backend } = await running()
    await agent.stop('keep')
    expect([backend.stops, host.env() !== null, host.clock.timers]).toEqual([['keep'], true, 0])
    expect(host.shared.leases()).toHaveLength(1)
  })

  test('with removal removes both', async () => {
    const { host, agent, backend } = await running()
    await agent.stop('remove')
    expect([backend.stops, host.env()]).toEqual([['remove'], null])
  })
})

test('an underlay whose MTU leaves no room is refused before there is a lease or a device', async () => {
  const host = makeHost()
  const { agent, backend } = host.boot({ selectUnderlay: async () => ({ ...ETH0, mtuBytes: 600 }) })
  await expect(agent.start()).rejects.toMatchObject({
    code: 'interface-unsuitable',
    message: expect.stringContaining('underlay 600 − overhead 50 = 550'),
  })
  expect([backend.plan, host.env(), host.shared.leases()]).toEqual([null, null, []])
})

test('the MTU of the config is the underlay MTU, the same on device, file and log', async () => {
  const host = makeHost('{"Network":"10.244.0.0/16","Backend":{"Type":"vxlan","MTU":1420}}')
  const { backend } = await started(host)
  expect(backend.local?.tunnels[0].mtuBytes).toBe(1370)
  expect(host.env()).toContain('FLANNEL_MTU=1370\n')
  expect(host.log.of('mtu-chosen')[0]?.message).toContain('underlay 1420 − overhead 50 = 1370')
})
