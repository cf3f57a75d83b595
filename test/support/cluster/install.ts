// Installs flannelette in the test cluster in the two ways of docs/kubernetes.md, and finds its pods.
import { cpSync, mkdtempSync, readFileSync, writeFileSync } from 'node:fs'
import { parse } from 'yaml'
import { type NodeName, POD_NETWORK } from './addresses.ts'
import type { Cluster } from './cluster.ts'
import { until } from './until.ts'

export const NAMESPACE = 'kube-flannel'
export const DAEMON_SET = 'daemonset/kube-flannel-ds'

const DEPLOY = 'docs/deploy'
const CONTAINER = 'kube-flannel'
const PODS = `/api/v1/namespaces/${NAMESPACE}/pods`

export interface KustomizeOptions {
  /** The folder docs/deploy of another version. */
  readonly deploy?: string
  readonly image?: string
  /** Gets the arguments of the daemon in the manifest, and returns those to use. */
  readonly editArgs?: (args: string[]) => string[]
}

export interface ChartOptions {
  readonly deploy?: string
  /** Arguments of `--set`. */
  readonly set?: readonly string[]
}

/** The fields of a pod that the tests read. */
export interface Pod {
  readonly metadata: { readonly name: string; readonly uid: string; readonly deletionTimestamp?: string }
  readonly spec: { readonly nodeName: NodeName }
  readonly status: {
    readonly podIPs?: readonly { readonly ip: string }[]
    readonly containerStatuses?: readonly { readonly ready: boolean; readonly restartCount: number }[]
  }
}

/** Applies an overlay of the shipped manifests, with the pod networks of the cluster. Does not wait for the pods. */
export async function applyKustomization(cluster: Cluster, options: KustomizeOptions = {}): Promise<void> {
  const overlay = mkdtempSync(`${cluster.folder}/overlay-`)
  cpSync(`${options.deploy ?? DEPLOY}/kubernetes`, `${overlay}/base`, { recursive: true })
  const shipped = (file: string) => parse(readFileSync(`${overlay}/base/${file}`, 'utf8'))
  const replace = (kind: string, path: string, value: unknown) => ({
    target: { kind },
    patch: JSON.stringify([{ op: 'replace', path, value }]),
  })
  const patches = []
  if (cluster.families.includes('ipv6')) {
    const config = {
      ...JSON.parse(shipped('configmap.yaml').data['net-conf.json']),
      EnableIPv4: cluster.families.includes('ipv4'),
      EnableIPv6: true,
      IPv6Network: POD_NETWORK.ipv6,
    }
    patches.push(replace('ConfigMap', '/data/net-conf.json', JSON.stringify(config)))
  }
  if (options.editArgs !== undefined) {
    const args = options.editArgs(shipped('daemonset.yaml').spec.template.spec.containers[0].args)
    patches.push(replace('DaemonSet', '/spec/template/spec/containers/0/args', args))
  }
  const [newName, newTag] = options.image?.split(':') ?? []
  const images = newName === undefined ? [] : [{ name: 'flannelette', newName, newTag }]
  writeFileSync(`${overlay}/kustomization.yaml`, JSON.stringify({ resources: ['base'], patches, images }))
  await cluster.kubectl(['apply', '--kustomize', overlay])
}

/** Installs or upgrades the release `flannelette`, with the pod networks of the cluster. Does not wait for the pods. */
export async function installChart(cluster: Cluster, { deploy = DEPLOY, set = [] }: ChartOptions = {}): Promise<void> {
  const values = [
    ...(cluster.families.includes('ipv4') ? [] : ['podCidr=']),
    ...(cluster.families.includes('ipv6') ? [`podCidrv6=${POD_NETWORK.ipv6}`] : []),
    ...set,
  ]
  await cluster.kubectl(['apply', '--filename', `${deploy}/kubernetes/namespace.yaml`])
  await cluster.helm([
    ...['upgrade', '--install', '--reset-values', 'flannelette', `${deploy}/helm`, `--namespace=${NAMESPACE}`],
    ...values.map((value) => `--set=${value}`),
  ])
}

/** Waits until the rollout is complete, and the old pods are gone. */
export async function rolledOut(cluster: Cluster): Promise<void> {
  await cluster.kubectl([`--namespace=${NAMESPACE}`, 'rollout', 'status', DAEMON_SET, '--timeout=280s'])
  await until('the end of the old pods', async () =>
    (await daemonPods(cluster)).every(({ metadata }) => metadata.deletionTimestamp === undefined),
  )
}

export async function daemonPods(cluster: Cluster, node?: NodeName): Promise<Pod[]> {
  const { items }: { items: Pod[] } = JSON.parse(await cluster.read(`${PODS}?labelSelector=app%3Dflannel`))
  return items.filter(({ spec }) => node === undefined || spec.nodeName === node)
}

/** Returns the logs of a container in all pods of the DaemonSet. */
export async function daemonLogs(cluster: Cluster, container = CONTAINER): Promise<string> {
  const pods = await daemonPods(cluster)
  const logs = pods.map(({ metadata }) => cluster.read(`${PODS}/${metadata.name}/log?container=${container}`))
  // A container that has not started, or whose pod has just gone, has no log.
  const results = await Promise.allSettled(logs)
  return results.map((result) => (result.status === 'fulfilled' ? result.value : '')).join('')
}

/** Runs a program that must succeed in the daemon's container on a node, and returns its output. */
export async function inDaemonPod(cluster: Cluster, node: NodeName, argv: readonly string[]): Promise<string> {
  const pod = (await daemonPods(cluster, node)).find(({ metadata }) => metadata.deletionTimestamp === undefined)
  if (pod === undefined) throw new Error(`${node} has no pod of the DaemonSet`)
  const exec = ['exec', `--namespace=${NAMESPACE}`, pod.metadata.name, `--container=${CONTAINER}`]
  return cluster.kubectl([...exec, '--', ...argv])
}
