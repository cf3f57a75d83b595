// The network config of a start: what the start waits for, when the persisted config is used, and the log meanwhile.
import { describe, expect, test } from 'vitest'
import { MeteredStore } from '../../../../src/daemon/store/metered-store.ts'
import { stubStore } from '../../../support/etcd/stub-etcd.ts'
import { CONFIG, makeHost, remote, running, started, subnetOf } from '../../../support/host/agent-host.ts'

describe('a start', () => {
  test('waits for a missing config with back-off, and continues once it exists', async () => {
    const host = makeHost(null)
    const { agent } = host.boot()
    const starting = agent.start()
    await host.clock.advance(130_000)
    // At 0, 1, 3, 7, 15, 31, 61, 91 and 121 s.
    expect(host.log.of('config-missing')).toHaveLength(9)
    expect(host.env()).toBeNull()
    host.shared.config = CONFIG
    await host.clock.advance(1000)
    await starting
    expect(agent.state).toBe('ready')
  })

  test('reads a config that appears and disappears no more often', async () => {
    const host = makeHost(null)
    const store = new MeteredStore(host.shared.open(), host.clock)
    const { agent } = host.boot({ store })
    const starting = agent.start()
    await host.clock.advance(20_000)
    const reads = () => store.operations.find(({ operation }) => operation === 'config')!
    const before = reads().failed
    for (let time = 0; time < 100; time++) {
      host.shared.config = CONFIG
      await host.clock.advance(10)
      host.shared.config = null
      await host.clock.advance(90)
    }
    expect(reads().failed - before).toBeLessThanOrEqual(20)
    host.shared.config = CONFIG
    await host.clock.advance(1000)
    await starting
  })

  test.each([false, true])('that waits for a config ends at once at a stop (store hangs: %s)', async (hangs) => {
    const host = makeHost(null)
    const store = { ...host.shared.open(), remote: hangs }
    let isSilent = false
    const readNetworkConfig = () => (isSilent ? new Promise<string>(() => {}) : store.readNetworkConfig())
    const { agent } = host.boot({ store: { ...store, readNetworkConfig } })
    const starting = agent.start()
    await host.clock.advance(20_000)
    isSilent = hangs
    await Promise.all([expect(starting).rejects.toMatchObject({ code: 'config-missing' }), agent.stop('keep')])
    expect(host.clock.timers).toBe(0)
  })

  test('on etcd continues within a second of the config, although it polls every 30 s only', async () => {
    const host = makeHost(null)
    const { etcd, store } = stubStore(host)
    const { agent } = host.boot({ store })
    const starting = agent.start()
    await host.clock.advance(40_000)
    expect(host.log.of('config-missing')).toHaveLength(6)
    etcd.put('/net/config', CONFIG)
    await host.clock.advance(1000)
    await starting
    expect(agent.state).toBe('ready')
  })

  test.each([true, false])(
    'without a persisted lease ends at a config that cannot be used (remote store: %s)',
    async (isRemote) => {
      const host = makeHost('{"Network":"10.0.0.0/29"}')
      const { agent } = host.boot({ store: { ...host.shared.open(), remote: isRemote } })
      await expect(agent.start()).rejects.toMatchObject({
        code: 'config-invalid',
        message: expect.stringContaining('Network'),
      })
      expect([host.env(), host.shared.leases()]).toEqual([null, []])
    },
  )

  test.each([
    ['text that is not JSON', '{"Network":'],
    ['a backend that is not supported', '{"Network":"10.244.0.0/16","Backend":{"Type":"ipsec"}}'],
  ])('from a persisted lease forwards by the persisted config when the server holds %s', async (_, config) => {
    const { host, agent } = await running()
    await agent.stop('keep')
    host.shared.config = config
    const again = await started(host, { store: remote(host) })
    expect(subnetOf(again.backend.local)).toEqual(subnetOf(agent.report().node))
    expect(host.log.messages('degraded-start')).toEqual([
      expect.stringMatching(/^starting from the persisted lease 10\.244\.\S+: network config: /),
    ])
    await host.clock.advance(300_000)
    expect(host.log.of('config-changed')).toHaveLength(1)
  })

  test('warns of unknown keys in the config', async () => {
    const host = makeHost('{"Network":"10.244.0.0/16","Backend":{"Type":"vxlan","Ports":4789,"Learning":true}}')
    await started(host)
    expect(host.log.messages('config-notice')).toEqual([
      'Backend.Ports is an unknown key: did you mean Port?',
      expect.stringContaining('Backend.Learning has an effect with the kernel dataplane only'),
    ])
  })

  test('without a backend in the config takes vxlan, as flannel does, and warns of the default', async () => {
    const host = makeHost('{"Network":"10.244.0.0/16"}')
    const { backend } = await started(host)
    expect(backend.local).toMatchObject({ encapsulation: 'vxlan', port: 8472 })
    expect(host.log.messages('config-notice')).toHaveLength(1)
  })

  test('reports the store as reachable only after its first answer', async () => {
    const host = makeHost()
    host.shared.setOutage('switched off')
    const { agent } = host.boot({ store: remote(host) })
    expect(agent.report().store).toMatchObject({ isReachable: false, why: 'not asked yet' })
    const starting = agent.start()
    await host.clock.advance(2500)
    expect(agent.report().store).toMatchObject({ isReachable: false, why: expect.stringContaining('switched off') })
    host.shared.setOutage(null)
    await host.clock.advance(1000)
    await starting
    expect(agent.report().store).toMatchObject({ isReachable: true, why: '' })
  })
})
