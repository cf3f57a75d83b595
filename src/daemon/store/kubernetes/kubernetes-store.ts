// Stores leases in the Node objects of a Kubernetes cluster, as flannel's `--kube-subnet-mgr` does. The cluster assigns
// the subnets, and the daemon annotates its own Node. A lease lasts as long as its Node, so no clock is involved.
//
// A write reads the Node and patches only the annotations that differ, on condition of the resourceVersion that it has
// read: it never annotates a Node that was created again with another podCIDR in between.
import { formatPrefix } from '../../../../dataplane/index.ts'
import { delay } from '../../../base/clock.ts'
import { FlanneletteError, usageError } from '../../../base/errors.ts'
import { familyOf } from '../../../base/ip-family.ts'
import { sh, step, steps } from '../../../base/remedy.ts'
import { DEFAULT_ANNOTATION_PREFIX } from '../../../config/flag-table.ts'
import type { KubernetesOptions } from '../../../config/kubernetes-options.ts'
import { type Assignment, assignedSubnets, unusedPodCidrs } from '../../../model/lease/assignment.ts'
import { isUnchanged } from '../../../model/lease/diff.ts'
import { makeLease } from '../../../model/lease/flannel-json.ts'
import {
  hasKey,
  type Lease,
  type LeaseAttributes,
  type LeaseKey,
  leaseKey,
  subnetsInWords,
} from '../../../model/lease/lease.ts'
import type { AcquireRequest, LeaseNews, LeaseStore, StoreOptions } from '../../../model/lease/lease-store.ts'
import { Annotations, podCidrsOf, revisionNumber, statusAddresses } from './annotations.ts'
import { type ApiConnection, HttpConnection } from './connection.ts'
import { hasStatus } from './failure.ts'
import { NetConfFile } from './net-conf.ts'
import { NodeApi, type NodeObject } from './node-api.ts'
import { NodeCondition } from './node-condition.ts'
import { NodeTable } from './node-table.ts'
import { MAX_PAUSE_MS, type NodeCache, NodeWatch, pollNode } from './node-watch.ts'

/** Writes that may lose against another writer of the Node, such as the kubelet, before the call fails. */
const WRITE_ATTEMPTS = 5
/** Milliseconds between two reads of a missing config file. */
const CONFIG_POLL_MS = 1000
/** With `alloc`: milliseconds between two reads of the own Node, before it has a podCIDR and afterwards. */
const UNASSIGNED_POLL_MS = 3000
const ASSIGNED_POLL_MS = 60_000

/** @throws FlanneletteError `usage` without a server or a node name */
export function openKubernetesStore(kubernetes: KubernetesOptions, options: StoreOptions): LeaseStore {
  return new KubernetesStore(kubernetes, new HttpConnection(kubernetes, options.clock), options)
}

export class KubernetesStore implements LeaseStore {
  readonly name: string
  readonly locations: readonly string[]
  readonly client = 'kubectl'
  readonly remote = true
  readonly assignsSubnets = true
  /** The DaemonSet has stopped flanneld, and no operator is there to delete its device. */
  readonly replacesFlannel = true
  readonly hasLocalConfig = true
  readonly longestRetryMs = MAX_PAUSE_MS
  readonly #api: NodeApi
  readonly #annotations: Annotations
  readonly #config: NetConfFile
  readonly #options: StoreOptions
  /** `null` if the operator has switched it off. */
  readonly #condition: NodeCondition | null
  #node: NonNullable<KubernetesOptions['node']>
  readonly #notices = new Set<string>()
  /** The annotations that chose the addresses of this node at its start, or at their last change; `null` before. */
  #chosen: string | null = null

  constructor(kubernetes: KubernetesOptions, connection: ApiConnection, options: StoreOptions) {
    const { node, annotationPrefix: prefix } = kubernetes
    if (node === null)
      throw usageError(
        'the name of this Node is not known',
        'Set the environment variable NODE_NAME, or both POD_NAME and POD_NAMESPACE.',
      )
    this.name = `kubernetes:${connection.server}${prefix === `${DEFAULT_ANNOTATION_PREFIX}/` ? '' : ` (prefix "${prefix}")`}`
    this.locations = [this.name]
    this.#api = new NodeApi(connection, options.clock)
    this.#annotations = new Annotations(prefix)
    this.#config = new NetConfFile(kubernetes.netConfigPath, options.log)
    this.#options = options
    const access = { api: this.#api, nodeName: () => this.#nodeName(), notice: (text: string) => this.#notice(text) }
    this.#condition = kubernetes.setsNodeCondition ? new NodeCondition({ ...options, ...access }) : null
    this.#node = node
  }

  async readNetworkConfig(): Promise<string> {
    return this.#config.read()
  }

  async awaitNetworkConfig(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      if (await this.readNetworkConfig().then(Boolean, () => false)) return
      await delay(this.#options.clock, CONFIG_POLL_MS, signal)
    }
  }

  async readAssignment(): Promise<Assignment> {
    const { node, subnets } = await this.#assignedNode()
    const { name: nodeName } = node.metadata
    const { podCIDR, podCIDRs: [first = podCIDR] = [] } = node.spec ?? {}
    if (podCIDR && first !== podCIDR) {
      this.#notice(`ignored podCIDR ${podCIDR} of the Node ${nodeName}: its podCIDRs begin with ${first}`)
    }
    this.#chosen = this.#annotations.chosen(node)
    const internalAddresses = statusAddresses(node, ['InternalIP'])
    return { nodeName, subnets, addresses: this.#annotations.addressesOf(node), internalAddresses }
  }

  async awaitAssignment(signal: AbortSignal): Promise<void> {
    let own: NodeObject | null = null
    const set = (_name: string, node: NodeObject | null) => {
      own = node
      return true
    }
    const cache = { names: () => [], set }
    const changes = this.#config.hasBackendAlloc()
      ? this.#poll(cache, UNASSIGNED_POLL_MS, signal)
      : new NodeWatch({ ...this.#options, api: this.#api, cache, name: await this.#nodeName(), signal }).run()
    for await (const _ of changes) if (own !== null && podCidrsOf(own) !== null) return
  }

  async acquire(request: AcquireRequest): Promise<Lease> {
    let replaced: readonly string[] = []
    const lease = await this.#write((node, assigned) => {
      const subnets = assignedSubnets(request.network, { nodeName: node.metadata.name, subnets: assigned })
      const attributes = request.attributes(this.#leaseOf(node, subnets))
      replaced = this.#annotations.replaced(node, attributes)
      for (const sentence of unusedBy(subnets, assigned)) this.#notices.add(sentence) // the start has logged it
      return { subnets, attributes }
    })
    if (replaced.length > 0) {
      const remedy =
        'The daemon manages these annotations. To choose an address, set node-public-ip or public-ip-overwrite.'
      this.#notice(`replaced annotations of the Node ${lease.nodeName} (${replaced.join(', ')}). ${remedy}`)
    }
    return lease
  }

  /** A lease does not expire: this only restores its annotations. */
  renew(lease: Lease): Promise<Lease> {
    return this.#write((node, assigned) => {
      const subnets = podCidrsOf(
        node,
        lease.tunnels.map(({ family }) => family),
      )
      if (subnets !== null && hasKey(lease, subnets)) return { subnets, attributes: lease.attributes }
      const message = `own lease ${subnetsInWords(lease)} was lost: the Node ${node.metadata.name} has the podCIDR ${assigned.map(formatPrefix).join(' and ')} now`
      throw new FlanneletteError('lease-conflict', message, {
        remedy: 'Start the daemon again, and recreate the pods on this node.',
      })
    })
  }

  async release(lease: Lease): Promise<void> {
    const node = await this.#api.get(await this.#nodeName())
    const present = node === null ? null : this.#leaseOf(node, leaseKey(lease))
    if (node !== null && present !== null && isUnchanged(present, lease)) await this.#annotate(node, null)
  }

  async read(own: Lease): Promise<Lease | null> {
    const node = await this.#api.get(await this.#nodeName())
    return node === null ? null : this.#leaseOf(node, leaseKey(own))
  }

  async *watch(signal: AbortSignal, own?: Lease): AsyncIterable<LeaseNews> {
    const cache = new NodeTable(this.#annotations, own, (node, isChanged) => {
      if (isChanged) this.#condition?.resync()
      if (node === null) return
      this.#noticeNewChoice(node)
      // A takeover, and a start without the API server, learn the podCIDRs only here.
      if (own !== undefined) for (const sentence of unusedBy(leaseKey(own), podCidrsOf(node))) this.#notice(sentence)
    })
    // The file may have changed since the start. A lease with a backend type is not one of `alloc`.
    const changes =
      !own?.attributes.backendType && this.#config.hasBackendAlloc()
        ? this.#poll(cache, ASSIGNED_POLL_MS, signal)
        : new NodeWatch({ ...this.#options, api: this.#api, cache, signal }).run()
    for await (const news of changes) {
      yield typeof news === 'string' ? cache.snapshot(news) : { type: 'disconnected', error: news }
    }
  }

  async publishReady(): Promise<void> {
    await this.#condition?.publish(null)
  }

  async publishUnavailable(why: string): Promise<void> {
    await this.#condition?.publish(why)
  }

  async close(): Promise<void> {
    const stopped = this.#condition?.stop()
    this.#api.close()
    await stopped
  }

  #poll(cache: NodeCache, intervalMs: number, signal: AbortSignal) {
    const read = async () => {
      const name = await this.#nodeName()
      return { name, node: await this.#api.get(name) }
    }
    return pollNode({ ...this.#options, cache, read, intervalMs, signal })
  }

  /** Warns once of each thing on the Node that the daemon passes over or replaces. */
  #notice(message: string): void {
    if (!this.#notices.has(message)) this.#options.log.warn('config-notice', message)
    this.#notices.add(message)
  }

  #noticeNewChoice(node: NodeObject): void {
    const chosen = this.#annotations.chosen(node)
    if (chosen !== (this.#chosen ?? chosen)) {
      const what = `the annotations that choose the address of the Node ${node.metadata.name} have changed`
      this.#notice(`${what} (${chosen || 'removed'}): restart the daemon to use them`)
    }
    this.#chosen = chosen
  }

  async #nodeName(): Promise<string> {
    if (typeof this.#node !== 'string') this.#node = await this.#api.nodeOfPod(this.#node.namespace, this.#node.name)
    return this.#node
  }

  /** @throws FlanneletteError `subnet-unassigned` */
  async #assignedNode(): Promise<{ readonly node: NodeObject; readonly subnets: LeaseKey }> {
    const name = await this.#nodeName()
    const node = await this.#api.get(name)
    const subnets = node === null ? null : podCidrsOf(node)
    if (node !== null && subnets !== null) return { node, subnets }
    const [problem, remedy] =
      node === null
        ? [
            'does not exist',
            steps(
              step('Check that NODE_NAME is the name of a Node.', sh`kubectl get nodes`),
              'If the Node was deleted, restart the kubelet to register it again.',
            ),
          ]
        : [
            'has no podCIDR',
            'Start kube-controller-manager with --allocate-node-cidrs=true and a --cluster-cidr that has a free subnet.',
          ]
    throw new FlanneletteError('subnet-unassigned', `the Node ${name} ${problem}`, { remedy, retryable: true })
  }

  #leaseOf(node: NodeObject, subnets: LeaseKey): Lease | null {
    const found = this.#annotations.leaseOf(
      node,
      subnets.map(({ address }) => familyOf(address)),
    )
    return found !== null && typeof found !== 'string' && hasKey(found, subnets) ? found : null
  }

  async #write(
    plan: (node: NodeObject, assigned: LeaseKey) => { subnets: LeaseKey; attributes: LeaseAttributes },
  ): Promise<Lease> {
    for (let attempt = 1; ; attempt++) {
      const { node, subnets: assigned } = await this.#assignedNode()
      const { subnets, attributes } = plan(node, assigned)
      try {
        const { name, resourceVersion } = (await this.#annotate(node, attributes)).metadata
        return { ...makeLease(subnets, attributes, null, revisionNumber(resourceVersion)), nodeName: name }
      } catch (error) {
        if (attempt === WRITE_ATTEMPTS || !(hasStatus(error, 409) || hasStatus(error, 404))) throw error
      }
    }
  }

  async #annotate(node: NodeObject, attributes: LeaseAttributes | null): Promise<NodeObject> {
    const annotations = this.#annotations.changes(node, attributes)
    if (Object.keys(annotations).length === 0) return node
    const { name, resourceVersion } = node.metadata
    return this.#api.patchStatus(name, { metadata: { annotations, resourceVersion } })
  }
}

/** Returns a sentence for each podCIDR of a family that the lease does not have. */
function unusedBy(leased: LeaseKey, podCidrs: LeaseKey | null): string[] {
  const families = leased.map(({ address }) => familyOf(address))
  return unusedPodCidrs(podCidrs ?? [], families)
}
