// Every way to a pod of the test cluster, and out of one. Each server answers with its name and the client's address, so a
// wrong NAT fails as a lost packet does.
import { expect } from 'vitest'
import type { IpFamily } from '../../../src/base/ip-family.ts'
import { withPort } from '../../../src/base/text.ts'
import { attempt } from '../../../src/host/command.ts'
import { HOST_ADDRESS, type HostName, OUTSIDE } from './addresses.ts'
import type { Cluster } from './cluster.ts'
import { PATIENCE_MS } from './until.ts'
import { HOST_PORT, LOCAL_NODE_PORT, NODE_PORT, startWorkloads, type Workloads, whoServer } from './workloads.ts'

/** `on`: `--ip-masq`. `except-nodes`: with `--ip-masq-exclude` for the network of the nodes. `off`: neither flag. */
export type Masquerade = 'on' | 'except-nodes' | 'off'

type Client = 'web1' | 'web2' | HostName
type Path = readonly [name: string, client: Client, address: string, port: number, answer: string]

const SERVER_PORT = 8000
const NO_ANSWER = 'no answer'

function pathsOf(family: IpFamily, pods: Workloads, masquerade: Masquerade): Path[] {
  const web1 = pods.web1.addresses[family]
  const web2 = pods.web2.addresses[family]
  const service1 = pods.web1.clusterIps[family]
  const service2 = pods.web2.clusterIps[family]
  const node1 = HOST_ADDRESS.node1[family]
  const node2 = HOST_ADDRESS.node2[family]
  const control = HOST_ADDRESS.control[family]
  // The overlay device of a node has the first address of its subnet, and cni0 has the second.
  const overlayOf = (pod: string) => pod.replace(/\w+$/, family === 'ipv4' ? '0' : '')
  const bridgeOf = (pod: string) => pod.replace(/\w+$/, '1')
  // Without --ip-masq the plugin `bridge` masquerades all traffic that leaves the subnet of the node, as with flannel.
  const seenByPods = (pod: string) => (masquerade === 'off' ? overlayOf(pod) : pod)
  const seenByNodes = masquerade === 'except-nodes' ? web1 : node1
  return [
    ['pod to pod', 'web1', web2, 80, `web2 ${seenByPods(web1)}`],
    ['pod to pod, back', 'web2', web1, 80, `web1 ${seenByPods(web2)}`],
    ['pod to ClusterIP', 'web1', service2, 80, `web2 ${seenByPods(web1)}`],
    ['pod to its own ClusterIP', 'web1', service1, 80, `web1 ${bridgeOf(web1)}`],
    ['pod to the other node', 'web1', node2, SERVER_PORT, `node2 ${seenByNodes}`],
    ['pod to the outside', 'web1', OUTSIDE[family], SERVER_PORT, `control ${node1}`],
    ['node to remote pod', 'node1', web2, 80, `web2 ${overlayOf(web1)}`],
    ['node to ClusterIP of a remote pod', 'node1', service2, 80, `web2 ${overlayOf(web1)}`],
    ['NodePort, node of the pod', 'control', node2, NODE_PORT, `web2 ${bridgeOf(web2)}`],
    ['NodePort, other node', 'control', node1, NODE_PORT, `web2 ${overlayOf(web1)}`],
    ['local NodePort, node of the pod', 'control', node2, LOCAL_NODE_PORT, `web2 ${control}`],
    ['local NodePort, other node', 'control', node1, LOCAL_NODE_PORT, NO_ANSWER],
    ['local NodePort, from a pod to its node', 'web1', node1, LOCAL_NODE_PORT, `web2 ${seenByPods(web1)}`],
    ['local NodePort, from a pod to the other node', 'web1', node2, LOCAL_NODE_PORT, `web2 ${seenByNodes}`],
    ['local NodePort, from the other node itself', 'node1', node1, LOCAL_NODE_PORT, `web2 ${overlayOf(web1)}`],
    ['hostPort from the outside', 'control', node2, HOST_PORT, `web2 ${control}`],
    ['hostPort from a remote pod', 'web1', node2, HOST_PORT, `web2 ${seenByNodes}`],
    ['hostPort from its own pod', 'web2', node2, HOST_PORT, `web2 ${bridgeOf(web2)}`],
  ]
}

/** Starts the pods and servers that are missing, and tries each path in each family of the cluster. */
export async function expectAllPaths(cluster: Cluster, masquerade: Masquerade): Promise<void> {
  const pods = await startWorkloads(cluster)
  for (const host of ['control', 'node2'] as const) {
    const listeners = await cluster.on(host, ['ss', '--no-header', '--listening', '--tcp', `sport = :${SERVER_PORT}`])
    if (listeners === '') cluster.startOn(host, whoServer(host, `${cluster.folder}/www-${host}`, SERVER_PORT))
  }
  const enter = (client: Client) =>
    client === 'web1' || client === 'web2' ? pods[client].enter : ['nsenter', `--net=${cluster.procOf(client)}/ns/net`]
  const paths = cluster.families.flatMap((family) =>
    pathsOf(family, pods, masquerade).map(([name, client, address, port, answer]) => ({
      name: `${family}: ${name}`,
      answer,
      ask: () => ask(enter(client), withPort(address, port), answer === NO_ANSWER ? 1 : 5),
    })),
  )
  // kube-proxy writes its rules some time after a pod is ready. One round must get all answers right.
  const wrongAnswers = async () => {
    const answers = await Promise.all(paths.map((path) => path.ask()))
    return paths.flatMap(({ name, answer }, index) =>
      answers[index] === answer ? [] : `${name}: ${answers[index]}, not ${answer}`,
    )
  }
  await expect.poll(wrongAnswers, { timeout: PATIENCE_MS / 3, interval: 500 }).toEqual([])
}

async function ask(enter: readonly string[], server: string, seconds: number): Promise<string> {
  const wget = ['busybox', 'wget', '-q', '-Y', 'off', '-O', '-', `http://${server}/cgi-bin/who`]
  const { stdout } = await attempt(['timeout', String(seconds), ...enter, ...wget], { timeoutMs: PATIENCE_MS })
  return stdout.replace(/::ffff:|[[\]]/g, '').trim() || NO_ANSWER
}
