// DirectRouting in a lab with two links: host1 (userspace) and host2 (kernel VTEP) are neighbours, host3 is behind a router.
// The path of packets follows the routes of the hosts.
import { describe, expect, test } from 'vitest'
import { linesOf } from '../../support/host/own-namespace.ts'
import { askDoctor, askPing } from '../../support/lab/ask-in-host.ts'
import { Capture } from '../../support/lab/capture.ts'
import {
  eventsOf,
  expectPodsReachEachOther,
  ipOn,
  labUnderTest,
  outputOn,
  statusOf,
} from '../../support/lab/lab-under-test.ts'
import { filterSources } from '../../support/lab/source-filter.ts'

/** The routes must converge within 5 s; the limit is three times that. */
const CONVERGED_MS = 3 * 5000
/** Pings per second of the lab, and how many may be lost when the path changes: those of one second, times three. */
const PER_SECOND = 20
const LOST_AT_MOST = 3 * PER_SECOND

describe('neighbours and a host behind a router', () => {
  const lab = labUnderTest({ name: 'directr', pods: 1, kernel: ['host2'], routed: ['host3'], directRouting: true })
  const on = (host: string, ...args: string[]) => ipOn(lab(), host, ...args)
  const routes = (host: string) => linesOf(on(host, 'route', 'show', 'root', '10.244.0.0/16', 'proto', '142'))
  const pathsOf = (host: string) =>
    statusOf(lab(), host)
      .peers.map(({ ways }) => ways?.[0]?.way)
      .join(' ')
  const converged = <T>(read: () => T, wanted: T) =>
    expect.poll(read, { timeout: CONVERGED_MS, interval: 50 }).toEqual(wanted)
  const tunnelTo = (address: string) =>
    Capture.start({
      namespace: lab().namespace('host1'),
      direction: 'inout',
      filter: `udp port 8472 and host ${address}`,
    })
  /** What the kernel's VTEP of host2 holds for a subnet. */
  const entriesOf = (subnet: string) => [
    linesOf(on('host2', 'neigh', 'show', subnet, 'dev', 'flannel.1')).length,
    linesOf(on('host2', 'route', 'show', `${subnet}/24`, 'dev', 'flannel.1')).length,
  ]
  /** Underlay addresses in the FDB of host2. */
  const fdb = async () => {
    const shown = await outputOn(lab(), 'host2', 'bridge', 'fdb', 'show', 'dev', 'flannel.1')
    return [...shown.matchAll(/ dst (\S+)/g)].map(([, address]) => address).sort()
  }

  test('a neighbour is reached without the tunnel, the host behind the router through it', async () => {
    const near = await tunnelTo('192.168.56.12')
    const far = await tunnelTo('192.168.57.13')
    await expectPodsReachEachOther(lab(), 2)
    expect(await near.stop()).toEqual([])
    await far.stop(4)
    await converged(() => ['host1', 'host2', 'host3'].map(pathsOf), ['direct tunnel', 'direct tunnel', 'tunnel tunnel'])
    expect(statusOf(lab(), 'host1').peers[1]?.ways?.[0]?.why).toBe('its address is behind 192.168.56.1')
    expect(routes('host1')).toContain('10.244.2.0/24 via 192.168.56.12 dev eth0')
    expect(routes('host3').filter((route) => !route.startsWith('unreachable '))).toHaveLength(1)
    expect([entriesOf('10.244.1.0'), entriesOf('10.244.3.0'), await fdb()]).toEqual([[0, 0], [1, 1], ['192.168.57.13']])
  })

  test('ping and doctor check both paths and find no fault', async () => {
    for (const [host, other, name] of [
      ['host1', 'host2', 'route'],
      ['host2', 'host1', 'route'],
      ['host1', 'host3', 'vtep'],
    ] as const) {
      const { result, steps } = await askPing(lab(), host, other, '--count', '1')
      expect(result).toBe('reached')
      expect(steps[2]).toMatchObject({ name, verdict: 'good' })
    }
    expect((await askDoctor(lab(), 'host1', '--peers')).failed).toEqual([])
  })

  test('doctor names a switch that drops the addresses of pods, and the tunnel passes that switch', async () => {
    await filterSources(lab(), 'host1')
    expect(await lab().ping('pod1.1', 'pod2.1')).toMatchObject({ received: 0 })
    expect(await lab().ping('pod1.1', 'pod3.1')).toMatchObject({ received: 1 })
    expect((await askDoctor(lab(), 'host1', '--peers')).errors).toMatchObject([
      {
        message: expect.stringMatching(/^192\.168\.56\.12 .* not from its pod address/),
        remedy: expect.stringMatching(/Turn that filter off .* Or turn Backend.DirectRouting off/),
      },
    ])
  })

  test('a peer is reached through the tunnel while its route has a gateway, and other peers lose no packet', async () => {
    const before = ['host1', 'host2'].map(routes)
    const pinging = (to: string) => lab().ping('pod1.1', to, { count: 8 * PER_SECOND })
    const near = pinging('pod2.1')
    const far = pinging('pod3.1')
    on('host1', 'route', 'add', '192.168.56.12/32', 'via', '192.168.56.1')
    await converged(() => pathsOf('host1'), 'tunnel tunnel')
    on('host2', 'route', 'add', '192.168.56.11/32', 'via', '192.168.56.1')
    await converged(() => pathsOf('host2'), 'tunnel tunnel')
    expect(routes('host1').filter((line) => line.includes('via'))).toEqual([])
    expect([entriesOf('10.244.1.0'), await fdb()]).toEqual([
      [1, 1],
      ['192.168.56.11', '192.168.57.13'],
    ])
    const tunnelled = await tunnelTo('192.168.56.12')
    expect(await lab().ping('pod2.1', 'pod1.1')).toMatchObject({ received: 1 })
    await tunnelled.stop(2)
    on('host1', 'route', 'delete', '192.168.56.12/32')
    on('host2', 'route', 'delete', '192.168.56.11/32')
    await converged(() => ['host1', 'host2'].map(pathsOf), ['direct tunnel', 'direct tunnel'])
    await converged(() => ['host1', 'host2'].map(routes), before)
    expect([entriesOf('10.244.1.0'), await fdb()]).toEqual([[0, 0], ['192.168.57.13']])
    const [changed, unchanged] = await Promise.all([near, far])
    console.log(`lost while the path changed four times: ${changed.sent - changed.received} of ${changed.sent}`)
    expect(changed.received).toBeGreaterThan(changed.sent - LOST_AT_MOST)
    expect(unchanged).toMatchObject({ sent: 8 * PER_SECOND, received: 8 * PER_SECOND })
    const logged = () => eventsOf(lab(), 'host1').filter((event) => event === 'peer-path').length
    await expect.poll(logged).toBeGreaterThanOrEqual(3)
  })

  test('a direct route that another process deletes is restored', async () => {
    for (const host of ['host1', 'host2'] as const) {
      const before = routes(host)
      on(host, 'route', 'delete', host === 'host1' ? '10.244.2.0/24' : '10.244.1.0/24')
      await converged(() => routes(host), before)
    }
    expect(await lab().ping('pod1.1', 'pod2.1', { count: 3 })).toMatchObject({ received: 3 })
  })
})
