// The lease of a start: acquired from the store, inherited, or the persisted one while the store is unreachable.
import { formatMac, USERSPACE_MAC_OCTET } from '../../../dataplane/index.ts'
import { Backoff } from '../../base/backoff.ts'
import { delay } from '../../base/clock.ts'
import { FlanneletteError, inOneLine } from '../../base/errors.ts'
import { familyOf, type IpFamily } from '../../base/ip-family.ts'
import { fitsNetwork } from '../../model/lease/allocate.ts'
import { vxlanData } from '../../model/lease/flannel-json.ts'
import {
  identityOf,
  type Lease,
  type LeaseAttributes,
  leaseKey,
  subnetsInWords,
  tunnelFor,
} from '../../model/lease/lease.ts'
import { type LeaseStore, type OnStore, withDeadline } from '../../model/lease/lease-store.ts'
import { publicKeyOf, wireguardData } from '../../model/lease/wireguard-lease.ts'
import { fromWritten } from '../../model/state/state-directory.ts'
import type { PlannedTunnel } from '../backend/node.ts'
import type { AgentOptions } from './agent-options.ts'
import { confirmLease, RestartNeededError } from './inherited-node.ts'
import { FallbackLease } from './lost-subnet.ts'
import { previousLeaseTest } from './previous-lease.ts'
import { isOutage, outageDelayMs, START_RETRIES } from './start-config.ts'
import type { StartPlan } from './start-plan.ts'

export interface ObtainedLease {
  readonly lease: Lease
  /** Acquired by this start; otherwise it was ours before. */
  readonly isNew: boolean
  /** False when the lease comes from the state directory. */
  readonly isConfirmed: boolean
}

export interface LeaseSearch {
  readonly options: AgentOptions
  readonly plan: StartPlan
  /** Result of the backend's preparation: the backend data of a backend without VTEPs. */
  readonly leaseData: unknown
  readonly signal: AbortSignal
  readonly onStore: OnStore
  /** Called when the store shows that another node holds a subnet of the previous run. */
  readonly onLost: () => void
}

/** @throws FlanneletteError of the store */
export async function obtainLease(search: LeaseSearch): Promise<ObtainedLease> {
  const { plan, options } = search
  const { log, inherited, store, clock } = options
  if (inherited !== undefined) {
    if (hasOtherKey(fromWritten(inherited.lease), search)) throw new RestartNeededError('the WireGuard key has changed')
    return { ...(await confirmLease(inherited, store, clock)), isNew: false }
  }
  const usable = usableLease(plan, store)
  // Peers would not know a new key, so such a start waits for the store as a first start does.
  const isRekeyed = usable !== null && hasOtherKey(usable, search)
  const fallback = new FallbackLease(isRekeyed ? null : usable, plan.persisted, options, search.onLost)
  let outage = isRekeyed ? null : plan.outage
  if (outage === null) {
    try {
      const { lease, isNew } = await acquire(search, fallback)
      const macs = new Set(lease.tunnels.flatMap(({ vtepMac }) => (vtepMac === null ? [] : [formatMac(vtepMac)])))
      const fields = { mac: [...macs].join(' and '), revision: lease.revision }
      log.info('lease-acquired', `lease ${subnetsInWords(lease)} is ours`, fields)
      return { lease, isNew, isConfirmed: true }
    } catch (error) {
      if (!isOutage(error)) throw error
      outage = error
    } finally {
      fallback.close()
    }
  }
  const { lease } = fallback
  if (lease === null) throw outage
  log.warn('degraded-start', `starting from the persisted lease ${subnetsInWords(lease)}: ${inOneLine(outage)}`)
  return { lease, isNew: false, isConfirmed: false }
}

/** Returns whether the lease announces another WireGuard key than this start has, as after a reboot. */
function hasOtherKey(lease: Lease, { plan, leaseData }: LeaseSearch): boolean {
  return plan.backend.wireguard !== undefined && publicKeyOf(lease) !== leaseData
}

/** The persisted lease, if this node may start from it. */
export function usableLease({ persisted, addresses, config }: StartPlan, store: LeaseStore): Lease | null {
  if (persisted === null || persisted.isLost) return null
  const { lease } = persisted
  const hasOwnAddress = identityOf(lease.attributes) === identityOf(addresses)
  return hasOwnAddress && fitsNetwork(config, lease, store.assignsSubnets) ? lease : null
}

/**
 * Tries again when the network is full, when another node was faster, and when a store is unreachable without which the
 * node cannot start. @throws FlanneletteError of the store otherwise
 */
async function acquire(search: LeaseSearch, fallback: FallbackLease) {
  const { options, plan, signal, onStore } = search
  const { store, clock, log } = options
  const persisted = plan.persisted === null ? [] : leaseKey(plan.persisted.lease)
  let isNew = true
  const previousSubnets = [...persisted, ...plan.published]
  const request = {
    network: plan.config,
    publicIp: identityOf(plan.addresses),
    previousSubnets,
    isPrevious: previousLeaseTest(previousSubnets, plan, options),
    onTaken: fallback.onTaken,
    attributes: (existing: Lease | null) => {
      isNew = existing === null
      return ownAttributes(search, existing)
    },
  }
  const backoff = new Backoff(START_RETRIES)
  while (true) {
    try {
      const lease = await withDeadline(clock, store.acquire(request), store.name)
      onStore(true, null)
      return { lease, isNew }
    } catch (error) {
      if (!(error instanceof FlanneletteError) || signal.aborted) throw error
      onStore(!isOutage(error), error)
      const isRetried = error.retryable && (!isOutage(error) || (store.remote && fallback.lease === null))
      if (!isRetried) throw error
      log.error('lease-unavailable', `no lease yet, trying again: ${inOneLine(error)}`)
      const backoffMs = backoff.next()
      await delay(clock, isOutage(error) ? outageDelayMs(store, backoffMs) : backoffMs, signal)
    }
  }
}

/** The attributes of the own lease. `existing`: the lease of this node in the store. */
function ownAttributes(search: LeaseSearch, existing: Lease | null): LeaseAttributes {
  const { addresses, backend, node } = search.plan
  const data: { ipv4?: unknown; ipv6?: unknown } = {}
  for (const tunnel of node.tunnels) {
    const ofTunnel = backendData(tunnel, search, existing)
    for (const { family } of tunnel.networks) data[family] = ofTunnel
  }
  return {
    ...addresses,
    backendType: backend.leaseType,
    ...(data.ipv4 === undefined ? {} : { backendData: data.ipv4 }),
    ...(data.ipv6 === undefined ? {} : { backendV6Data: data.ipv6 }),
  }
}

function backendData({ underlayAddress, port }: PlannedTunnel, search: LeaseSearch, existing: Lease | null): unknown {
  const { backend } = search.plan
  if (backend.wireguard !== undefined) return wireguardData(String(search.leaseData), port ?? backend.port)
  if (backend.encapsulation !== 'vxlan') return search.leaseData
  return vxlanData(backend.vni, vtepMac(search, existing, familyOf(underlayAddress)))
}

/**
 * The MAC of the device over that family: the persisted one, else that of the existing lease, else a new one. A MAC that was
 * persisted under another public address is not used: the lease of that time may live for a day, or it is the lease of the
 * host that this one is a copy of, and a kernel that finds a MAC in two leases sends to one of them only.
 */
function vtepMac({ plan, options }: LeaseSearch, existing: Lease | null, family: IpFamily): number {
  const { persisted, addresses } = plan
  const isSameNode = persisted === null || identityOf(persisted.lease.attributes) === identityOf(addresses)
  const own = isSameNode ? options.state.readMac(family) : null
  const { dataplane, why } = options.unopenedBackend
  const isUserspace = dataplane === 'userspace' && why === null
  return own ?? (existing === null ? null : deviceMac(existing, family)) ?? randomMac(options.random, isUserspace)
}

/** The MAC of the device over that family in a lease; `null` where IPv6 packets went through the device over IPv4. */
function deviceMac(lease: Lease, family: IpFamily): number | null {
  const mac = tunnelFor(lease, family)?.vtepMac ?? null
  return family === 'ipv6' && mac === tunnelFor(lease, 'ipv4')?.vtepMac ? null : mac
}

/** A random locally administered unicast MAC, IEEE 802. Its first octet tells peers whether the node `isUserspace`. */
export function randomMac(random: () => number, isUserspace = false): number {
  const octets = Array.from({ length: 6 }, () => Math.floor(random() * 256))
  const first = (octets[0]! & 0xfc) | 0x02
  octets[0] = isUserspace ? USERSPACE_MAC_OCTET : first === USERSPACE_MAC_OCTET ? 0x02 : first
  return octets.reduce((mac, octet) => mac * 256 + octet, 0)
}
