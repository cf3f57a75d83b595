// Every fault of a lab, by real traffic: its symptom, its counts, and that healing restores the network.
import { afterEach, describe, expect, test } from 'vitest'
import type { Lab } from '../../../src/learn/lab/lab.ts'
import type { PingOptions } from '../../../src/learn/lab/ping.ts'
import type { LabOptions } from '../../../src/learn/lab/plan.ts'
import {
  counter,
  eventually,
  expectPodsReachEachOther,
  expectState,
  ipOn,
  labUnderTest,
  NO_KEEPALIVES,
  outputOn,
  statusOf,
} from '../../support/lab/lab-under-test.ts'
import { faultOf, TIMING_FAULTS } from '../../support/scenarios/lab-faults.ts'

/** A lab that is healed after each test, and must work again. */
function healedLab(options: Partial<LabOptions> & { readonly name: string }): () => Lab {
  const lab = labUnderTest({ pods: 1, ...options })
  afterEach(async () => {
    await lab().heal()
    await eventually(() => expectPodsReachEachOther(lab(), 1), 60_000)
    for (const { name } of lab().hosts) await expectState(lab(), name, 'ready')
  })
  return lab
}

async function expectLost(lab: Lab, from: string, to: string, options: PingOptions = {}): Promise<void> {
  await expect.poll(() => lab.ping(from, to, { waitMs: 300, ...options })).toMatchObject({ received: 0 })
}

async function expectAnswered(lab: Lab, from: string, to: string, options: PingOptions = {}): Promise<void> {
  expect(await lab.ping(from, to, options)).toMatchObject({ received: 1 })
}

const pinger = (lab: Lab, to: string) => (flags: string[]) =>
  outputOn(lab, 'pod1.1', 'ping', ...flags, lab.endpoint(to).address)

describe('a lab with both dataplanes', () => {
  const lab = healedLab({ name: 'faults', kernel: ['host2'], daemonArguments: [NO_KEEPALIVES] })

  test.each(TIMING_FAULTS)('%s applies to userspace and kernel hosts, and leaves nothing', async (line, check) => {
    await lab().fault(faultOf(line))
    for (const pod of ['pod2.1', 'pod3.1']) await check(pinger(lab(), pod))
    await lab().heal()
    expect(ipOn(lab(), 'switch', 'link')).not.toMatch(/delay-|netem/)
    expect(await outputOn(lab(), 'switch', 'nft', 'list', 'ruleset')).toBe('')
    expect(ipOn(lab(), 'host1', '-details', 'link', 'show', 'eth0')).toContain('gso_max_segs 65535')
  })

  test('a rate limits throughput together with other faults, and its queue counts drops', async () => {
    for (const line of ['rate 5M', 'duplicate 1', 'delay 5ms']) await lab().fault(faultOf(line))
    await lab().heal('delay')
    const lost = await lab().watchLosses()
    const { bitsPerSecond } = await lab().iperf('pod2.1', 'pod1.1', { seconds: 2 })
    expect(bitsPerSecond).toBeGreaterThan(0)
    expect(bitsPerSecond).toBeLessThan(6e6)
    // Sends 200 requests at once, and ends with the first answer.
    await pinger(lab(), 'pod2.1')('-c 1 -l 200 -s 1400 -w 30'.split(' '))
    await expect.poll(lost).toHaveProperty(['link to host2'])
  })

  test('loss is counted for each link, also after other faults came and went', async () => {
    await lab().fault(faultOf('loss 100'))
    const lost = await lab().watchLosses()
    await lab().ping('pod1.1', 'pod3.1', { count: 6, waitMs: 100 })
    await lab().ping('pod2.1', 'pod3.1', { count: 2, waitMs: 100 })
    const counts = { 'link from host1': 6, 'link from host2': 2 }
    await expect.poll(lost).toEqual(counts)
    await lab().fault(faultOf('cut host3'))
    await lab().heal('cut')
    await expect.poll(lost).toEqual(counts)
  })

  test('without the store all nodes are degraded and forward', async () => {
    await lab().fault(faultOf('store-away'))
    for (const { name } of lab().hosts) await expectState(lab(), name, 'degraded')
    await expectPodsReachEachOther(lab(), 1)
  })

  describe.each([
    ['kernel', 'host2', 'pod2.1', 'pod3.1'],
    ['userspace', 'host3', 'pod3.1', 'pod2.1'],
  ])('on a %s host', (dataplane, host, pod, bystander) => {
    /** The fault separates the host's pod from pod1.1, and no other pod. */
    async function separate(kind: string): Promise<void> {
      await lab().fault(faultOf(`${kind} ${host}`))
      await expectLost(lab(), pod, 'pod1.1')
      await expectAnswered(lab(), bystander, 'pod1.1')
    }
    const counted = async () => (await lab().countedFaults())[0]?.counts.some(({ packets }) => packets > 0)

    test.each([
      ['vni', 'vni-unknown'],
      ['spoof', 'inner-source-spoofed'],
      ['lease-expired', 'unknown-peer'],
    ])('%s makes a peer drop as %s', async (kind, reason) => {
      const drops = () => counter(lab(), 'host1', `inbound.dropped.${reason}`)
      const before = drops()
      await separate(kind)
      await expect.poll(drops).toBeGreaterThan(before)
    })

    test('mac gives the peers a MAC that the host does not have', async () => {
      await separate('mac')
      expect(statusOf(lab(), 'host1').peers.map(({ vtepMac }) => vtepMac)).toContain(`02:de:ad:00:00:0${host.at(-1)}`)
      if (dataplane === 'kernel') return
      await expect.poll(() => counter(lab(), host, 'inbound.dropped.inner-destination-mac')).toBeGreaterThan(0)
    })

    test('lease-duplicate is reported as a conflict', async () => {
      await separate('lease-duplicate')
      await expect.poll(() => statusOf(lab(), host).conflicts.join()).toContain('the same subnet')
    })

    test('firewall leaves the host itself reachable', async () => {
      await separate('firewall')
      await expectAnswered(lab(), 'host1', host)
      await expect.poll(counted).toBe(true)
    })

    test('with a loose filter, the pods behind rp-filter answer, but the peer drops their own requests', async () => {
      await separate('rp-filter')
      await expectLost(lab(), 'pod1.1', pod)
      await expect.poll(counted).toBe(true)
      await outputOn(lab(), host, 'sysctl', 'net.ipv4.conf.all.rp_filter=2')
      await expectAnswered(lab(), 'pod1.1', pod)
      await expectLost(lab(), pod, 'pod1.1')
    })

    test('mtu passes exactly its size', async () => {
      await lab().fault(faultOf(`mtu 1300 ${host}`))
      await expectAnswered(lab(), 'pod1.1', pod, { sizeBytes: 1222 })
      await expectLost(lab(), 'pod1.1', pod, { sizeBytes: 1223 })
      await expectAnswered(lab(), 'pod1.1', bystander, { sizeBytes: 1400 })
      await expect.poll(counted).toBe(true)
    })
  })
})

describe.each<[string, Partial<LabOptions>, string[]]>([
  ['a direct link over IPv6', { direct: true, family: 'ipv6', underlay: 'wire' }, ['mac', 'lease-duplicate', 'spoof']],
  ['a router and the udp backend', { routed: ['host2'], backend: 'udp' }, ['firewall', 'cut host1']],
  ['host-gw in dual stack', { backend: 'host-gw', family: 'dual' }, ['firewall', 'cut host1', 'lease-duplicate']],
])('a lab with %s', (_, options, kinds) => {
  const lab = healedLab({ name: 'faults2', hosts: 2, ...options })

  test.each(['loss 100', ...kinds.map((kind) => `${kind} host2`)])('loses pings by %s', async (line) => {
    await expectAnswered(lab(), 'pod1.1', 'pod2.1')
    await lab().fault(faultOf(line))
    await expectLost(lab(), 'pod1.1', 'pod2.1')
  })

  test('delays and duplicates', async () => {
    for (const line of ['delay 50ms', 'duplicate 100']) await lab().fault(faultOf(line))
    const output = await pinger(lab(), 'pod2.1')('-c 8 -i 0.05 -w 30'.split(' '))
    expect(output).toContain('DUP!')
    expect(Number(/mdev = ([\d.]+)/.exec(output)?.[1])).toBeGreaterThanOrEqual(100)
  })
})
