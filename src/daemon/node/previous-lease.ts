// The lease that this node had before its start. The choice of the underlay keeps its public address where it can, because
// peers send there, and a move needs the store (lease-claim.ts).
import { type Prefix, samePrefix, type UnderlayAddress } from '../../../dataplane/index.ts'
import { inOneLine } from '../../base/errors.ts'
import type { BackendConfig } from '../../config/backend-config.ts'
import type { NetworkConfig } from '../../config/network-config.ts'
import type { UnderlayInterface, UnderlayRequest } from '../../host/underlay/choice.ts'
import type { AnnotatedAddresses } from '../../model/lease/assignment.ts'
import { isUnchanged } from '../../model/lease/diff.ts'
import { identityOf, type Lease, leaseKey } from '../../model/lease/lease.ts'
import { withDeadline } from '../../model/lease/lease-store.ts'
import { lastUnderlay, type PersistedLease } from '../../model/state/state-directory.ts'
import type { ReadSubnets } from '../../model/state/subnet-file.ts'
import type { AgentOptions } from './agent-options.ts'

type StoreAccess = Pick<AgentOptions, 'store' | 'clock' | 'log'>

interface Traces {
  readonly persisted: PersistedLease | null
  readonly file: ReadSubnets | null
}

/** The request of a start. An address that an annotation has put into the previous lease does not select an interface. */
export async function requestOfStart(
  config: NetworkConfig,
  backend: BackendConfig,
  { annotated, ...traces }: Traces & { readonly annotated: AnnotatedAddresses },
  options: StoreAccess,
): Promise<UnderlayRequest> {
  const request = await previousRequest(config, backend, traces, options)
  const previous = request.previous.filter((address) => !annotated.published.includes(address))
  return { ...request, previous, ...(annotated.local.length === 0 ? {} : { annotated: annotated.local }) }
}

/**
 * Without a persisted lease it uses the store's lease for the subnet in subnet.env, which is all that
 * flanneld leaves. A damaged file shows only that the node has run before: then any lease with an address of this host counts.
 */
async function previousRequest(
  config: NetworkConfig,
  backend: BackendConfig,
  { persisted, file }: Traces,
  options: StoreAccess,
): Promise<UnderlayRequest> {
  if (persisted !== null) return { ...underlayRequest(config, backend, persisted.lease), last: lastUnderlay(persisted) }
  const leases = file === null ? [] : await readLeases(options)
  const subnet = file?.subnet ?? file?.ipv6Subnet ?? null
  if (subnet === null) return { ...underlayRequest(config, backend, null), previous: leases.flatMap(publicAddresses) }
  return underlayRequest(
    config,
    backend,
    leases.find((lease) => leaseKey(lease).some((one) => samePrefix(one, subnet))) ?? null,
  )
}

/** Warns and resolves with no leases if the store does not answer. */
function readLeases(options: StoreAccess): Promise<readonly Lease[]> {
  return listLeases(options).catch((error) => {
    const message = `choosing the address without this node's previous lease: ${inOneLine(error)}`
    options.log.warn('previous-lease-unknown', message)
    return []
  })
}

/** @throws FlanneletteError if the store does not answer in time, and with `fail` also at its first failure */
export async function listLeases(
  { store, clock }: StoreAccess,
  inOutage: 'wait' | 'fail' = 'wait',
): Promise<readonly Lease[]> {
  const done = new AbortController()
  const firstLeases = async () => {
    for await (const news of store.watch(done.signal)) {
      if (news.type === 'snapshot') return news.leases
      if (inOutage === 'fail') throw news.error
    }
    return []
  }
  try {
    return await withDeadline(clock, firstLeases(), store.name)
  } finally {
    done.abort()
  }
}

/**
 * Returns the test for this node's lease from before `--public-ip` or `--iface` changed: it has a remembered subnet and the
 * persisted MAC, and was written by this host. The MAC alone proves nothing, since a clone of the host has it too.
 */
export function previousLeaseTest(
  subnets: readonly Prefix[],
  { underlay, persisted }: { readonly underlay: UnderlayInterface; readonly persisted: PersistedLease | null },
  { state }: Pick<AgentOptions, 'state'>,
): (lease: Lease) => boolean {
  const addresses = underlay.hostAddresses ?? underlay.addresses
  // Behind NAT the lease has no address of this host. It counts if it is the very write that the state directory records,
  // and the host still has the address from which that run sent.
  const isLastWrite = (lease: Lease) =>
    persisted?.underlayAddress !== undefined &&
    addresses.includes(persisted.underlayAddress) &&
    lease.revision === persisted.lease.revision &&
    isUnchanged(lease, persisted.lease)
  const hasOwnSubnetAndMac = ({ tunnels: [{ subnet, vtepMac }] }: Lease) =>
    subnets.some((one) => samePrefix(one, subnet)) &&
    (vtepMac === null || vtepMac === state.readMac('ipv4') || vtepMac === state.readMac('ipv6'))
  return (lease) =>
    (addresses.includes(identityOf(lease.attributes)) || isLastWrite(lease)) && hasOwnSubnetAndMac(lease)
}

/** What the choice of the underlay needs to know of the network config and of the previous lease. */
export function underlayRequest(config: NetworkConfig, backend: BackendConfig, lease: Lease | null): UnderlayRequest {
  const networks = [config.ipv4, config.ipv6].flatMap((range) => range?.network ?? [])
  return {
    families: backend.underlay,
    ...(backend.sharedDevice === undefined ? {} : { sufficient: backend.sharedDevice }),
    podPrefixes: [...networks, ...(lease === null ? [] : leaseKey(lease))],
    previous: lease === null ? [] : publicAddresses(lease),
  }
}

function publicAddresses({ attributes: { publicIp, publicIpv6 = null } }: Lease): UnderlayAddress[] {
  return [...(publicIp === 0 ? [] : [publicIp]), ...(publicIpv6 === null ? [] : [publicIpv6])]
}
