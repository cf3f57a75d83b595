// The lease of a start: acquired from the store, inherited, or the persisted one while the store is unreachable.
import { isDeepStrictEqual } from 'node:util'
import { formatMac } from '../../../dataplane/index.ts'
import { Backoff } from '../../base/backoff.ts'
import { delay } from '../../base/clock.ts'
import { FlanneletteError, inOneLine } from '../../base/errors.ts'
import type { BackendConfig } from '../../config/backend-config.ts'
import { fitsNetwork } from '../../model/lease/allocate.ts'
import { makeLease } from '../../model/lease/flannel-json.ts'
import { identifyHost } from '../../model/lease/host-identity.ts'
import { identityOf, type Lease, leaseKey, sameHolder, subnetsInWords } from '../../model/lease/lease.ts'
import { type LeaseStore, type OnStore, withDeadline } from '../../model/lease/lease-store.ts'
import { fromWritten } from '../../model/state/state-directory.ts'
import type { AgentOptions } from './agent-options.ts'
import { refuseUnencryptedStart } from './config-consent.ts'
import { confirmLease, RestartNeededError } from './inherited-node.ts'
import { claimAfterOutage, prepareClaim } from './lease-claim.ts'
import { FallbackLease } from './lost-subnet.ts'
import { addsRoutes } from './own-addresses.ts'
import { OwnAttributes, type PreparedBackend } from './own-attributes.ts'
import { listLeases } from './previous-lease.ts'
import { isOutage, outageDelayMs, persistedConfig, START_RETRIES } from './start-config.ts'
import type { StartPlan } from './start-plan.ts'

export interface ObtainedLease {
  readonly lease: Lease
  /** Acquired by this start; otherwise it was ours before. */
  readonly isNew: boolean
  /** False when the lease comes from the state directory. */
  readonly isConfirmed: boolean
  /**
   * Set if the host has another address than the lease had, and the store could not be asked whether the host is a clone. The
   * node must have no peers until this call has succeeded. See `LeaseManagerOptions.claim`.
   */
  readonly claim?: (lease: Lease) => Promise<Lease>
}

export interface LeaseSearch {
  readonly options: AgentOptions
  readonly plan: StartPlan
  /** `null` for a node that forwards already. */
  readonly prepared: PreparedBackend | null
  readonly signal: AbortSignal
  readonly onStore: OnStore
  /** Called when the store shows that another node holds a subnet of the previous run. */
  readonly onLost: () => void
}

/** @throws FlanneletteError of the store */
export async function obtainLease(search: LeaseSearch): Promise<ObtainedLease> {
  const { plan, options } = search
  const { log, inherited, store, clock } = options
  const own = new OwnAttributes(plan, search.prepared, options)
  if (inherited !== undefined) {
    if (own.hasOtherKey(fromWritten(inherited.lease))) throw new RestartNeededError('the WireGuard key has changed')
    const { lease, isConfirmed } = await confirmLease(inherited, store, clock)
    return isConfirmed ? { lease, isNew: false, isConfirmed } : unconfirmed(lease, search)
  }
  const usable = hasOtherBackend(plan) ? null : (usableLease(plan, store) ?? movedLease(plan, store))
  // Peers would not know a new key, so such a start waits for the store as a first start does.
  const isRekeyed = usable !== null && own.hasOtherKey(usable)
  const fallback = new FallbackLease(isRekeyed ? null : usable, plan.persisted, options, search.onLost)
  let outage = isRekeyed ? null : plan.outage
  if (outage === null) {
    try {
      const { lease, isNew } = await acquire(search, own, fallback)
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
  // The attempt may have replaced the key.
  if (lease === null || own.hasOtherKey(lease)) throw outage
  log.warn('degraded-start', `starting from the persisted lease ${subnetsInWords(lease)}: ${inOneLine(outage)}`)
  return unconfirmed(lease, search)
}

/** Returns whether the persisted lease describes another tunnel than this start opens. Each renewal would publish it again. */
function hasOtherBackend({ persisted, backend }: StartPlan): boolean {
  const previous = persisted === null ? null : persistedConfig(persisted)
  return previous === null || !isDeepStrictEqual(partInLease(previous.backend), partInLease(backend))
}

/** Returns the settings on which the value of a lease depends. */
function partInLease({
  leaseType,
  encapsulation,
  vni,
  underlay,
  sharedDevice,
  wireguard,
  port,
  ipv6Port,
}: BackendConfig) {
  return { leaseType, encapsulation, vni, underlay, sharedDevice, ports: wireguard && [port, ipv6Port] }
}

function unconfirmed(lease: Lease, { plan: { persisted }, options, signal }: LeaseSearch): ObtainedLease {
  const obtained = { lease, isNew: false, isConfirmed: false }
  if (persisted === null || options.store.assignsSubnets || sameHolder(lease, persisted.lease)) return obtained
  return { ...obtained, claim: (moved) => claimAfterOutage(moved, persisted, { ...options, signal }) }
}

/**
 * The persisted lease with the address of this start, if this host may be its holder. The backends of the clouds and `extension`
 * act on more than this host, so a node with one of them waits for the store.
 */
function movedLease({ persisted, addresses, config, backend }: StartPlan, store: LeaseStore): Lease | null {
  if (persisted === null || persisted.isLost || store.assignsSubnets || !addsRoutes(backend)) return null
  const { lease, machine } = persisted
  const evidence = { hasState: true, hasAddress: false, holderMachine: machine, ownMachine: store.host?.machine }
  if (identifyHost(evidence) === 'clone' || !fitsNetwork(config, lease)) return null
  return makeLease(leaseKey(lease), { ...lease.attributes, ...addresses }, lease.expiresAtMs, lease.revision)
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
async function acquire(search: LeaseSearch, own: OwnAttributes, fallback: FallbackLease) {
  const { options, plan, signal, onStore } = search
  const { store, clock, log } = options
  let isNew = true
  let listed: readonly Lease[] = []
  const request = {
    network: plan.config,
    publicIp: identityOf(plan.addresses),
    onTaken: fallback.onTaken,
    attributes: (existing: Lease | null, leases = listed) => {
      if (existing !== null && plan.persisted === null) refuseUnencryptedStart(plan, existing)
      isNew = existing === null
      return own.choose(existing, leases)
    },
  }
  const backoff = new Backoff(START_RETRIES)
  while (true) {
    try {
      // Such a store reads only the own lease to acquire it.
      if (store.assignsSubnets && own.mayBeCopied) listed = await listLeases(options)
      const claim = await prepareClaim(plan, options, signal)
      const lease = await withDeadline(clock, store.acquire({ ...request, ...claim }), store.name)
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
