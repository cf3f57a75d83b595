// Chooses the subnets of a node: a pure function of the ranges, the existing leases and random numbers. All stores that
// allocate subnets themselves use it, so that all of them choose in the same way.

import {
  containsAddress,
  containsPrefix,
  formatAddress,
  formatPrefix,
  overlaps,
  type Prefix,
  prefixAround,
  prefixBehind,
  samePrefix,
  type UnderlayAddress,
} from '../../../dataplane/index.ts'
import { FlanneletteError } from '../../base/errors.ts'
import { familyOf } from '../../base/ip-family.ts'
import { placeholder, sh, step, steps } from '../../base/remedy.ts'
import type { NetworkConfig } from '../../config/network-config.ts'
import { withNetworkSet } from '../../config/network-set-remedy.ts'
import type { SubnetRange } from '../../config/subnet-range.ts'
import { collide } from './diff.ts'
import type { Holder } from './holder.ts'
import { hasKey, identityInWords, identityOf, type Lease, type LeaseKey, leaseKey, subnetsInWords } from './lease.ts'
import type { AcquireRequest } from './lease-store.ts'

/**
 * Number of free subnets from which one is drawn at random, as flannel does: nodes that start together rarely collide.
 */
export const MAX_CANDIDATES = 100

/**
 * Stands for the random numbers when the first host of `init` fills its empty store. After the loss of its disk that host then
 * gets the same subnet again, and not that of a node which has yet to join.
 */
export function lowestSubnet(): number {
  return 0
}

type FamilyRange = SubnetRange<Prefix>

/** The ranges of a network's subnets. */
export type NetworkRanges = Pick<NetworkConfig, 'ipv4' | 'ipv6'>

export type SubnetChoice =
  /** A lease has our public IP, or our previous one, and still fits: take it over with its subnets. */
  | { readonly action: 'adopt'; readonly lease: Lease; readonly discard: readonly Lease[] }
  /** Create a lease for these subnets. `note` says why a remembered subnet was not taken, for the log. */
  | {
      readonly action: 'create'
      readonly subnets: LeaseKey
      readonly discard: readonly Lease[]
      readonly note: string | null
    }

export interface SubnetRequest extends Omit<AcquireRequest, 'attributes'> {
  /** Returns the record of a lease with the public IP of the request. Default: the store has no records. */
  readonly readHolder?: (lease: Lease) => Holder | null
  /** Subnets of hosts that may return, which are drawn only if no other is free. Default: none. */
  readonly avoided?: readonly Prefix[]
}

/**
 * Returns the reserved lease, else the own lease; else for each family the previous subnet if no lease overlaps it, else a random
 * free one. `discard` are own leases that no longer fit the network config and must be deleted; a subnet of them that
 * does fit is taken again, as when the network gained or lost IPv6. `blocked` are subnets that must not be assigned
 * although no readable lease holds them. `random` returns numbers in [0, 1).
 * @throws FlanneletteError `out-of-subnets`, `lease-conflict` (both retryable), `config-invalid`
 */
export function chooseSubnets(
  request: SubnetRequest,
  leases: readonly Lease[],
  blocked: readonly Prefix[],
  random: () => number,
): SubnetChoice {
  const { network, publicIp, reserved, avoided = [] } = request
  if (reserved !== undefined) return { action: 'adopt', lease: findReserved(reserved, network, leases), discard: [] }
  const own = ownLeases(request, leases)
  const fitting = own.find((lease) => fitsNetwork(network, lease))
  const discard = own.filter((lease) => lease !== fitting && !fitsNetwork(network, lease))
  if (fitting !== undefined) return { action: 'adopt', lease: fitting, discard }
  const taken = [...leases.flatMap(leaseKey), ...blocked]
  const notes: string[] = []
  const choose = (range: FamilyRange): Prefix => {
    const held = own.flatMap(leaseKey).find((subnet) => fitsRange(range, subnet))
    if (held !== undefined) return held
    const previous = request.previousSubnets.find((subnet) => isOfFamily(range, subnet))
    const note = previous === undefined ? null : whyUnavailable(range, previous, publicIp, leases, blocked)
    if (previous !== undefined && note === null) return previous
    if (note !== null) notes.push(note)
    const subnet = allocateAvoiding(range, taken, avoided, random)
    if (subnet === null) throw outOfSubnets(range, leases, blocked.length)
    return subnet
  }
  const subnets = rangesOf(network).map(choose) as [Prefix, ...Prefix[]]
  return { action: 'create', subnets, discard, note: notes.join('; ') || null }
}

/** Returns a free subnet, if possible one that overlaps none of `avoided`; `null` if all are taken. */
export function allocateAvoiding(
  range: FamilyRange,
  taken: readonly Prefix[],
  avoided: readonly Prefix[],
  random: () => number,
): Prefix | null {
  return allocate(range, [...taken, ...avoided], random) ?? allocate(range, taken, random)
}

/** The leases of this node, first those with a subnet that its pods may use. Addresses pass from host to host. */
function ownLeases(request: SubnetRequest, leases: readonly Lease[]): Lease[] {
  const { publicIp, previousSubnets, isPrevious, isForeign, readHolder } = request
  const present = leases.filter(
    (lease) => identityOf(lease.attributes) === publicIp && isForeign?.(lease, readHolder?.(lease) ?? null) !== true,
  )
  const remembered = present.filter(({ tunnels }) =>
    previousSubnets.some((subnet) => samePrefix(subnet, tunnels[0].subnet)),
  )
  const moved = leases.filter((lease) => isPrevious?.(lease))
  return [...new Set([...remembered, ...moved, ...present])]
}

function findReserved(reserved: Lease, network: NetworkRanges, leases: readonly Lease[]): Lease {
  const what = `the reserved lease ${subnetsInWords(reserved)}`
  const found = leases.find((lease) => hasKey(lease, leaseKey(reserved)) && lease.revision === reserved.revision)
  if (found === undefined) {
    const remedy = 'The daemon tries again.'
    throw new FlanneletteError('lease-conflict', `${what} was changed meanwhile`, { remedy, retryable: true })
  }
  if (fitsNetwork(network, found)) return found
  const remedy = 'Undo the change of the network config, or leave the network and join it again.'
  throw new FlanneletteError('config-invalid', `${what} does not fit the network config`, { remedy })
}

/** Calls `onTaken` for each previous subnet that a lease of another node overlaps, unless an own lease still has it. */
export function reportTakenSubnets(request: AcquireRequest, leases: readonly Lease[]): void {
  const { publicIp, previousSubnets, isPrevious, reserved, onTaken } = request
  const isOwn = (lease: Lease) =>
    identityOf(lease.attributes) === publicIp ||
    isPrevious?.(lease) === true ||
    (reserved !== undefined && hasKey(lease, leaseKey(reserved)))
  for (const subnet of previousSubnets) {
    const holders = leases.filter((lease) => collide(lease, [subnet]))
    const [rival] = holders
    if (rival !== undefined && !holders.some(isOwn)) onTaken?.(subnet, rival)
  }
}

/** The ranges of the configured families, IPv4 first; a network has at least one. */
function rangesOf({ ipv4, ipv6 }: NetworkRanges): readonly FamilyRange[] {
  return [ipv4, ipv6].filter((range) => range !== null)
}

function isOfFamily({ subnetMin }: FamilyRange, { address }: Prefix): boolean {
  return familyOf(address) === familyOf(subnetMin)
}

/**
 * Returns a random one of the first {@link MAX_CANDIDATES} subnets of the range that overlap no taken subnet of that
 * family; `null` when the range is full.
 */
export function allocate(range: FamilyRange, taken: readonly Prefix[], random: () => number): Prefix | null {
  const { subnetMin, subnetMax, subnetLength } = range
  // A taken prefix as large as a subnet, or smaller, blocks exactly one subnet; the few larger ones are compared one by
  // one.
  const blocked = new Set<number | bigint>()
  const large: Prefix[] = []
  for (const prefix of taken) {
    if (!isOfFamily(range, prefix)) continue
    if (prefix.length < subnetLength) large.push(prefix)
    else blocked.add(prefixAround(prefix.address, subnetLength).address)
  }
  const candidates: Prefix[] = []
  let subnet = prefixAround(subnetMin, subnetLength)
  while (subnet.address <= subnetMax && candidates.length < MAX_CANDIDATES) {
    const { address } = subnet
    const cover = large.find((prefix) => containsAddress(prefix, address))
    if (cover === undefined && !blocked.has(address)) candidates.push(subnet)
    // Skips a larger prefix in one step: an IPv6 prefix contains more subnets than could be tried.
    subnet = { ...prefixBehind(cover ?? subnet), length: subnetLength }
  }
  return candidates[Math.floor(random() * candidates.length)] ?? null
}

/** Returns whether the range could have assigned this subnet. */
export function fitsRange(range: FamilyRange, subnet: Prefix): boolean {
  const { subnetMin, subnetMax, subnetLength } = range
  if (!isOfFamily(range, subnet)) return false
  return subnet.address >= subnetMin && subnet.address <= subnetMax && subnet.length === subnetLength
}

/** Returns whether a lease has a subnet of each range of the network, and no other. An assigned one may be any part of it. */
export function fitsNetwork(network: NetworkRanges, { tunnels }: Lease, isAssigned = false): boolean {
  const ranges = rangesOf(network)
  const fits = (range: FamilyRange, subnet: Prefix) =>
    isAssigned ? containsPrefix(range.network, subnet) : fitsRange(range, subnet)
  return ranges.length === tunnels.length && ranges.every((range, index) => fits(range, tunnels[index]!.subnet))
}

function whyUnavailable(
  range: FamilyRange,
  previous: Prefix,
  publicIp: UnderlayAddress,
  leases: readonly Lease[],
  blocked: readonly Prefix[],
): string | null {
  const text = formatPrefix(previous)
  if (!fitsRange(range, previous)) return `remembered subnet ${text} does not fit the network config any more`
  for (const lease of leases) {
    const held = leaseKey(lease).find((subnet) => overlaps(subnet, previous))
    if (held === undefined) continue
    const which = samePrefix(held, previous) ? '' : ` (its lease ${formatPrefix(held)} overlaps it)`
    const holder = identityInWords(lease.attributes)
    return `remembered subnet ${text} now belongs to ${holder}${which}, not to this node (${formatAddress(publicIp)})`
  }
  const isBlocked = blocked.some((prefix) => overlaps(prefix, previous))
  return isBlocked ? `remembered subnet ${text} has a lease that cannot be read` : null
}

function outOfSubnets(range: FamilyRange, leases: readonly Lease[], blockedCount: number): FlanneletteError {
  const { subnetMin, subnetMax, subnetLength } = range
  const expiries = leases.flatMap(({ expiresAtMs }) => expiresAtMs ?? [])
  const firstMs = expiries.reduce((least, expiry) => Math.min(least, expiry), Number.POSITIVE_INFINITY)
  const soonest = expiries.length === 0 ? 'none expires' : `soonest expiry ${new Date(firstMs).toISOString()}`
  const bounds = `${formatAddress(subnetMin)}-${formatAddress(subnetMax)}`
  const unreadable = blockedCount === 0 ? '' : `, ${blockedCount} more that cannot be read`
  const message = `out of subnets: all /${subnetLength} of ${bounds} are taken (${leases.length} leases${unreadable}, ${soonest})`
  const network = familyOf(subnetMin) === 'ipv4' ? 'Network' : 'IPv6Network'
  const remedy = withNetworkSet(
    steps(
      step('Free the subnet of each node that is gone for good.', sh`flannelette remove-node ${placeholder('NAME')}`),
      `Or enlarge ${network} in the network config.`,
    ),
    sh`${network}=${placeholder('CIDR')}`,
  )
  return new FlanneletteError('out-of-subnets', message, { remedy, retryable: true })
}
