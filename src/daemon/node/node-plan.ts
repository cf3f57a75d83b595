// The description of this node for its backend: planned from the network config and the underlay, completed by the lease, and changed
// when the underlay changes.

import { formatAddress, formatPrefix, type UnderlayAddress } from '../../../dataplane/index.ts'
import { FlanneletteError } from '../../base/errors.ts'
import { familyOf, IP_FAMILIES, type IpFamily } from '../../base/ip-family.ts'
import type { Log } from '../../base/log.ts'
import type { BackendConfig } from '../../config/backend-config.ts'
import { BACKENDS } from '../../config/backend-rows.ts'
import { chooseMtu, followMtu, smallestOverlayBytes } from '../../config/mtu.ts'
import type { NetworkConfig } from '../../config/network-config.ts'
import type { UnderlayInterface } from '../../host/underlay/choice.ts'
import type { NetworkResources } from '../../model/instances/registry.ts'
import { type Lease, networkOf, type PodNetworks, tunnelFor } from '../../model/lease/lease.ts'
import type { NodeSubnets } from '../../model/state/subnet-file-text.ts'
import type { DataplaneName } from '../../model/status/daemon-status.ts'
import {
  type LocalNetwork,
  type LocalNode,
  type LocalTunnel,
  leasedNetworks,
  mapTunnels,
  type NodePlan,
  networkFor,
  type PlannedNetwork,
  type PlannedTunnel,
} from '../backend/node.ts'

export function podNetworks({ ipv4, ipv6 }: NetworkConfig): PodNetworks {
  return { network: ipv4?.network ?? null, ipv6Network: ipv6?.network ?? null }
}

/** @throws FlanneletteError `interface-unsuitable` when the MTU of the underlay is too small */
export function planNode(
  config: NetworkConfig,
  backend: BackendConfig,
  underlay: UnderlayInterface,
  log: Log,
): NodePlan {
  const shared = underlay.addresses.find((address) => familyOf(address) === backend.sharedDevice)
  const families = plannedFamilies(backend)
  const uncarried = IP_FAMILIES.filter((family) => !families.includes(family))
  const addresses = shared === undefined ? underlay.addresses : ([shared] as const)
  return {
    backend: backend.type,
    encapsulation: backend.encapsulation,
    vni: backend.vni,
    port: backend.port,
    underlayInterface: underlay.name,
    underlayLoopback: underlay.loopback,
    tunnels: mapTunnels(addresses, (address) => planTunnel(address, config, backend, underlay, log)),
    untunnelled: planNetworks(config, uncarried),
    directRouting: backend.directRouting ?? false,
    ...(backend.cloud !== undefined && config.ipv4 !== null ? { subnetRange: config.ipv4 } : {}),
    groupPolicy: backend.groupPolicy ?? false,
    learning: backend.learning ?? false,
    ...(backend.wireguard?.hub !== undefined && { hasHub: true }),
  }
}

/** The tunnel between underlay addresses of one family. Of two tunnels each carries its own family. */
function planTunnel(
  underlayAddress: UnderlayAddress,
  config: NetworkConfig,
  backend: BackendConfig,
  underlay: UnderlayInterface,
  log: Log,
): PlannedTunnel {
  const family = familyOf(underlayAddress)
  const hasTwoTunnels = backend.underlay === 'dual' && backend.sharedDevice === undefined
  const networks = planNetworks(config, hasTwoTunnels ? [family] : plannedFamilies(backend))
  const isSecond = hasTwoTunnels && family === 'ipv6'
  const mtu = chooseMtu(backend.encapsulation, underlay.mtuBytes, backend.mtuBytes, family === 'ipv6')
  const least = smallestOverlayBytes(carriesIpv6(networks))
  if (mtu.overlayBytes < least) {
    const message = `the MTU of the underlay is too small: ${mtu.how}, at least ${least} are needed`
    throw new FlanneletteError('interface-unsuitable', message, {
      remedy: 'Choose an interface with a larger MTU with --iface.',
    })
  }
  // Without devices all MTUs are the same.
  if (!isSecond || BACKENDS[backend.type].carrier === 'tunnel') {
    log.info('mtu-chosen', `MTU of the overlay${isSecond ? ' over IPv6' : ''}: ${mtu.how}`)
  }
  if (mtu.warning !== null && !isSecond) log.warn('mtu-too-large', mtu.warning)
  const deviceName = isSecond ? (backend.ipv6DeviceName ?? '') : backend.deviceName
  const port = isSecond && backend.ipv6Port !== undefined ? { port: backend.ipv6Port } : {}
  return { deviceName, underlayAddress, ...port, mtuBytes: mtu.overlayBytes, networks }
}

/** The families that the tunnels carry. Without devices the plan has all families, whichever the routes serve. */
function plannedFamilies({ type }: BackendConfig): readonly IpFamily[] {
  const { carrier, families } = BACKENDS[type]
  return carrier === 'tunnel' ? families : IP_FAMILIES
}

function planNetworks(config: NetworkConfig, families: readonly IpFamily[]): PlannedNetwork[] {
  return families.flatMap((family) => {
    const network = networkOf(podNetworks(config), family)
    return network === null ? [] : [{ family, network }]
  })
}

function carriesIpv6(networks: PlannedTunnel['networks']): boolean {
  return networks.some(({ family }) => family === 'ipv6')
}

/** The plan, completed by MACs and subnets of the granted lease. */
export function localNode(plan: NodePlan, lease: Lease): LocalNode {
  const withSubnet = ({ family, network }: PlannedNetwork) => {
    const subnet = tunnelFor(lease, family)?.subnet
    return subnet === undefined ? [] : [{ family, network, subnet } as LocalNetwork]
  }
  const tunnels = mapTunnels(plan.tunnels, (tunnel): LocalTunnel => {
    const networks = tunnel.networks.flatMap(withSubnet)
    return { ...tunnel, networks, mac: tunnelFor(lease, familyOf(tunnel.underlayAddress))?.vtepMac ?? 0 }
  })
  const { publicIp, publicIpv6 } = lease.attributes
  const own = BACKENDS[plan.backend].nextHop === 'key' ? { publicAddresses: { publicIp, publicIpv6 } } : {}
  // Kubernetes assigns subnets from the whole network, whatever SubnetMin and SubnetMax say.
  const assigned = lease.nodeName === undefined ? {} : { subnetRange: undefined }
  return { ...plan, ...own, ...assigned, tunnels, untunnelled: plan.untunnelled?.flatMap(withSubnet) ?? [] }
}

/** The networks and subnets of a node, as subnet.env lists them. */
export function subnetsOfNode(node: LocalNode): NodeSubnets {
  const { network = null, subnet = null } = networkFor(leasedNetworks(node), 'ipv4') ?? {}
  const ipv6 = networkFor(leasedNetworks(node), 'ipv6')
  return { network, subnet, ipv6Network: ipv6?.network ?? null, ipv6Subnet: ipv6?.subnet ?? null }
}

/** The node on another interface, or with other addresses of it. */
export function movedTo(node: LocalNode, { name, loopback, addresses }: UnderlayInterface): LocalNode {
  const tunnels = mapTunnels(node.tunnels, (tunnel): LocalTunnel => {
    const family = familyOf(tunnel.underlayAddress)
    const underlayAddress = addresses.find((address) => familyOf(address) === family)
    return { ...tunnel, underlayAddress: underlayAddress ?? tunnel.underlayAddress }
  })
  return { ...node, underlayInterface: name, underlayLoopback: loopback, tunnels }
}

/** Whether the node uses this interface and its addresses. */
export function usesUnderlay(node: LocalNode, { name, loopback, addresses }: UnderlayInterface): boolean {
  const isSameInterface = node.underlayInterface === name && node.underlayLoopback === loopback
  return isSameInterface && node.tunnels.every((one) => addresses.includes(one.underlayAddress))
}

/** What another MTU of the underlay, in bytes, means for the node. */
export interface UnderlayMtu {
  /** `null` when the node keeps its MTU. */
  readonly changed: LocalNode | null
  /** For the log; `null` when nothing is to be done. */
  readonly sentence: string | null
}

/** The tunnels follow together or not at all, because one Backend.MTU applies to all. */
export function withUnderlayMtu(node: LocalNode, underlayBytes: number, backend: BackendConfig): UnderlayMtu {
  const changes = node.tunnels.map(({ mtuBytes, networks, underlayAddress }) => {
    const running = { mtuBytes, hasIpv6: carriesIpv6(networks), overIpv6: familyOf(underlayAddress) === 'ipv6' }
    return followMtu(backend.encapsulation, underlayBytes, backend.mtuBytes, running)
  })
  const unchanged = changes.find(({ overlayBytes }, index) => overlayBytes === node.tunnels[index]?.mtuBytes)
  if (unchanged !== undefined) return { changed: null, sentence: unchanged.sentence }
  const tunnels = mapTunnels(node.tunnels, (tunnel, index) => ({ ...tunnel, mtuBytes: changes[index]!.overlayBytes }))
  return { changed: { ...node, tunnels }, sentence: changes[0]!.sentence }
}

/** What a node uses of its host's network, as far as it is known before its lease. */
export function resourcesOf({ backend, tunnels, port }: NodePlan, dataplane: DataplaneName): NetworkResources {
  const addresses = tunnels.map(({ underlayAddress }) => formatAddress(underlayAddress))
  return {
    devices: tunnels.map(({ deviceName }) => deviceName).filter((name) => name !== ''),
    networks: tunnels.flatMap(({ networks }) => networks.map(({ network }) => formatPrefix(network))),
    tunnel: BACKENDS[backend].protocol === 'udp' ? { dataplane, addresses, port } : null,
  }
}
