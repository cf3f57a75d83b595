// The paths by which packets reach the subnets of peers, and the subnets that are pending: the types that each backend
// reports, and their form in the status. backend.ts (`BackendReport.paths`) defines pending.

import { memoizeByObject } from '../../base/memoize.ts'
import type { Remedy } from '../../base/remedy.ts'
import { type Lease, subnetTexts } from '../lease/lease.ts'
import { aboutOf, type Condition, type ConditionCode, messageOf, remedyOf, traitsOf } from './conditions.ts'
import type { PathStatus, PeerStatus } from './daemon-status.ts'
import { needsAttention } from './node-state.ts'

/** Path of packets to a subnet of a peer. */
export type PeerPath =
  | {
      /** `direct`: by a route to the peer, without encapsulation. */
      readonly kind: 'tunnel' | 'direct'
      /** Why packets take this path, or which route takes a part of them; `null` without a reason. */
      readonly reason: Condition | null
    }
  /** The subnet is pending: no packets are sent to it. */
  | { readonly kind: 'none'; readonly reason: Condition }

/** By subnet in text form; a subnet that is not listed has its usual path. */
export type PeerPaths = ReadonlyMap<string, PeerPath>

export const NO_PATHS: PeerPaths = new Map()

/** Marks each of the subnets as pending for the same reason. */
export function pendingPaths(subnets: readonly string[], reason: Condition): PeerPaths {
  const path: PeerPath = { kind: 'none', reason }
  return new Map(subnets.map((subnet) => [subnet, path]))
}

export function isPending(paths: PeerPaths, subnet: string): boolean {
  return paths.get(subnet)?.kind === 'none'
}

/** Counts the peers with a pending subnet of either family. */
export function countPending(peers: readonly Lease[], paths: PeerPaths): number {
  if (paths.size === 0) return 0
  return peers.filter((peer) => subnetTexts(peer).some((subnet) => isPending(paths, subnet))).length
}

/** Counts the pending peers whose reason lies with this node, and not in a conflict between leases of other nodes. */
export function countPendingHere(peers: readonly Lease[], paths: PeerPaths): number {
  // A node without its IPv6 address is ready for pods, which use IPv4 meanwhile.
  const counts = (reason: Condition | null) =>
    reason !== null && needsAttention(reason) && reason.code !== 'underlay-family-missing'
  return countPending(peers, new Map([...paths].filter(([, { reason }]) => counts(reason))))
}

/** Conditions of single subnets; reasons that are conditions of the whole node are left out. */
export function peerConditions(paths: PeerPaths): Condition[] {
  const reasons = [...paths.values()].flatMap(({ reason }) => reason ?? [])
  return reasons.filter((one) => aboutOf(one) === 'peer')
}

/** A reason as the status document has it. */
export type ReasonStatus = Pick<PathStatus, 'why' | 'code' | 'remedy'>

const NO_REASON: ReasonStatus = { why: '', code: null, remedy: null }

/** Memoized by condition, which never changes: thousands of peers may be pending for one reason. */
const knownReason = memoizeByObject((reason: Condition): ReasonStatus => {
  return { why: messageOf(reason), code: reason.code, remedy: remedyOf(reason) }
})

export function reasonStatus(reason: Condition | null): ReasonStatus {
  return reason === null ? NO_REASON : knownReason(reason)
}

/** Returns whether a path needs a warning: packets reach the peer, but not all, or not by the wanted path. */
export function isWarned({ way, code }: Pick<PathStatus, 'way' | 'code'>): boolean {
  return way !== 'none' && code != null && traitsOf(code).warnsOfPath === true
}

/** Subnets that are pending for one reason. */
export interface PendingGroup {
  readonly why: string
  /** `null` if the status has only the text of the reason. */
  readonly code: ConditionCode | null
  readonly remedy: Remedy | null
  readonly subnets: readonly { readonly subnet: string; readonly publicIp: string }[]
}

/** In the order of the first subnet of each reason. */
export function pendingGroups(
  peers: readonly (Pick<PeerStatus, 'publicIp'> & Partial<Pick<PeerStatus, 'ways'>>)[],
): PendingGroup[] {
  const groups = new Map<string, PendingGroup & { readonly subnets: { subnet: string; publicIp: string }[] }>()
  for (const { publicIp, ways } of peers) {
    for (const { subnet, way, why, code = null, remedy = null } of ways ?? []) {
      if (way !== 'none') continue
      const group = groups.get(why) ?? { why, code, remedy, subnets: [] }
      groups.set(why, group)
      group.subnets.push({ subnet, publicIp })
    }
  }
  return [...groups.values()]
}

/** Largest group whose subnets are named, each in a sentence; larger ones are counted. */
const MAX_NAMED = 8

/** `10.244.2.0/24 (192.0.2.2) is pending: 192.0.2.2 is not on the link of eth0` */
export function pendingSentences({ why, subnets }: PendingGroup): string[] {
  if (subnets.length > MAX_NAMED) return [`${subnets.length} subnets of peers are pending: ${why}`]
  return subnets.map(({ subnet, publicIp }) => `${subnet} (${publicIp}) is pending: ${why}`)
}
