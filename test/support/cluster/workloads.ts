// The pods of the test cluster: on each node a web server that answers with its name and the client's address.
import { type ByFamily, byFamily, type NodeName } from './addresses.ts'
import type { Cluster } from './cluster.ts'
import { IMAGES } from './images.ts'
import type { Pod } from './install.ts'
import { until } from './until.ts'

export const HOST_PORT = 8080
/** The node port of web2, and that of its Service with `externalTrafficPolicy: Local`. */
export const NODE_PORT = 30002
export const LOCAL_NODE_PORT = 30003

const DEFAULT_NAMESPACE = '/api/v1/namespaces/default'

export interface Workload {
  readonly addresses: ByFamily
  readonly clusterIps: ByFamily
  /**
   * Put before a command, it runs a program of the machine in the pod's network namespace. That program gets the CPU
   * even when the node is busy, unlike one in a BestEffort container.
   */
  readonly enter: readonly string[]
}

export interface Workloads {
  readonly web1: Workload
  readonly web2: Workload
}

/** Returns the command of a server whose page /cgi-bin/who is the name and the client's address. */
export function whoServer(name: string, folder: string, port: number): string[] {
  const script = `mkdir -p "$1/cgi-bin"
    printf '#!/bin/sh\\necho; echo %s $REMOTE_ADDR\\n' "$0" >"$1/cgi-bin/who"
    chmod +x "$1/cgi-bin/who"
    exec busybox httpd -f -p "$2" -h "$1"`
  return ['sh', '-ec', script, name, folder, String(port)]
}

const OBJECTS: Readonly<Record<keyof Workloads, readonly object[]>> = {
  web1: [webPod('web1', 'node1'), service('web1', 'web1', { ports: [{ port: 80 }] })],
  web2: [
    webPod('web2', 'node2'),
    service('web2', 'web2', { type: 'NodePort', ports: [{ port: 80, nodePort: NODE_PORT }] }),
    service('web2-local', 'web2', {
      type: 'NodePort',
      externalTrafficPolicy: 'Local',
      ports: [{ port: 80, nodePort: LOCAL_NODE_PORT }],
    }),
  ],
}

/** Creates the pods and Services that are missing, and waits until the pods run. */
export async function startWorkloads(cluster: Cluster): Promise<Workloads> {
  await apply(cluster, [...OBJECTS.web1, ...OBJECTS.web2])
  return {
    web1: await until('the pod web1', () => running(cluster, 'web1')),
    web2: await until('the pod web2', () => running(cluster, 'web2')),
  }
}

/** As `startWorkloads`, for one pod. */
export async function startWorkload(cluster: Cluster, name: keyof Workloads): Promise<Workload> {
  await apply(cluster, OBJECTS[name])
  return until(`the pod ${name}`, () => running(cluster, name))
}

async function apply(cluster: Cluster, items: readonly object[]): Promise<void> {
  await cluster.kubectl(
    ['apply', '--validate=false', '--filename=-'],
    JSON.stringify({ apiVersion: 'v1', kind: 'List', items }),
  )
}

/** Deletes the pods, and keeps their Services. */
export async function deleteWorkloads(cluster: Cluster): Promise<void> {
  await cluster.kubectl(['delete', 'pods', 'web1', 'web2', '--ignore-not-found'])
}

/** Resolves with the path of a pod's network namespace, if the pod runs. */
export async function namespaceOfPod(cluster: Cluster, name: string): Promise<string | undefined> {
  const { spec, status }: Pod = JSON.parse(await cluster.read(`${DEFAULT_NAMESPACE}/pods/${name}`))
  if (status.containerStatuses?.[0]?.ready !== true || status.podIPs === undefined) return undefined
  // After a reboot the API server still shows the old pod, but no namespace has its address.
  const listing = await cluster.on(spec.nodeName, ['ip', '-all', 'netns', 'exec', 'ip', '-brief', 'address'])
  const namespace = listing.split('netns: ').find((section) => section.includes(` ${status.podIPs?.[0]?.ip}/`))
  if (namespace === undefined) return undefined
  return `${cluster.procOf(spec.nodeName)}/root/run/netns/${namespace.split('\n')[0]}`
}

async function running(cluster: Cluster, name: string): Promise<Workload | undefined> {
  const netns = await namespaceOfPod(cluster, name)
  if (netns === undefined) return undefined
  const { status }: Pod = JSON.parse(await cluster.read(`${DEFAULT_NAMESPACE}/pods/${name}`))
  const { clusterIPs } = JSON.parse(await cluster.read(`${DEFAULT_NAMESPACE}/services/${name}`)).spec
  return {
    addresses: byFamily(status.podIPs!.map(({ ip }) => ip)),
    clusterIps: byFamily(clusterIPs),
    enter: ['nsenter', `--net=${netns}`],
  }
}

export function webPod(name: string, nodeName: NodeName, hostPort = HOST_PORT): object {
  const container = {
    name,
    image: IMAGES.tools,
    command: whoServer(name, '/tmp', 80),
    ports: [{ containerPort: 80, hostPort }],
  }
  return {
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name, labels: { app: name } },
    spec: { nodeName, dnsPolicy: 'Default', terminationGracePeriodSeconds: 1, containers: [container] },
  }
}

function service(name: string, app: string, spec: object): object {
  return {
    apiVersion: 'v1',
    kind: 'Service',
    metadata: { name },
    spec: { ipFamilyPolicy: 'PreferDualStack', selector: { app }, ...spec },
  }
}
