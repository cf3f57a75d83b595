// Lists of leases in address order: search, update, and the differences between two lists.

import { overlaps, type Prefix } from '../../../dataplane/index.ts'
import { hasKey, type Lease, type LeaseAttributes, type LeaseKey, leaseKey } from './lease.ts'

export interface LeaseDiff {
  readonly added: readonly Lease[]
  /** New state of leases whose attributes, Node addresses or further subnets differ; a renewal alone is not a change. */
  readonly updated: readonly Lease[]
  /** Last known state of removed leases. */
  readonly removed: readonly Lease[]
}

/** Compares by first subnet over all attributes. Both lists are in address order, with one lease for each first subnet. */
export function diffLeases(before: readonly Lease[], after: readonly Lease[]): LeaseDiff {
  const diff = { added: [] as Lease[], updated: [] as Lease[], removed: [] as Lease[] }
  let beforeAt = 0
  let afterAt = 0
  // Both lists are walked in step, as in a merge sort: of two different subnets, the lower one is in one list only.
  while (beforeAt < before.length && afterAt < after.length) {
    const known = before[beforeAt]!
    const lease = after[afterAt]!
    const order = known === lease ? 0 : bySubnet(known, lease)
    if (order < 0) diff.removed.push(known)
    else if (order > 0) diff.added.push(lease)
    else if (!isUnchanged(known, lease) || !sameNodeAddresses(known, lease)) diff.updated.push(lease)
    if (order <= 0) beforeAt += 1
    if (order >= 0) afterAt += 1
  }
  return {
    added: diff.added.concat(after.slice(afterAt)),
    updated: diff.updated,
    removed: diff.removed.concat(before.slice(beforeAt)),
  }
}

/** Returns whether both have the same subnets and attributes: renewals may differ. */
export function isUnchanged(a: Lease, b: Lease): boolean {
  return a === b || (hasKey(a, leaseKey(b)) && sameAttributes(a.attributes, b.attributes))
}

function sameNodeAddresses({ nodeAddresses: a = [] }: Lease, { nodeAddresses: b = [] }: Lease): boolean {
  return a.length === b.length && a.every((address) => b.includes(address))
}

/** Returns whether both values are equal, backend data included; the order of JSON keys does not count. */
export function sameAttributes(a: LeaseAttributes, b: LeaseAttributes): boolean {
  return (
    a.publicIp === b.publicIp &&
    a.publicIpv6 === b.publicIpv6 &&
    a.backendType === b.backendType &&
    sameJson(a.backendData, b.backendData) &&
    sameJson(a.backendV6Data, b.backendV6Data)
  )
}

/** Replaces Node's isDeepStrictEqual, because this file also runs in a browser. */
function sameJson(a: unknown, b: unknown): boolean {
  if (typeof a !== 'object' || typeof b !== 'object' || a === null || b === null) return Object.is(a, b)
  const keys = Object.keys(a)
  if (Array.isArray(a) !== Array.isArray(b) || keys.length !== Object.keys(b).length) return false
  return keys.every((key) => Object.hasOwn(b, key) && sameJson(Reflect.get(a, key), Reflect.get(b, key)))
}

/** Returns whether the lease overlaps these subnets: two such leases exclude each other. */
export function collide({ tunnels }: Lease, subnets: LeaseKey): boolean {
  return tunnels.some((tunnel) => subnets.some((subnet) => overlaps(tunnel.subnet, subnet)))
}

/** By address, larger prefixes first, then by precedence: the order of every list of leases. */
export function inAddressOrder(a: Lease, b: Lease): number {
  return bySubnet(a, b) || byPrecedence(a, b)
}

/**
 * Sorts the winner of a conflict last: the lease that was written later. Between Kubernetes Nodes the name decides, because
 * two daemons may see different revisions of a Node, and must choose the same winner.
 */
export function byPrecedence(a: Lease, b: Lease): number {
  if (a.nodeName === b.nodeName) return a.revision - b.revision
  return (a.nodeName ?? '') < (b.nodeName ?? '') ? -1 : 1
}

function bySubnet(a: Lease, b: Lease): number {
  return byAddress(a.tunnels[0].subnet, b.tunnels[0].subnet)
}

/** Sorts by address. A list that is in order already is returned itself. */
export function sortedLeases(leases: readonly Lease[]): readonly Lease[] {
  const isSorted = leases.every((lease, index) => index === 0 || inAddressOrder(leases[index - 1]!, lease) <= 0)
  return isSorted ? leases : [...leases].sort(inAddressOrder)
}

/** IPv4 before IPv6: every IPv6 address of a subnet is larger than every IPv4 address. */
export function byAddress(a: Prefix, b: Prefix): number {
  if (a.address !== b.address) return a.address < b.address ? -1 : 1
  return a.length - b.length
}

/** Returns the lease for the same subnet in a list in address order: that of the same Node, else the first, else `null`. */
export function leaseFor(leases: readonly Lease[], own: Lease): Lease | null {
  const found = leases.slice(lowerBound(leases, own, bySubnet), upperBound(leases, own, bySubnet))
  return found.find(({ nodeName }) => nodeName === own.nodeName) ?? found[0] ?? null
}

/** Removes `old`, a member of the list, and inserts `lease`; either may be `null`. The list stays in address order. */
export function replaceLease(leases: Lease[], old: Lease | null, lease: Lease | null): void {
  if (old === lease) return
  if (old !== null) leases.splice(leases.indexOf(old, lowerBound(leases, old, inAddressOrder)), 1)
  if (lease !== null) leases.splice(upperBound(leases, lease, inAddressOrder), 0, lease)
}

/** Returns the index of the first lease that is ordered after `lease`. */
function upperBound(leases: readonly Lease[], lease: Lease, compare: (a: Lease, b: Lease) => number): number {
  return lowerBound(leases, lease, (a, b) => (compare(a, b) <= 0 ? -1 : 1))
}

/** Returns the index of the first lease that is not ordered before `lease`, by binary search. */
function lowerBound(leases: readonly Lease[], lease: Lease, compare: (a: Lease, b: Lease) => number): number {
  let low = 0
  let high = leases.length
  while (low < high) {
    const middle = (low + high) >>> 1
    if (compare(leases[middle]!, lease) < 0) low = middle + 1
    else high = middle
  }
  return low
}
