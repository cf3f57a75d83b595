// The Kubernetes store on the model of an API server: annotations, podCIDRs, the config file, the own Node.
import { rmSync, truncateSync, writeFileSync } from 'node:fs'
import { describe, expect, test } from 'vitest'
import { formatAddress } from '../../../../../dataplane/index.ts'
import { parseNetworkConfig } from '../../../../../src/config/network-config.ts'
import { type Lease, type LeaseAttributes, nameOf, subnetTexts } from '../../../../../src/model/lease/lease.ts'
import type { LeaseStore } from '../../../../../src/model/lease/lease-store.ts'
import { assignedStoreCompliance } from '../../../../compliance/lease-store.ts'
import {
  A,
  attributesOf,
  CONFIG,
  collectNews,
  DUAL_CONFIG,
  MAC,
  request,
  startManager,
} from '../../../../support/etcd/store-harness.ts'
import { dualLease, ipv6Lease } from '../../../../support/host/peer-lease.ts'
import { MemoryCluster } from '../../../../support/kubernetes/memory-cluster.ts'
import {
  flannelNode,
  nodeObject,
  prefixed,
  shippedRules,
  vxlanAnnotations,
} from '../../../../support/kubernetes/objects.ts'

const IPV4 = '10.244.1.0/24'
const IPV6 = 'fd00:10:244:1::/64'
const IPV6_CONFIG = '{"EnableIPv4":false,"EnableIPv6":true,"IPv6Network":"fd00:10:244::/48"}'

// A store of the suite is that of whichever node it is asked about; the previous subnet of a request is the podCIDR.
assignedStoreCompliance(() => {
  const cluster = new MemoryCluster()
  const ofLease = ({ nodeName }: Lease) => cluster.open(nodeName!)
  const acquire: LeaseStore['acquire'] = (wanted) => {
    const name = formatAddress(wanted.publicIp)
    const subnet = `${formatAddress(wanted.previousSubnets[0]?.address ?? 0x0af40600)}/24`
    if (cluster.admin('GET', `nodes/${name}`).kind === 'Status') cluster.create(nodeObject(name, [subnet]))
    return cluster.open(name).acquire(wanted)
  }
  return {
    clock: cluster.clock,
    open: () =>
      Object.assign(cluster.open('any'), {
        acquire,
        renew: (lease: Lease) => ofLease(lease).renew(lease),
        release: (lease: Lease) => ofLease(lease).release(lease),
        read: (lease: Lease) => ofLease(lease).read(lease),
      }),
    setConfig: (text) => (text === null ? rmSync(cluster.netConfigPath) : writeFileSync(cluster.netConfigPath, text)),
    put: () => expect.unreachable(),
    remove: () => void cluster.admin('DELETE', 'nodes'),
    setOutage: (isDown) => cluster.setOutage(isDown),
  }
})

function clusterWith(podCidrs = [IPV4], annotations?: Record<string, string | null>) {
  const cluster = new MemoryCluster()
  cluster.create(nodeObject('node1', podCidrs, annotations))
  return { cluster, store: cluster.open('node1') }
}

describe('annotations', () => {
  const data = (mac: string) => `{"VNI":1,"VtepMAC":"${mac}"}`
  const { publicIpv6, backendV6Data } = dualLease(1).attributes
  const ipv6 = { 'public-ipv6': formatAddress(publicIpv6!), 'backend-v6-data': JSON.stringify(backendV6Data) }
  const plain = { publicIp: attributesOf(A).publicIp, publicIpv6: null }

  test.each<[string, string, LeaseAttributes, Record<string, string>]>([
    ['vxlan', CONFIG, attributesOf(A), { 'backend-type': 'vxlan', 'backend-data': data(MAC), 'public-ip': A }],
    [
      'vxlan, dual stack',
      DUAL_CONFIG,
      dualLease(1).attributes,
      { 'backend-type': 'vxlan', 'backend-data': data(MAC), 'public-ip': A, ...ipv6 },
    ],
    ['vxlan, IPv6 only', IPV6_CONFIG, ipv6Lease(1).attributes, { 'backend-type': 'vxlan', ...ipv6 }],
    [
      'host-gw',
      CONFIG,
      { ...plain, backendType: 'host-gw' },
      { 'backend-type': 'host-gw', 'backend-data': 'null', 'public-ip': A },
    ],
    [
      'host-gw, dual stack',
      DUAL_CONFIG,
      { ...plain, publicIpv6, backendType: 'host-gw' },
      { 'backend-type': 'host-gw', 'backend-data': 'null', 'public-ip': A, ...ipv6, 'backend-v6-data': 'null' },
    ],
    ['udp', CONFIG, { ...plain, backendType: '' }, { 'backend-type': '', 'backend-data': 'null', 'public-ip': A }],
    [
      'extension',
      CONFIG,
      { ...plain, backendType: 'extension', backendData: 'a<b' },
      { 'backend-type': 'extension', 'backend-data': '"a\\u003cb"', 'public-ip': A },
    ],
  ])('of %s are those of flannel, and are read back', async (_, config, attributes, expected) => {
    const { cluster, store } = clusterWith([IPV6, IPV4])
    const lease = await store.acquire({ ...request(A, null, config), attributes: () => attributes })
    expect(cluster.annotationsOf('node1')).toEqual(prefixed({ ...expected, 'kube-subnet-manager': 'true' }))
    expect(subnetTexts(lease)).toEqual({ [CONFIG]: [IPV4], [DUAL_CONFIG]: [IPV4, IPV6], [IPV6_CONFIG]: [IPV6] }[config])
    expect(await store.read(lease)).toEqual(lease)
  })

  test('are patched only where they differ, and those of other programs stay', async () => {
    const { cluster, store } = clusterWith([IPV4], {
      ...vxlanAnnotations('192.0.2.9', MAC),
      ...prefixed({ 'public-ipv6': '::1' }),
      other: 'x',
    })
    const { resourceVersion } = cluster.admin('GET', 'nodes/node1').metadata
    await store.renew(await store.acquire(request(A)))
    expect(cluster.patches).toEqual([
      { metadata: { annotations: prefixed({ 'public-ip': A, 'public-ipv6': null }), resourceVersion } },
    ])
    expect(cluster.annotationsOf('node1')).toEqual({ ...vxlanAnnotations(A, MAC), other: 'x' })
    expect(cluster.log.messages('config-notice')).toEqual([
      expect.stringContaining('(public-ip=192.0.2.9, public-ipv6=::1)'),
    ])
  })

  test('under a prefix with a name give the MAC of the previous run', async () => {
    const { cluster } = clusterWith([IPV4], vxlanAnnotations(A, '0a:00:00:00:00:77', 'org.com/net-'))
    const store = cluster.open('node1', { annotationPrefix: 'org.com/net-' })
    const lease = await store.acquire({ ...request(A), attributes: (existing) => existing!.attributes })
    expect([lease.tunnels[0].vtepMac, cluster.patches]).toEqual([0x0a_00_00_00_00_77, []])
  })

  test('are not written to a Node that was created again between read and write', async () => {
    const { cluster, store } = clusterWith()
    cluster.intercept = ({ patch }) => {
      if (patch === undefined || cluster.patches.length > 1) return undefined
      cluster.admin('DELETE', 'nodes/node1')
      cluster.create(nodeObject('node1', ['10.244.7.0/24']))
    }
    expect(nameOf(await store.acquire(request(A)))).toBe('10.244.7.0/24')
  })

  test('of the operator that are not addresses are refused by name', async () => {
    const { store } = clusterWith([IPV4], prefixed({ 'public-ip-overwrite': 'fd00::1' }))
    await expect(store.readAssignment()).rejects.toMatchObject({
      exitCode: 2,
      message: expect.stringContaining('public-ip-overwrite'),
    })
  })
})

describe('podCIDRs', () => {
  test.each([
    [[IPV4], DUAL_CONFIG, /has no IPv6 podCIDR.*--cluster-cidr/],
    [[IPV6], DUAL_CONFIG, /has no IPv4 podCIDR.*--cluster-cidr/],
    [['10.42.1.0/24'], CONFIG, /10\.42\.1\.0\/24 .* outside Network 10\.244\.0\.0\/16/],
    [['10.244.0.0/15'], CONFIG, /outside Network/],
  ])('%j that do not fit %s end the start before any write', async (podCidrs, config, message) => {
    const { cluster, store } = clusterWith(podCidrs)
    await expect(store.acquire(request(A, null, config))).rejects.toMatchObject({
      exitCode: 2,
      oneLine: expect.stringMatching(message),
    })
    expect(cluster.patches).toEqual([])
  })

  test('precede a podCIDR that differs, with one warning; a podCIDR alone counts', async () => {
    const cluster = new MemoryCluster()
    cluster.create(
      { metadata: { name: 'a' }, spec: { podCIDR: '10.244.9.0/24', podCIDRs: [IPV4] } },
      { metadata: { name: 'b' }, spec: { podCIDR: IPV4 } },
    )
    const store = cluster.open('a')
    for (const one of [store, store, cluster.open('b')])
      expect((await one.readAssignment()).subnets).toMatchObject([{ address: 0x0af40100 }])
    expect(cluster.log.messages('config-notice')).toEqual([expect.stringContaining('10.244.9.0/24')])
  })

  test('of a family that is not enabled are named once by a successor, whose start has not read them', async () => {
    const { cluster, store } = clusterWith([IPV4, IPV6])
    const own = await store.acquire(request(A))
    const ofFirst = collectNews(store, own)
    await cluster.clock.advance(0)
    expect(cluster.log.messages('config-notice')).toEqual([])
    const ofSuccessor = collectNews(cluster.open('node1'), own)
    await cluster.clock.advance(0)
    cluster.annotate('node1', { other: 'x' })
    await cluster.clock.advance(0)
    expect(cluster.log.messages('config-notice')).toEqual([expect.stringMatching(/podCIDR fd00:.* EnableIPv6/)])
    await Promise.all([ofFirst.stop(), ofSuccessor.stop()])
  })

  test('are awaited without polling', async () => {
    const cluster = new MemoryCluster()
    const waiting = cluster
      .open('node1')
      .awaitAssignment(new AbortController().signal)
      .then(() => cluster.clock.bootMs())
    cluster.create(flannelNode(2), nodeObject('node1', []))
    await cluster.clock.advance(30_000)
    cluster.admin('PATCH', 'nodes/node1', nodeObject('node1', [IPV4]))
    expect([await waiting, cluster.verbs]).toEqual([30_000, ['list', 'watch']])
  })

  test('make SubnetLen and its bounds ineffective, with one warning', async () => {
    const { cluster, store } = clusterWith()
    writeFileSync(
      cluster.netConfigPath,
      '{"Network":"10.244.0.0/16","subnetlen":31,"SubnetMin":"1.1.1.1","IPv6SubnetMax":7}',
    )
    for (let read = 0; read < 2; read++) expect(parseNetworkConfig(await store.readNetworkConfig()).ipv4).not.toBeNull()
    expect(cluster.log.messages('config-notice')).toEqual([expect.stringContaining('ignored subnetlen, SubnetMin')])
  })
})

describe('peers', () => {
  async function following(...nodes: ReturnType<typeof nodeObject>[]) {
    const { cluster, store } = clusterWith([IPV4, IPV6])
    const own = await store.acquire({ ...request(A, null, DUAL_CONFIG), attributes: () => dualLease(1).attributes })
    cluster.create(...nodes)
    const { news } = collectNews(store, own)
    const latest = async () => {
      await cluster.clock.advance(0)
      const last = news.at(-1)
      return last?.type === 'snapshot'
        ? { peers: last.leases.filter(({ nodeName }) => nodeName !== 'node1'), unreadable: last.unreadable }
        : expect.unreachable()
    }
    return { cluster, latest, news }
  }

  test('have the families of their podCIDRs; a change in one family is seen', async () => {
    const dual = nodeObject(
      'dual',
      ['fd00:10:244:3::/64', '10.244.3.0/24', '10.244.4.0/24'],
      flannelNode(3).metadata.annotations,
    )
    const { cluster, latest } = await following(flannelNode(2), dual)
    expect((await latest()).peers.map(subnetTexts)).toEqual([
      ['10.244.2.0/24'],
      ['10.244.3.0/24', 'fd00:10:244:3::/64'],
    ])
    cluster.annotate('dual', prefixed({ 'public-ipv6': '2001:db8::3' }))
    expect(formatAddress((await latest()).peers[1]!.attributes.publicIpv6!)).toBe('2001:db8::3')
  })

  test.each([
    ['a', 'b'],
    ['b', 'a'],
  ])('with one podCIDR have the same order on every daemon: %s before %s', async (...names) => {
    const { latest } = await following(
      ...names.map((name, index) => nodeObject(name, ['10.244.2.0/24'], flannelNode(2 + index).metadata.annotations)),
    )
    expect((await latest()).peers.map(({ nodeName }) => nodeName)).toEqual(['a', 'b'])
  })

  test('carry the addresses of their Nodes, and a change of them is news', async () => {
    const { cluster, latest, news } = await following(flannelNode(2))
    const report = async (...listed: string[]) => {
      const addresses = listed.map((one) => ({ type: one.split(' ')[0], address: one.split(' ')[1] }))
      cluster.admin('PATCH', 'nodes/node2/status', { status: { addresses } })
      return [(await latest()).peers[0]!.nodeAddresses?.map(formatAddress), news.length]
    }
    expect(await report('Hostname 192.0.2.7', 'InternalIP none')).toEqual([undefined, 1])
    const both = ['InternalIP 198.51.100.2', 'ExternalIP 2001:db8::2']
    expect(await report(...both, 'ExternalIP 198.51.100.2')).toEqual([['198.51.100.2', '2001:db8::2'], 2])
    expect(await report(...both.reverse())).toEqual([['198.51.100.2', '2001:db8::2'], 2])
    expect(await report()).toEqual([undefined, 3])
  })

  test('leave with the annotation kube-subnet-manager; status reports and Nodes without it cause no news', async () => {
    const { cluster, latest, news } = await following(flannelNode(2))
    await latest()
    cluster.create(nodeObject('bare', ['10.244.3.0/24']))
    cluster.admin('PATCH', 'nodes/node2/status', { status: { conditions: [{ type: 'Ready' }] } })
    await latest()
    expect(news).toHaveLength(1)
    cluster.annotate('node2', prefixed({ 'kube-subnet-manager': 'True' }))
    expect(await latest()).toEqual({ peers: [], unreadable: [] })
  })

  test.each([
    [{ 'public-ip': null }, /public-ip is missing/],
    [{ 'public-ip': '\u001b[2J' }, /public-ip is not an address of the right IP version: "\\x1b/],
    [{ 'backend-data': '{' }, /backend-data is not JSON/],
    [{ 'backend-data': `${'['.repeat(30_000)}${']'.repeat(30_000)}` }, /backend-data is not JSON/],
    [{ 'backend-data': `"${'x'.repeat(100_000)}"` }, /backend-data has more than 64 KiB/],
  ])('with broken annotations keep their last lease, and are named: %#', async (broken, why) => {
    const { cluster, latest } = await following(flannelNode(2))
    const { peers } = await latest()
    cluster.annotate('node2', prefixed(broken))
    expect(await latest()).toMatchObject({
      peers,
      unreadable: [{ name: 'node/node2', why: expect.stringMatching(why) }],
    })
  })
})

describe('the own Node', () => {
  async function running() {
    const { cluster, store } = clusterWith()
    const managed = startManager(await store.acquire(request(A)), { store, clock: cluster.clock, log: cluster.log })
    await cluster.clock.advance(0)
    return { cluster, store, ...managed }
  }

  test.each([
    { 'backend-data': '{"VNI":1,"VtepMAC":"0a:00:00:00:00:99"}' },
    { 'public-ip': '192.0.2.99' },
    { 'public-ip': 'none' },
    { 'kube-subnet-manager': null },
  ])('gets its annotations back after %j, at most twice in half a minute', async (change) => {
    const { cluster, manager, losses } = await running()
    for (let round = 0; round < 20; round++) {
      cluster.annotate('node1', prefixed(change))
      await cluster.clock.advance(1000)
      if (round === 0) expect(cluster.annotationsOf('node1')).toEqual(vxlanAnnotations(A, MAC))
    }
    expect([cluster.patches.length, manager.report().unpublished?.message]).toEqual([
      2,
      'another program keeps overwriting the lease of this node',
    ])
    await cluster.clock.advance(30_000)
    expect([cluster.annotationsOf('node1'), manager.report().unpublished, losses]).toEqual([
      vxlanAnnotations(A, MAC),
      null,
      [],
    ])
  })

  test('loses its subnet at once when it gets another podCIDR, also right after a repair', async () => {
    const { cluster, losses } = await running()
    for (const podCidr of [IPV4, '10.244.8.0/24']) {
      expect(losses).toEqual([])
      cluster.admin('DELETE', 'nodes/node1')
      cluster.create(nodeObject('node1', [podCidr]))
      await cluster.clock.advance(0)
    }
    expect(losses).toMatchObject([{ message: expect.stringContaining('has the podCIDR 10.244.8.0/24 now') }])
  })

  test('loses its subnet to another Node only when it is gone itself', async () => {
    const { cluster, losses } = await running()
    cluster.create(nodeObject('twin', [IPV4], flannelNode(2).metadata.annotations))
    for (const change of [{ 'public-ip': '192.0.2.99' }, { 'kube-subnet-manager': null }]) {
      cluster.annotate('node1', prefixed(change))
      await cluster.clock.advance(31_000)
    }
    expect([losses, cluster.annotationsOf('node1')]).toEqual([[], vxlanAnnotations(A, MAC)])
    cluster.admin('DELETE', 'nodes/node1')
    await cluster.clock.advance(1000)
    expect(losses).toMatchObject([{ message: expect.stringContaining('belongs to twin') }])
  })

  test.each([-1, 1])('is neither renewed nor expires, also when the clock is wrong by %i year', async (years) => {
    const { cluster, manager } = await running()
    cluster.clock.stepWall(years * 365 * 86_400_000)
    cluster.clock.suspend(2 * 86_400_000)
    await cluster.clock.advance(120_000)
    expect([manager.report().state, cluster.patches.length]).toEqual(['held', 1])
  })

  test('gets its condition once a refusal has ended, and only once', async () => {
    const { cluster, store } = await running()
    cluster.model.rules = shippedRules('patch')
    await store.publishReady()
    cluster.model.rules = shippedRules()
    await cluster.clock.advance(120_000)
    await store.publishReady()
    expect(cluster.admin('GET', 'nodes/node1').status.conditions).toMatchObject([
      { lastTransitionTime: '2026-01-01T00:00:30Z' },
    ])
    expect(cluster.patches).toHaveLength(3)
  })

  test('gets its condition again when it is restored with its annotations', async () => {
    const { cluster, store } = await running()
    await store.publishReady()
    cluster.admin('DELETE', 'nodes/node1')
    cluster.create(nodeObject('node1', [IPV4], vxlanAnnotations(A, MAC)))
    await cluster.clock.advance(0)
    expect(cluster.admin('GET', 'nodes/node1').status.conditions).toHaveLength(1)
  })

  test('gets one warning when an annotation chooses another address while the daemon runs', async () => {
    const { cluster } = await running()
    for (const change of [prefixed({ 'node-public-ip': '192.0.2.9' }), { other: 'x' }]) {
      cluster.annotate('node1', change)
      await cluster.clock.advance(0)
    }
    expect(cluster.log.messages('config-notice')).toEqual([
      expect.stringContaining('(node-public-ip=192.0.2.9): restart'),
    ])
  })

  test('gets one warning when the condition of another program is replaced', async () => {
    const { cluster, store } = await running()
    const conditions = [{ type: 'NetworkUnavailable', status: 'False', reason: 'RouteCreated' }]
    cluster.admin('PATCH', 'nodes/node1/status', { status: { conditions } })
    for (let round = 0; round < 2; round++) await store.publishReady()
    expect(cluster.log.messages('config-notice')).toEqual([expect.stringContaining('(RouteCreated)')])
  })

  test('gets no condition with --set-node-network-unavailable=false', async () => {
    const { cluster } = clusterWith()
    await cluster.open('node1', { setsNodeCondition: false }).publishReady()
    expect(cluster.requests).toEqual([])
  })
})

describe('the config file', () => {
  test('is read in UTF-16 with a comment and a trailing comma', async () => {
    const { cluster, store } = clusterWith()
    writeFileSync(cluster.netConfigPath, '\ufeff{ // pods\r\n"Network":"10.244.0.0/16", "SubnetLen": 31,}', 'utf16le')
    expect(JSON.parse(await store.readNetworkConfig())).toEqual({ Network: '10.244.0.0/16', SubnetLen: 0 })
  })

  test('past its limit is invalid, and not awaited', async () => {
    const { cluster, store } = clusterWith()
    truncateSync(cluster.netConfigPath, 700 * 2 ** 20)
    await expect(store.readNetworkConfig()).rejects.toMatchObject({
      code: 'config-invalid',
      message: expect.stringContaining('more than 256 KiB'),
    })
  })
})

test('with the backend alloc no Node is listed or watched, and the own Node is still awaited and repaired', async () => {
  const config = '{"Network":"10.244.0.0/16","Backend":{"Type":"alloc"}}'
  const { cluster, store } = clusterWith([])
  writeFileSync(cluster.netConfigPath, config)
  cluster.create(flannelNode(2))
  const assigned = store.awaitAssignment(new AbortController().signal)
  await cluster.clock.advance(10_000)
  cluster.admin('PATCH', 'nodes/node1', nodeObject('node1', [IPV4]))
  await Promise.all([assigned, cluster.clock.advance(3000)])
  const attributes = () => ({ publicIp: attributesOf(A).publicIp, publicIpv6: null, backendType: '' })
  const lease = await store.acquire({ ...request(A, null, config), attributes })
  const { losses } = startManager(lease, { store, clock: cluster.clock, log: cluster.log })
  const written = cluster.annotationsOf('node1')
  await cluster.clock.advance(1000)
  cluster.annotate('node1', prefixed({ 'public-ip': '192.0.2.99' }))
  await cluster.clock.advance(60_000)
  expect([cluster.annotationsOf('node1'), losses]).toEqual([written, []])
  const { news } = collectNews(store, lease)
  cluster.setOutage(true)
  await cluster.clock.advance(60_000)
  cluster.setOutage(false)
  await cluster.clock.advance(8000)
  expect(news.map(({ type }) => type).slice(-2)).toEqual(['disconnected', 'snapshot'])
  expect(cluster.requests.filter(({ path }) => !path.startsWith('/api/v1/nodes/node1'))).toEqual([])
})
