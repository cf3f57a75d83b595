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
  let left = 0
  let right = 0
  while (left < before.length || right < after.length) {
    const known = before[left]
    const lease = after[right]
    const order = known === lease ? 0 : known === undefined ? 1 : lease === undefined ? -1 : bySubnet(known, lease)
    if (order < 0) diff.removed.push(known!)
    else if (order > 0) diff.added.push(lease!)
    else if (!isUnchanged(known!, lease!) || !sameNodeAddresses(known!, lease!)) diff.updated.push(lease!)
    if (order <= 0) left += 1
    if (order >= 0) right += 1
  }
  return diff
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

/** The lease that wins a conflict is last: the later one. Names decide between Nodes, whose revisions differ by reader. */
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
  const found = leases.slice(
    lowerBound(leases, own, bySubnet),
    lowerBound(leases, own, (a, b) => bySubnet(a, b) || -1),
  )
  return found.find(({ nodeName }) => nodeName === own.nodeName) ?? found[0] ?? null
}

/** Removes `old`, a member of the list, and inserts `lease`; either may be `null`. The list stays in address order. */
export function replaceLease(leases: Lease[], old: Lease | null, lease: Lease | null): void {
  if (old === lease) return
  if (old !== null) leases.splice(leases.indexOf(old, lowerBound(leases, old, inAddressOrder)), 1)
  const afterEquals = (a: Lease, b: Lease) => inAddressOrder(a, b) || -1
  if (lease !== null) leases.splice(lowerBound(leases, lease, afterEquals), 0, lease)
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
