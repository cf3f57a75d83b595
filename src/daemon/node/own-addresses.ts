// The addresses of this host by which peers know it, and those with which a node must not start: peers would send packets for
// this host into the tunnel that leads to it. Checked at the start, before a move to another underlay address, and for a
// config that appears in the store later.

import { containsAddress, formatAddress, formatPrefix, type UnderlayAddress } from '../../../dataplane/index.ts'
import { FlanneletteError } from '../../base/errors.ts'
import { familyOf } from '../../base/ip-family.ts'
import type { BackendConfig } from '../../config/backend-config.ts'
import { BACKENDS } from '../../config/backend-rows.ts'
import { publicAddressFlag, type UnderlayInterface } from '../../host/underlay/choice.ts'
import { refuseSubnetOutside } from '../../model/lease/assignment.ts'
import { type Lease, networkOf, type PodNetworks, type PublicAddresses } from '../../model/lease/lease.ts'
import { podNetworks } from './node-plan.ts'
import type { StartConfig } from './start-config.ts'

/** The addresses of this host: those of the underlay interface, and those that the operator has set. */
export interface OwnAddresses {
  readonly underlay: Pick<UnderlayInterface, 'addresses'>
  /** The first one of a family counts. */
  readonly publicAddresses: readonly UnderlayAddress[]
}

/** Addresses for the own lease. */
export function addressesOfLease({ publicAddresses, underlay }: OwnAddresses): PublicAddresses {
  const addresses = underlay.addresses.map((address) => {
    return publicAddresses.find((one) => familyOf(one) === familyOf(address)) ?? address
  })
  return {
    publicIp: addresses.find((address) => typeof address === 'number') ?? 0,
    publicIpv6: addresses.find((address) => typeof address === 'bigint') ?? null,
  }
}

/** Whether the backend routes packets of pods into a tunnel or to peers; `alloc` and `extension` leave that to the operator. */
export function addsRoutes({ type }: BackendConfig): boolean {
  const { carrier } = BACKENDS[type]
  return carrier === 'tunnel' || carrier === 'routes'
}

/** @throws FlanneletteError `network-overlap` when the backend adds routes and an address of this host is inside a pod network */
function refusePodAddresses(networks: PodNetworks, backend: BackendConfig, own: OwnAddresses) {
  if (!addsRoutes(backend)) return
  for (const address of own.underlay.addresses) refuseInside(networks, address, null)
  for (const address of own.publicAddresses) {
    const isUsed = backend.underlay === 'dual' || backend.underlay === familyOf(address)
    if (isUsed) refuseInside(networks, address, publicAddressFlag(address))
  }
}

function refuseInside(networks: PodNetworks, address: UnderlayAddress, flag: string | null) {
  const family = familyOf(address)
  const pods = networkOf(networks, family)
  if (pods === null || !containsAddress(pods, address)) return
  const network = formatPrefix(pods)
  const own = formatAddress(address)
  if (flag === null) {
    const key = family === 'ipv4' ? 'Network' : 'IPv6Network'
    throw new FlanneletteError('network-overlap', `the pod network ${network} covers this host's own address ${own}`, {
      remedy: `Set ${key} in the network config to a range that this host does not use, or choose a different interface with --iface.`,
    })
  }
  const why = 'peers would send the tunnel into itself'
  throw new FlanneletteError('network-overlap', `${flag} ${own} lies inside the pod network ${network}: ${why}`, {
    remedy: `Use an address that peers can reach without the tunnel, or remove ${flag}.`,
  })
}

/**
 * With `host-gw` peers use the public address as a gateway on the link of the interface.
 * @throws FlanneletteError `interface-unsuitable` when it is not on that interface
 */
export function refuseOtherGateway(
  { type }: BackendConfig,
  { publicIp, publicIpv6 }: PublicAddresses,
  { name, addresses }: UnderlayInterface,
) {
  if (BACKENDS[type].carrier !== 'routes') return
  const other = [publicIp, publicIpv6].find((one) => one !== 0 && one !== null && !addresses.includes(one)) ?? null
  if (other === null) return
  const words = `${formatAddress(other)} is not an address of ${name} (${addresses.map(formatAddress).join(', ')})`
  const message = `the public address ${words}, but peers use it as the next hop of their routes`
  throw new FlanneletteError('interface-unsuitable', message, {
    remedy: 'Remove --public-ip, set --iface to the interface that has this address, or use a backend with a tunnel.',
  })
}

/**
 * The step of a start, and so of `checkStart`, that needs neither host nor store. A running node repeats it for each new config.
 * @param lease that of a running node, whose assigned subnets must fit the config
 * @throws FlanneletteError `config-invalid`, `network-overlap`
 */
export function validateForNode(
  { config, backend }: Pick<StartConfig, 'config' | 'backend'>,
  own: OwnAddresses,
  lease?: Lease,
): void {
  if (lease?.nodeName !== undefined) {
    for (const { subnet } of lease.tunnels) refuseSubnetOutside(config, subnet, lease.nodeName)
  }
  refusePodAddresses(podNetworks(config), backend, own)
}
