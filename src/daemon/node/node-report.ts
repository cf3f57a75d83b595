// One snapshot of a node. The agent collects it; status, health, metrics and systemd render it.

import { formatPrefix } from '../../../dataplane/index.ts'
import type { HostFault } from '../../host/faults/fault.ts'
import type { History } from '../../model/api/history.ts'
import type { HostNames } from '../../model/lease/holder.ts'
import { type Lease, leaseKey, nameOf } from '../../model/lease/lease.ts'
import type { LeaseConflict, LeftOutPeer } from '../../model/lease/peer-selection.ts'
import { TableHistory } from '../../model/lease/table-history.ts'
import type { ConditionCode } from '../../model/status/conditions.ts'
import { type Condition, condition } from '../../model/status/conditions.ts'
import type { NodeStage } from '../../model/status/node-state.ts'
import type { BackendReport, LeaseStanding } from '../backend/backend.ts'
import type { LocalNode } from '../backend/node.ts'
import type { LeaseReport } from '../lease/lease-manager.ts'
import { withUnderlayFault } from './underlay-fault.ts'

export interface NodeReport {
  readonly stage: NodeStage
  /** All conditions of the node as a whole. */
  readonly conditions: readonly Condition[]
  readonly store: StoreReport
  /** `null` before the backend has started. */
  readonly node: LocalNode | null
  /** The own lease, `null` before it is acquired. */
  readonly lease: LeaseReport | null
  readonly peers: PeersReport
  readonly backend: BackendReport
  /** What the node lacks on its host, as a clause; `null` when nothing. */
  readonly hostProblem: string | null
}

export interface StoreReport {
  readonly name: string
  /** See `LeaseStore.client`. */
  readonly client: string | null
  readonly isReachable: boolean
  /** Why the store is unreachable, or what a start waits for although it answers; else empty. */
  readonly why: string
  readonly learnedEndpoint?: string | undefined
  readonly hostNames?: HostNames | undefined
}

export interface PeersReport {
  /** Peers in force. */
  readonly peers: readonly Lease[]
  /** Peers of which a subnet is pending. */
  readonly pendingCount: number
  /** Of the table in force, 0 before the first. */
  readonly generation: number
  /** Wall-clock time since which the table is in force, `null` before the first. */
  readonly changedWallMs: number | null
  readonly history: History
  readonly leftOut: readonly LeftOutPeer[]
  readonly conflicts: readonly LeaseConflict[]
}

/** The report before a backend has started. */
export const NO_PEERS: PeersReport = {
  peers: [],
  pendingCount: 0,
  generation: 0,
  changedWallMs: null,
  history: new TableHistory().current,
  leftOut: [],
  conflicts: [],
}

export function leaseConditions(report: LeaseReport | null): readonly Condition[] {
  if (report === null) return [condition('lease-missing', 'lease', {})]
  const subnet = nameOf(report.lease)
  if (report.state === 'lost') return [condition('lease-lost', subnet, {})]
  const { unpublished } = report
  return [
    ...(unpublished === null
      ? []
      : [condition('lease-unpublished', subnet, { cause: unpublished.message, remedy: unpublished.remedy || null })]),
    ...(report.isExpired ? [condition('lease-expired', subnet, {})] : []),
    ...(report.state === 'suspect' && unpublished === null ? [condition('lease-unconfirmed', subnet, {})] : []),
  ]
}

export function leaseStanding({ store, lease, peers }: NodeReport): LeaseStanding {
  return {
    isCurrent: store.isReachable && lease?.state === 'held',
    isOwnExpired: lease?.isExpired ?? false,
    unusedSubnets: [
      ...peers.leftOut.flatMap((peer) => leaseKey(peer.lease)),
      ...(lease?.unreadable ?? []).flatMap(({ key }) => key ?? []),
    ],
  }
}

export function networkConditions(node: LocalNode | null): readonly Condition[] {
  return (node?.untunnelled ?? []).map(({ network }) => condition('network-untunnelled', formatPrefix(network), {}))
}

const LOST_ADDRESS_CODES: readonly ConditionCode[] = ['underlay-gone', 'underlay-missing', 'underlay-family-missing']

/** Lists a missing underlay address once: the backend's condition replaces that of the underlay. */
export function dataplaneConditions(
  node: LocalNode | null,
  { conditions }: BackendReport,
  ofUnderlay: readonly Condition[],
  fault: HostFault | null,
): readonly Condition[] {
  if (node === null) return [condition('dataplane-not-started', 'dataplane', {})]
  const isOfAddress = ({ code }: Condition) => LOST_ADDRESS_CODES.includes(code)
  const gone = new Set(conditions.filter(isOfAddress).map(({ subject }) => subject))
  const others = ofUnderlay.filter((found) => !isOfAddress(found) || !gone.has(found.subject))
  return withUnderlayFault([...conditions, ...others], fault)
}
