// The steps of docs/k3s.md for a whole cluster, on nodes that are laid out as those of k3s. Each test starts where the one before
// it ended: the undo of the new cluster leaves a cluster with k3s's own flannel.
import { expect, test } from 'vitest'
import { isInstalled, run } from '../../src/host/command.ts'
import { NODES, type NodeName, POD_NETWORK } from '../support/cluster/addresses.ts'
import { clusterUnderTest } from '../support/cluster/cluster-under-test.ts'
import { inDaemonPod, rolledOut } from '../support/cluster/install.ts'
import { nodeInventory } from '../support/cluster/inventory.ts'
import { BOARD, K3S_POD_NETWORK, K3sImitation, SERVER } from '../support/cluster/k3s-imitation.ts'
import { expectAllPaths } from '../support/cluster/paths.ts'
import { until } from '../support/cluster/until.ts'
import { deleteWorkloads, startWorkload, startWorkloads } from '../support/cluster/workloads.ts'
import { TaskPage } from '../support/docs/task-page.ts'

const INSTALL = 'The whole cluster'
const NO_FLANNELD = 'there is no flanneld in PATH'

const page = new TaskPage('docs/k3s.md')
let k3s: K3sImitation
const cluster = clusterUnderTest({ podNetwork: { ...POD_NETWORK, ipv4: K3S_POD_NETWORK } }, async (started) => {
  k3s = await K3sImitation.on(started)
})

/** Runs a step on each of the nodes, and returns its output. */
async function step(title: string, number: number, nodes: readonly NodeName[] = [SERVER]): Promise<string> {
  let output = ''
  for (const node of nodes) output += await k3s.run(node, page.commands(title, number))
  return output
}

async function overlayDevice(node: NodeName) {
  const [link] = JSON.parse(await cluster().on(node, ['ip', '-json', '-details', 'link', 'show', 'flannel.1']))
  return { kind: link.linkinfo.info_kind, index: link.ifindex, mac: link.address }
}

/** A device or a pod that is made again differs in this. */
async function deviceAndPodOfServer() {
  const { addresses, enter } = await startWorkload(cluster(), 'web1')
  return { device: await overlayDevice(SERVER), addresses, enter }
}

async function expectMixedCluster(): Promise<void> {
  expect((await overlayDevice(SERVER)).kind).toBe('vxlan')
  expect((await overlayDevice(BOARD)).kind).toBe('tun')
  await expectAllPaths(cluster(), 'on')
}

async function unavailableNodes(): Promise<number> {
  const { items } = JSON.parse(await cluster().read('/api/v1/nodes'))
  return items.filter(({ status }) => status.conditions.some(({ reason }) => reason === 'FlannelIsDown')).length
}

async function taints(): Promise<string> {
  return cluster().kubectl(['get', 'nodes', '--output=jsonpath={..taints[*].key}'])
}

test('the undo of an install with the wrong podCidr leaves no node tainted', async () => {
  await step(INSTALL, 2)
  for (const node of NODES) await k3s.restart(node)
  await step(INSTALL, 1, NODES)
  const install = page.commands(INSTALL, 5).replace(/\n.*rollout status.*/, ' --set podCidr=10.99.0.0/16')
  await k3s.run(SERVER, install)
  await until('the failure of both daemons', async () => (await unavailableNodes()) === NODES.length)
  await until('the taint', async () => (await taints()).includes('network-unavailable'))

  for (const number of [2, 3]) await step('Undo', number)
  expect(await unavailableNodes()).toBe(0)
  await until('the end of the taint', async () => !(await taints()).includes('network-unavailable'))
})

test('without a registry the manifest alone starts the daemons, whose doctor names a missing CNI plugin', async () => {
  const manifests = '/var/lib/rancher/k3s/server/manifests'
  for (const number of [1, 2]) await step('Without a registry', number)
  await k3s.run(SERVER, `kubectl apply -f ${manifests}`)
  await rolledOut(cluster())

  await k3s.run(BOARD, 'rm /opt/cni/bin/{bridge,loopback}')
  const findings = await inDaemonPod(cluster(), BOARD, ['sh', '-c', 'flannelette doctor || true'])
  expect(findings).toContain('missing in /opt/cni/bin: bridge, loopback')
  await k3s.run(SERVER, `kubectl delete -f ${manifests}`)
})

test('a new cluster: the board forwards in userspace, the other node in the kernel, and every path works', async () => {
  await step(INSTALL, 1, NODES)
  await step(INSTALL, 5)

  const printed = await Promise.all(NODES.map((node) => inDaemonPod(cluster(), node, ['flannelette', 'status'])))
  const statuses = printed.join('').replace(/\s+/g, ' ')
  expect(statuses).toContain('kernel dataplane (auto: this kernel has vxlan devices)')
  expect(statuses).toMatch(/userspace dataplane, \w+ \(auto: this kernel has no vxlan devices\)/)
  await expectMixedCluster()
  expect((await startWorkload(cluster(), 'web2')).addresses.ipv4).toMatch(/^10\.42\./)
  for (const node of NODES) await inDaemonPod(cluster(), node, ['flannelette', 'doctor'])
})

test("the undo gives the device and the pod to k3s's flannel, and leaves no file of ours", async (context) => {
  context.skip(!isInstalled('flanneld'), NO_FLANNELD)
  const before = await deviceAndPodOfServer()
  // `kubectl drain` refuses a pod without a controller.
  await cluster().kubectl(['delete', 'pod', 'web2'])

  for (const number of [1, 2, 3]) await step('Undo', number)
  await step('Undo', 4, NODES)
  await step('Undo', 5)
  await step('Remove the board', 1, [BOARD])
  await step('Remove the board', 2)

  const entries =
    'ip route show dev flannel.1; ip -4 neighbour show dev flannel.1 nud permanent; bridge fdb show dev flannel.1'
  await expect.poll(() => k3s.run(SERVER, entries), { timeout: 60_000 }).toBe('')
  expect(await deviceAndPodOfServer()).toEqual(before)
  const ours = /^(file \/(etc|opt|var)\/|process ).*(flannelette|\/etc\/cni\/.*flannel|bin\/flannel$)/
  const lines = (await nodeInventory(cluster(), SERVER)).filter((line) => !line.includes('/var/lib/rancher/'))
  expect(lines.filter((line) => ours.test(line))).toEqual([])
  await deleteWorkloads(cluster())
})

test('an existing cluster: the board joins, and the other node keeps its device and its pod', async (context) => {
  context.skip(!isInstalled('flanneld'), NO_FLANNELD)
  // The device and the pod of the server are made by k3s alone, and the board has nothing of the first test.
  await cluster().on(SERVER, ['rm', '-r', '/opt/cni/bin'])
  await cluster().on(SERVER, ['ip', 'link', 'delete', 'flannel.1'])
  await k3s.restart(SERVER)
  const before = await deviceAndPodOfServer()
  await cluster().powerOn(BOARD)
  await until('the Node of the board', () => cluster().read(`/api/v1/nodes/${BOARD}`))
  await cluster().on(BOARD, ['rm', '-r', '/opt/cni/bin'])

  await step(INSTALL, 1, NODES)
  await step(INSTALL, 2)
  await step(INSTALL, 3)
  await step(INSTALL, 4, [BOARD])
  await step(INSTALL, 5)

  // The links must lead to the plugins after an upgrade of k3s, too.
  await k3s.unpack('next-release')
  await expectMixedCluster()
  expect(await deviceAndPodOfServer()).toEqual(before)
  // Our plugin deletes a pod that was made with k3s's config.
  await deleteWorkloads(cluster())
  expect(await nodeInventory(cluster(), SERVER)).not.toContain(
    `file /var/lib/cni/networks/cbr0/${before.addresses.ipv4}`,
  )
})

test('after the undo, a board that is the only server runs pods that reach the other node', async (context) => {
  context.skip(!isInstalled('flanneld'), NO_FLANNELD)
  const title = 'A board that is the only server'
  const agent = SERVER
  k3s.server = BOARD
  await step(INSTALL, 2, [BOARD])

  for (const number of [1, 2, 3]) await step('Undo', number, [BOARD])
  await step('Undo', 4, NODES)
  for (const number of [1, 2]) await step(title, number, [BOARD])
  await k3s.run(agent, page.commands(title, 2).replace('restart k3s', 'restart k3s-agent'))
  await step(title, 3, [BOARD])

  const { web1, web2 } = await startWorkloads(cluster())
  await run([...web1.enter, 'ping', '-c', '1', '-w', '30', web2.addresses.ipv4])
  await until('nodes without a taint', async () => (await taints()) === '')
  // k3s-board.test.ts has the other steps.
  expect(page.unused.filter((name) => !/^(Change only|Undo the change of) the board/.test(name))).toEqual([])
})
