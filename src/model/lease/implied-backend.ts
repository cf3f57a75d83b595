// The backend of a network whose config has no `Backend`. flannel's default is `vxlan` since 0.29 and was `udp` before, so
// only the leases tell which one such a network uses.
import { BACKEND_TYPES, BACKENDS, type BackendType, backendNamed } from '../../config/backend-rows.ts'
import { DEFAULT_BACKEND } from '../../config/network-config.ts'
import type { Lease } from './lease.ts'

/** What a node knows of its own lease. */
export interface OwnLeases {
  /** The one among the leases of the store. */
  readonly stored?: Lease | undefined
  /** The one in the state directory, unless it is lost. */
  readonly persisted?: Lease | undefined
  readonly isPersistedExpired?: boolean
}

/**
 * Returns the backend that a node with this lease keeps. A lease holds neither the pre-shared key of WireGuard nor the commands of
 * `extension`, so a config without `Backend` asks such a node for the default, and config-consent.ts decides.
 */
export function backendKeptBy(lease: Lease): BackendType {
  return orDefault(backendOf(lease))
}

/** Returns the backend that most nodes with these leases keep. */
export function backendKeptByMost(leases: readonly Lease[]): BackendType {
  return orDefault(impliedBackend(leases))
}

function orDefault(type: BackendType | null): BackendType {
  return type === null || BACKENDS[type].nextHop === 'key' ? DEFAULT_BACKEND : type
}

/** Returns the backend that a starting node's own lease has, or else the one that most other leases have. */
export function impliedBackend(leases: readonly Lease[], own: OwnLeases = {}): BackendType {
  const { stored, persisted, isPersistedExpired = false } = own
  if (stored !== undefined && backendOf(stored) !== null && !mayBeHandwritten(stored)) return backendKeptBy(stored)
  if (persisted !== undefined && !isPersistedExpired) return backendKeptBy(persisted)
  const others = leases.filter((lease) => lease !== stored)
  return (
    commonestBackend(others.filter((lease) => !mayBeHandwritten(lease))) ??
    (persisted && backendKeptBy(persisted)) ??
    commonestBackend(others) ??
    DEFAULT_BACKEND
  )
}

/** Returns `null` for a vacant lease, and for a backend that cannot run without settings in the config. */
function backendOf({ attributes: { backendType } }: Lease): BackendType | null {
  // Of the backends that leases do not name, only `udp` has ever been a default.
  if (backendType === '') return 'udp'
  const backend = backendNamed(backendType)
  return backend === undefined || backend.carrier === 'commands' ? null : backend.type
}

/** A reservation that an operator has written names no backend, and so looks like a lease of `udp`. */
function mayBeHandwritten({ attributes, expiresAtMs, nodeName }: Lease): boolean {
  return attributes.backendType === '' && expiresAtMs === null && nodeName === undefined
}

/** In a tie the order of the backends decides, which begins with the default, so that all nodes agree. */
function commonestBackend(leases: readonly Lease[]): BackendType | undefined {
  const types = leases.map(backendOf)
  const count = (type: BackendType) => types.filter((other) => other === type).length
  return BACKEND_TYPES.filter((type) => count(type) > 0).sort((a, b) => count(b) - count(a))[0]
}
