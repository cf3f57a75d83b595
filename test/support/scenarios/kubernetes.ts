// Daemons in a Kubernetes cluster: the life of a Node, and the faults of the API server.
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname } from 'node:path'
import { expect, test } from 'vitest'
import { CONFIG, KERNEL_OVERLAY, kernelVtepOn, stateOf } from '../etcd/etcd-network.ts'
import { ip } from '../host/own-namespace.ts'
import type { ApiServer } from '../kubernetes/api-server.ts'
import { ClusterNetwork, commandOn, expectPing } from '../kubernetes/cluster-network.ts'
import { flannelNode, nodeObject, prefixed, shippedRules, vxlanAnnotations } from '../kubernetes/objects.ts'
import { linkKindOf, networkStateOf, type RunningDaemon } from '../lab/daemon-under-test.ts'

type Server = () => ApiServer

/** Deadlines, milliseconds: for a change in the cluster, and for the first request after an outage. */
const CHANGE_MS = 2000
const RECONNECT_MS = 8000

export const within = (dueMs: number) => ({ timeout: 3 * dueMs, interval: 20 })
export const peersOf = (daemon: RunningDaemon) => daemon.status?.peers.map(({ nodeName }) => nodeName)
const codesOf = (daemon: RunningDaemon) => daemon.status?.conditions?.map(({ code }) => code)

export function nodeLifeScenarios(server: Server): void {
  test('nodes start, join, change and leave; status, ping and doctor know their names', async () => {
    const network = await ClusterNetwork.around(server())
    const { first, one, two } = await network.twoNodes()
    await expectPing(first, two.overlayAddress)
    expect(await server().annotationsOf('node1')).toEqual(vxlanAnnotations('192.0.2.1', one.status!.node!.mac))
    expect(readFileSync(first.subnetFile, 'utf8')).toContain('FLANNEL_SUBNET=10.244.1.1/24\n')
    await server().create(flannelNode(3), nodeObject('bare', ['10.244.4.0/24']))
    await expect.poll(() => peersOf(one), within(CHANGE_MS)).toEqual(['node2', 'node3'])
    await server().annotate('node3', vxlanAnnotations('192.0.2.33', '0a:00:00:00:00:33'))
    await expect
      .poll(() => one.status?.peers[1], within(CHANGE_MS))
      .toMatchObject({ publicIp: '192.0.2.33', vtepMac: '0a:00:00:00:00:33' })
    await server().call('DELETE', 'nodes/node3')
    await expect.poll(() => peersOf(one), within(CHANGE_MS)).toEqual(['node2'])
    expect((await commandOn(first, 'status')).output).toMatch(
      /node1 is ready.* flannelette ping node2 .* NODE PEER .* node2 192\.0\.2\.2 /,
    )
    expect(await commandOn(first, 'ping', 'node2', '-c', '1')).toMatchObject({ exitCode: 0 })
    expect((await commandOn(first, 'ping', 'bare')).output).toContain('kubectl describe node bare')
    expect((await commandOn(first, 'doctor', '-v')).output).toContain('the podCIDR of the Node node1')
    expect(one.warnings).toEqual([])
  })

  test('a node waits for its podCIDR without device and subnet.env, and doctor names the flag', async () => {
    const network = await ClusterNetwork.around(server())
    const host = await network.host(1, [])
    mkdirSync(dirname(host.subnetFile), { recursive: true })
    writeFileSync(host.subnetFile, 'FLANNEL_NETWORK=10.244.0.0/16\nFLANNEL_SUBNET=10.244.9.1/24\n')
    const daemon = network.start(host)
    await daemon.logged('subnet-unassigned')
    expect((await commandOn(host, 'doctor')).output).toMatch(/node1 has no podCIDR.*--allocate-node-cidrs/)
    expect(networkStateOf(host)).toMatchObject({ subnetFile: null, links: expect.not.arrayContaining(['flannel.1']) })
    await server().call('PATCH', 'nodes/node1', nodeObject('node1', ['10.244.0.0/25']))
    await stateOf(daemon, 'ready', 5000)
    expect(networkStateOf(host).subnetFile).toContain('FLANNEL_SUBNET=10.244.0.1/25\n')
  })

  test('a deleted Node gets its annotations again; with another podCIDR the daemon ends, and starts with that', async () => {
    const network = await ClusterNetwork.around(server())
    const { first, one, two } = await network.twoNodes()
    await server().call('DELETE', 'nodes/node1')
    await expect
      .poll(() => [peersOf(two), one.status?.conditions?.[0]?.message], within(CHANGE_MS))
      .toEqual([[], expect.stringContaining('node1 does not exist')])
    expect([codesOf(one)?.[0], one.status?.health?.ready]).toEqual(['lease-unpublished', false])
    await server().create(nodeObject('node1', ['10.244.1.0/24']))
    await Promise.all([one.ready(1), two.ready(1)])
    await expect.poll(async () => (await server().call('GET', 'nodes/node1')).status?.conditions).toHaveLength(1)
    await server().call('DELETE', 'nodes/node1')
    await server().create(nodeObject('node1', ['10.244.8.0/24']))
    await expect.poll(() => one.output, within(CHANGE_MS)).toContain('has the podCIDR 10.244.8.0/24 now')
    expect([await one.exited(), existsSync(first.subnetFile)]).toEqual([1, false])
    await network.start(first).ready(1)
    await expectPing(first, two.overlayAddress)
  })

  test('after a crash, a config that does not fit the podCIDR gives way to the last one', async () => {
    const network = await ClusterNetwork.around(server())
    const { first, one, two } = await network.twoNodes()
    await one.end('SIGKILL')
    const restartWith = async (fields: object, reason: string) => {
      writeFileSync(network.netConfigPath, JSON.stringify({ ...JSON.parse(CONFIG), ...fields }))
      const daemon = network.start(first)
      await daemon.logged('config-changed')
      expect(daemon.warnings).toContainEqual(expect.stringMatching(`starting from the persisted lease.*${reason}`))
      await expectPing(first, two.overlayAddress)
      expect(readFileSync(first.subnetFile, 'utf8')).toContain('FLANNEL_NETWORK=10.244.0.0/16\n')
      await daemon.end('SIGKILL')
      return daemon.output
    }
    await restartWith({ EnableIPv6: true, IPv6Network: 'fd00:10:244::/48' }, 'has no IPv6 podCIDR')
    const output = await restartWith({ Network: '10.200.0.0/16' }, 'lies outside Network')
    expect(output).toContain('cannot start with it: the podCIDR 10.244.1.0/24 of the Node node1 lies outside Network')
  })
}

export function addressScenarios(server: Server): void {
  test("a daemon replaces flanneld's device, keeps its MAC, and reaches a kernel VTEP", async () => {
    const network = await ClusterNetwork.around(server())
    const host = await network.host(1)
    ip('-n', host.namespace, ...'link add flannel.1 type vxlan id 1 dstport 8472 dev eth0 nolearning'.split(' '))
    await server().annotate('node1', vxlanAnnotations(host.address, '0a:00:00:00:00:01'))
    const vtep = kernelVtepOn(network.underlay.place(3))
    await server().create(nodeObject('node3', ['10.244.77.0/24'], vxlanAnnotations('192.0.2.3', '02:00:00:00:00:4d')))
    const daemon = network.start(host)
    await daemon.ready(1)
    expect([linkKindOf(host).info_kind, daemon.status?.node?.mac]).toEqual(['tun', '0a:00:00:00:00:01'])
    vtep.addPeer(daemon)
    await expectPing(host, KERNEL_OVERLAY)
  })

  test("a default route that passes over the Node's InternalIP gets one warning, and --iface none", async () => {
    const network = await ClusterNetwork.around(server())
    const host = await network.host(1)
    const addresses = [{ type: 'InternalIP', address: '198.51.100.1' }]
    await server().call('PATCH', 'nodes/node1/status', { status: { addresses } })
    ip('-n', host.namespace, ...'route replace default dev eth0'.split(' '))
    const warningsWith = async (iface: string | null) => {
      network.iface = iface
      const daemon = network.start(host)
      await daemon.ready(0)
      await daemon.end('SIGTERM')
      return daemon.warnings.filter((line) => line.includes('InternalIP 198.51.100.1')).length
    }
    expect([await warningsWith(null), await warningsWith('eth0')]).toEqual([1, 0])
  })

  test('a flag precedes node-public-ip, which selects the address; public-ip-overwrite is only published', async () => {
    const network = await ClusterNetwork.around(server())
    const host = await network.host(1)
    for (const last of [11, 12]) ip('-n', host.namespace, 'address', 'add', `192.0.2.${last}/24`, 'dev', 'eth0')
    let warnings = ''
    const addresses = async (...flags: string[]) => {
      const daemon = network.start(host, flags)
      await daemon.ready(0)
      const bound = daemon.status!.node!.underlayAddress
      await daemon.end('SIGTERM')
      warnings = daemon.output
      return [bound, (await server().annotationsOf('node1'))['flannel.alpha.coreos.com/public-ip']]
    }
    await server().annotate('node1', prefixed({ 'public-ip-overwrite': '203.0.113.5' }))
    expect([await addresses(), await addresses()]).toEqual(Array(2).fill(['192.0.2.1', '203.0.113.5']))
    await server().annotate('node1', prefixed({ 'public-ip-overwrite': null, 'node-public-ip': '192.0.2.11' }))
    network.iface = 'lo'
    expect(await addresses()).toEqual(['192.0.2.11', '192.0.2.11'])
    expect(warnings).toContain('--iface lo has no effect: the annotation node-public-ip 192.0.2.11 selects eth0')
    expect(warnings).toContain('replaced annotations of the Node node1 (public-ip=203.0.113.5')
    network.iface = 'eth0'
    expect(await addresses('--public-ip=192.0.2.12')).toEqual(['192.0.2.12', '192.0.2.12'])
    expect(warnings).toContain('the annotation node-public-ip 192.0.2.11 has no effect')
    await server().annotate('node1', prefixed({ 'node-public-ip': '198.51.100.1' }))
    const refused = network.start(host)
    expect([await refused.exited(), refused.messages.at(-1)]).toEqual([
      1,
      expect.stringContaining('annotation node-public-ip 198.51.100.1'),
    ])
  })
}

export function outageScenarios(server: Server): void {
  test('without the API server nodes forward, also after a restart and a takeover, and resume with it', async () => {
    const network = await ClusterNetwork.around(server())
    const first = await network.host(1)
    const second = await network.host(2)
    await server().create(flannelNode(3))
    await server().annotate('node2', prefixed({ 'public-ip-overwrite': '192.0.2.2' }))
    const one = network.start(first)
    const two = network.start(second)
    await Promise.all([one.ready(2), two.ready(2)])
    await server().stop()
    await stateOf(one, 'degraded', CHANGE_MS)
    expect(codesOf(one)).toContain('store-unreachable')
    await two.end('SIGKILL')
    const restarted = network.start(second)
    await restarted.logged('ready')
    await expectPing(first, '10.244.2.0')
    await server().start()
    await server().call('DELETE', 'nodes/node3')
    for (const daemon of [one, restarted]) await stateOf(daemon, 'ready', RECONNECT_MS)
    await one.ready(1)
    const successor = network.start(first, ['--take-over'])
    expect(await one.exited()).toBe(0)
    await successor.ready(1)
  })

  test('a watch that is cut, and one whose events are gone, lose no Node and cause no outage', async () => {
    const network = await ClusterNetwork.around(server())
    const daemon = network.start(await network.host(1))
    await daemon.ready(0)
    await server().create(flannelNode(2))
    await daemon.ready(1)
    network.cut()
    await server().create(flannelNode(3))
    await expect.poll(() => peersOf(daemon), within(CHANGE_MS)).toEqual(['node2', 'node3'])
    network.cut()
    network.admission = (async () => {
      await server().call('DELETE', 'nodes/node2')
      await server().create(flannelNode(4))
      await server().stop()
      await server().start()
    })()
    await network.admission
    await expect.poll(() => peersOf(daemon), within(RECONNECT_MS)).toEqual(['node3', 'node4'])
    expect(daemon.output).not.toMatch(/\(410: |lease-gone/)
  })

  test('a start waits for a missing right, which doctor names', async () => {
    await server().setRules(shippedRules('patch'))
    const network = await ClusterNetwork.around(server())
    const host = await network.host(1)
    const daemon = network.start(host)
    await daemon.logged('lease-unavailable')
    expect((await commandOn(host, 'doctor')).output).toContain('the verb patch on nodes/status')
    await server().setRules(shippedRules())
    await stateOf(daemon, 'ready', RECONNECT_MS)
  })
}
