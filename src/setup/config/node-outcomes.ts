// Whether the nodes run the network config of the store, by their leases and by what they publish beside them.
import type { Clock } from '../../base/clock.ts'
import { orNull } from '../../base/or-null.ts'
import { poll } from '../../base/poll.ts'
import { sanitize } from '../../base/text.ts'
import { decodeBackend } from '../../config/decode-backend.ts'
import { lacksBackend, parseNetworkConfig } from '../../config/network-config.ts'
import { CHANGE_LIMIT_MS } from '../../daemon/rollout/rollout-state.ts'
import { configDigest } from '../../model/lease/config-outcome.ts'
import { identityInWords } from '../../model/lease/lease.ts'
import { RESPONSE_TIMEOUT_MS } from '../../model/lease/lease-store.ts'
import type { StoredConfig, StoredNode } from './stored-config.ts'

/** Time for a node to notice and check a change, for its trial, and for a rollback, milliseconds. */
const APPLY_LIMIT_MS = 2 * CHANGE_LIMIT_MS
const MAX_REASON_LENGTH = 500

export interface NodeOutcome {
  /** `192.0.2.2 (db2)` */
  readonly node: string
  /**
   * `pending`: the node has another config, and applies this one by itself. `silent`: its daemon does not answer.
   * `unknown`: its lease fits the config, but flanneld publishes nothing else.
   */
  readonly state: 'applied' | 'failed' | 'pending' | 'restart-needed' | 'silent' | 'unknown'
  /** The backend in its lease; empty for one that leases do not name. */
  readonly backend: string
  /** Only for `failed`. */
  readonly why?: string
}

export function storedNodeInWords({ lease, holder }: StoredNode): string {
  const address = identityInWords(lease.attributes)
  return holder?.name ? `${address} (${holder.name})` : address
}

/** Only reads the store, so a node that has been switched off keeps its last state. */
export async function readOutcomes(stored: StoredConfig, rawConfig: string): Promise<NodeOutcome[]> {
  return (await stored.readNodes(await stored.readLeases())).map(outcomeWith(rawConfig))
}

/** Waits until each node whose daemon runs has applied the config, or has failed. No node is `pending` afterwards. */
export async function awaitOutcomes(stored: StoredConfig, rawConfig: string, clock: Clock): Promise<NodeOutcome[]> {
  const outcomeOf = outcomeWith(rawConfig)
  for (const node of await stored.readNodes(await stored.readLeases())) {
    if (node.holder?.appliesConfig) await stored.ask(node)
  }
  const askedAtMs = clock.bootMs()
  const read = async () => {
    const waitedMs = clock.bootMs() - askedAtMs
    const nodes = await stored.readNodes(await stored.readLeases())
    return nodes.map((node): NodeOutcome => {
      const outcome = outcomeOf(node)
      if (!node.holder?.appliesConfig || !node.holder.isAsked) return outcome
      const { node: name, backend } = outcome
      return { node: name, backend, state: waitedMs < RESPONSE_TIMEOUT_MS ? 'pending' : 'silent' }
    })
  }
  const outcomes = await poll({ clock }, APPLY_LIMIT_MS, read, (all) => all.every(({ state }) => state !== 'pending'))
  return outcomes.map(timedOut)
}

function timedOut(outcome: NodeOutcome): NodeOutcome {
  if (outcome.state !== 'pending') return outcome
  const why = `it has not applied the config within ${APPLY_LIMIT_MS / 1000} s; flannelette status on that host says why`
  return { ...outcome, state: 'failed', why }
}

function outcomeWith(rawConfig: string): (node: StoredNode) => NodeOutcome {
  const digest = configDigest(rawConfig)
  const leaseType = orNull(() => decodeBackend(parseNetworkConfig(rawConfig)).leaseType)
  const fitsAnyLease = lacksBackend(rawConfig)
  return (stored) => {
    const { lease, holder } = stored
    const named = { node: storedNodeInWords(stored), backend: sanitize(lease.attributes.backendType) }
    const outcome = holder?.outcome
    if (outcome?.running === digest) return { ...named, state: 'applied' }
    if (outcome?.failed?.config === digest) {
      return { ...named, state: 'failed', why: sanitize(outcome.failed.why, MAX_REASON_LENGTH) }
    }
    const fits = fitsAnyLease || lease.attributes.backendType === leaseType
    if (outcome === undefined && fits) return { ...named, state: 'unknown' }
    return { ...named, state: holder?.appliesConfig ? 'pending' : 'restart-needed' }
  }
}
