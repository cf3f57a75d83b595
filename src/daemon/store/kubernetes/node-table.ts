// The leases of all Nodes, kept up to date by listings and events. Most events are status reports of kubelets, which
// change no lease and cause no snapshot.

import { IP_FAMILIES, type IpFamily } from '../../../base/ip-family.ts'
import { replaceLease } from '../../../model/lease/diff.ts'
import { hasKey, type Lease, type LeaseKey } from '../../../model/lease/lease.ts'
import type { LeaseNews, UnreadableEntry } from '../../../model/lease/lease-store.ts'
import { type Annotations, podCidrsOf, revisionNumber } from './annotations.ts'
import type { NodeObject } from './node-api.ts'
import type { NodeCache } from './node-watch.ts'

/** `isChanged`: the Node was created, annotated with another lease, or deleted. */
type OnOwnNode = (node: NodeObject | null, isChanged: boolean) => void

interface Entry {
  readonly fingerprint: string
  /** For an unreadable Node its last lease, if that is for the same podCIDRs. */
  readonly lease: Lease | null
  readonly unreadable: UnreadableEntry | null
}

export class NodeTable implements NodeCache {
  readonly #annotations: Annotations
  readonly #families: readonly IpFamily[]
  readonly #own: Lease | undefined
  readonly #onOwnNode: OnOwnNode
  #assigned: LeaseKey | undefined
  readonly #entries = new Map<string, Entry>()
  /** In address order. */
  readonly #leases: Lease[] = []

  /** `own`: see `LeaseStore.watch`. `onOwnNode` is called with each state of its Node. */
  constructor(annotations: Annotations, own: Lease | undefined, onOwnNode: OnOwnNode) {
    this.#onOwnNode = onOwnNode
    this.#annotations = annotations
    this.#families = own?.tunnels.map(({ family }) => family) ?? IP_FAMILIES
    this.#own = own
  }

  names(): Iterable<string> {
    return this.#entries.keys()
  }

  /** The own Node counts also without a lease: the daemon writes it again as soon as the Node has its podCIDR. */
  set(name: string, node: NodeObject | null): boolean {
    const before = this.#entries.get(name)
    const entry = node === null ? undefined : this.#entryOf(node, before)
    if (name === this.#own?.nodeName) this.#onOwnNode(node, entry !== before)
    if (entry === before) return false
    if (entry === undefined) this.#entries.delete(name)
    else this.#entries.set(name, entry)
    replaceLease(this.#leases, before?.lease ?? null, entry?.lease ?? null)
    if (name !== this.#own?.nodeName) return [before, entry].some((node) => node?.lease || node?.unreadable)
    this.#assigned = (node && (podCidrsOf(node, this.#families) ?? podCidrsOf(node))) ?? undefined
    return true
  }

  snapshot(resourceVersion: string): LeaseNews {
    const unreadable: UnreadableEntry[] = []
    for (const entry of this.#entries.values()) if (entry.unreadable !== null) unreadable.push(entry.unreadable)
    return {
      type: 'snapshot',
      revision: revisionNumber(resourceVersion),
      leases: [...this.#leases],
      unreadable,
      assigned: this.#assigned,
    }
  }

  #entryOf(node: NodeObject, before: Entry | undefined): Entry {
    const fingerprint = this.#annotations.fingerprint(node)
    if (fingerprint === before?.fingerprint) return before
    const found = this.#annotations.leaseOf(node, this.#families)
    if (typeof found !== 'string') return { fingerprint, lease: found, unreadable: null }
    const key = podCidrsOf(node, this.#families)
    const lease = key !== null && before?.lease && hasKey(before.lease, key) ? before.lease : null
    return { fingerprint, lease, unreadable: { key, name: `node/${node.metadata.name}`, why: found } }
  }
}
