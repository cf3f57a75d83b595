// Derives what the access rules of a node must allow from its config, its flags, its peers and the links of its host. Pure.
import type { Prefix, UnderlayAddress } from '../../../../dataplane/index.ts'
import { familyOf, type IpFamily } from '../../../base/ip-family.ts'
import { BACKENDS, backendNamed } from '../../../config/backend-rows.ts'
import { ENCAPSULATIONS } from '../../../config/encapsulations.ts'
import { DEFAULT_BRIDGE } from '../../../config/subnet-addresses.ts'
import { DOCKER_BRIDGE, isDockerBridge } from '../../../host/engine-bridges.ts'
import { type AccessPolicy, CONTAINER_BRIDGES, type TunnelPackets } from '../../../host/firewall/access/access-rules.ts'
import { isDevice } from '../../../host/firewall/verdict/fields.ts'
import type { LinkInfo } from '../../../host/ip.ts'
import type { ForwardedPair } from '../../../host/own-forwarding.ts'
import { bridgesIn, isBridge } from '../../../host/pod-bridge.ts'
import type { Lease } from '../../../model/lease/lease.ts'
import { type LocalNode, leasedNetworks, type NodePlan, vtepsOf } from '../../backend/node.ts'

export interface AccessFacts {
  readonly node: LocalNode
  /** True if peers may have `DirectRouting` before this node has. Default: false. */
  readonly expectsDirectPeers?: boolean
  readonly allowFrom: readonly Prefix[]
  readonly allowsTransit: boolean
  /** True on a host of `init` or `join`, whose other containers stay out of the pod network. */
  readonly isSetUp: boolean
  /** True if the kernel receives the tunnel's packets, and the source check is on. */
  readonly checksTunnel: boolean
  /** The addresses of the peers; `null` while they are not known. */
  readonly peers: readonly UnderlayAddress[] | null
  readonly links: readonly LinkInfo[]
  /** Returns what the host may forward besides pod traffic; `null` for everything. */
  readonly forwardedPairs: (family: IpFamily) => readonly ForwardedPair[] | null
  /** True for the rules that a boot loads. */
  readonly isBeforeStart?: boolean
}

/** Routers of a cloud or of the operator carry the packets of the other backends, so their pod network stays open. */
export function isClosedBackend(type: string): boolean {
  const carrier = backendNamed(type)?.carrier
  return carrier === 'tunnel' || carrier === 'routes'
}

export function accessPolicy(family: IpFamily, facts: AccessFacts): AccessPolicy {
  const { node, allowFrom, allowsTransit, peers, expectsDirectPeers = false, isBeforeStart = false } = facts
  const networks = leasedNetworks(node).find((local) => local.family === family)
  const pods = networks && {
    ...networks,
    tunnelDevices: node.tunnels.map(({ deviceName }) => deviceName).filter((name) => name !== ''),
    underlayInterface: node.underlayInterface,
    hasDirectPeers: BACKENDS[node.backend].carrier === 'routes' || node.directRouting === true || expectsDirectPeers,
    allowFrom: allowFrom.filter(({ address }) => familyOf(address) === family),
    allowsTransit,
    members: facts.isSetUp ? { bridges: memberBridges(facts), tunnel: openTunnel(node, family) } : null,
    isBeforeStart,
  }
  const pairs = networks === undefined ? null : facts.forwardedPairs(family)
  return {
    family,
    pods: pods !== undefined && isClosedBackend(node.backend) ? pods : null,
    tunnel: facts.checksTunnel && peers !== null ? openTunnel(node, family) : null,
    routing: networks === undefined || pairs === null ? null : { network: networks.network, pairs },
    peers: peers ?? [],
    ...bridgesOf(facts),
  }
}

/** Returns the packets of the node's tunnel over this family, unless they are authenticated. */
export function openTunnel(node: NodePlan, family: IpFamily): TunnelPackets | null {
  const { protocol, nextHop } = ENCAPSULATIONS[node.encapsulation]
  const vtep = vtepsOf(node).find(({ underlayAddress }) => familyOf(underlayAddress) === family)
  if (vtep === undefined || vtep.deviceName === '' || nextHop === 'key') return null
  if (protocol === 'ipip') return { protocol, network: vtep.networks[0]!.network }
  return { protocol: 'udp', port: vtep.port, vni: nextHop === 'vtep-mac' ? vtep.vni : null }
}

/** Returns the addresses from which the hosts of these leases send. */
export function addressesOfPeers(peers: readonly Lease[]): UnderlayAddress[] {
  return peers
    .flatMap(({ attributes, nodeAddresses = [] }) => [
      attributes.publicIp,
      attributes.publicIpv6 ?? 0,
      ...nodeAddresses,
    ])
    .filter((address) => Number(address) !== 0)
}

/** Returns the bridges of the node's pods, and the bridges of its other container networks. */
export function containerBridgesIn(links: readonly LinkInfo[], subnets: readonly Prefix[]): LinkInfo[] {
  const ofPods = bridgesIn(subnets, links)
  return links
    .filter(isBridge)
    .filter((link) => ofPods.includes(link) || isDockerBridge(link.ifname) || isForeseen(link))
}

function isForeseen({ ifname }: LinkInfo): boolean {
  return CONTAINER_BRIDGES.some((pattern) => isDevice(ifname, pattern, '*'))
}

function bridgesOf({ node, links }: AccessFacts): Pick<AccessPolicy, 'containerBridges' | 'otherBridges'> {
  const ofContainers = containerBridgesIn(links, subnetsOf(node))
  return {
    containerBridges: namesOf(ofContainers.filter((link) => !isForeseen(link))),
    otherBridges: namesOf(links.filter((link) => isBridge(link) && !ofContainers.includes(link))),
  }
}

/** Includes those that do not exist yet, as far as their names are known. */
function memberBridges({ node, links }: AccessFacts): string[] {
  return [...new Set([DOCKER_BRIDGE, DEFAULT_BRIDGE, ...namesOf(bridgesIn(subnetsOf(node), links))])]
}

function subnetsOf(node: LocalNode): Prefix[] {
  return leasedNetworks(node).map(({ subnet }) => subnet)
}

/** The syntax of the firewall programs has no escapes for other characters. */
function namesOf(bridges: readonly LinkInfo[]): string[] {
  return bridges.map(({ ifname }) => ifname).filter((name) => /^\w[\w.@-]*$/.test(name))
}
