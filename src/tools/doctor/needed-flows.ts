// The one list of the flows that the roles of a host need. `doctor`, the commands that set a node up, and those that connect
// containers evaluate the firewall with these flows, and their remedies open exactly these.
//
//   role            flows
//   every node      tunnel, toStore
//   with pods       pods, neighbours, engineDns, outside
//   hub             relayed, newcomers
//   store member    storeClients, storeMembers
//   name server     localQueries, peerQueries

import { isIP } from 'node:net'
import { formatAddress, parseIpPrefix } from '../../../dataplane/index.ts'
import { familyOf } from '../../base/ip-family.ts'
import { isEngineBridge } from '../../host/engine-bridges.ts'
import {
  bridgedNeighbourFlows,
  dnsFlows,
  type Flow,
  localFlows,
  nameFlows,
  neighbourFlows,
  OUTSIDE_ADDRESSES,
  otherSubnets,
  outsideDnsFlow,
  outsideFlow,
  outsideReplyFlow,
  relayedFlows,
  storeFlows,
} from '../../host/flows.ts'
import { globalAddresses, linkNamed } from '../../host/links.ts'
import type { HostSnapshot } from '../../host/snapshot.ts'
import { hostIn } from '../../model/state/store-members.ts'
import { isHub } from '../../model/status/hub.ts'
import { carriedNetworks } from '../node/family.ts'
import type { NodeView } from '../node/node-view.ts'
import type { Path } from '../node/path.ts'
import { checkedPaths, defaultDeviceIn, flowsAlong, flowsOfAnyPeer, localPods, tunnelFlowsOf } from './node-flows.ts'

/** A host and its roles. A caller leaves out what it does not ask about. */
export interface HostRoles
  extends Pick<HostSnapshot, 'links'>,
    Partial<Pick<HostSnapshot, 'configuredBridges' | 'settings' | 'routes'>> {
  readonly view: NodeView
  /** The flows from and to the present peers, if the caller has routed them. */
  readonly ofPeers?: readonly Flow[] | undefined
  /** The flows of the tunnel and of pods that a first start would need. They count only without a node in the status. */
  readonly ofNextStart?: readonly Flow[] | undefined
  /** True if that start would announce an address that is not its own. */
  readonly startsBehindNat?: boolean | undefined
  /** The TCP ports of the store's member on this host. */
  readonly storePorts?: readonly [client: number, peer: number] | undefined
  /** The URLs for clients of all members of the store. */
  readonly storeUrls?: readonly string[] | undefined
  /** The address of this node's name server, if names are in use. */
  readonly nameServer?: string | undefined
  /** True if pods are meant to reach other networks. */
  readonly ipMasq?: boolean | undefined
}

/** Where a host has no peers yet, a flow stands for any peer. */
export interface NeededFlows {
  /** From and to peers, in each family of tunnels. */
  readonly tunnel: readonly Flow[]
  /** On a hub that has peers: to the tunnel and the store, from a host anywhere that has yet to join. */
  readonly newcomers: readonly Flow[]
  /** From all nodes to the member on this host. */
  readonly storeClients: readonly Flow[]
  /** From the other members to the member on this host. */
  readonly storeMembers: readonly Flow[]
  /** From this host to the other members. */
  readonly toStore: readonly Flow[]
  /** Between the pods of this node and those of peers, and among the pods of this node. */
  readonly pods: readonly Flow[]
  /** On a hub: between the pods of two peers, from tunnel to tunnel. */
  readonly relayed: readonly Flow[]
  readonly neighbours: readonly Flow[]
  /** From pods to other networks, and the replies. */
  readonly outside: readonly Flow[]
  /** From containers to the resolver of their engine. */
  readonly engineDns: readonly Flow[]
  /** From containers to this node's name server. */
  readonly localQueries: readonly Flow[]
  /** Between this node's name server and those of peers. */
  readonly peerQueries: readonly Flow[]
}

type Host = HostRoles & Pick<HostSnapshot, 'configuredBridges' | 'settings'>

export function neededFlows(roles: HostRoles): NeededFlows {
  const host: Host = { configuredBridges: [], settings: new Map(), ...roles }
  const { view } = host
  const paths = checkedPaths(view).filter(({ isPending }) => !isPending)
  const ofPeers = host.ofPeers ?? flowsAlong(paths, host)
  const ofAnyPeer =
    view.status?.node == null
      ? (host.ofNextStart ?? [])
      : [...tunnelFlowsOf(view, undefined, host.links), ...flowsOfAnyPeer(host)]
  const isForwarded = ({ kind, packet }: Flow) => kind === 'pods' && packet.direction === 'forward'
  const betweenNodes = (ofPeers.some(isForwarded) ? ofPeers : ofAnyPeer).filter(isForwarded)
  const bridges = localPods(host)
  return {
    ...neededBetweenHosts(host, paths, ofPeers.filter(isOfTunnel), ofAnyPeer.filter(isOfTunnel)),
    toStore: toStoreFlows(host, paths),
    pods: [...betweenNodes, ...localFlows(bridges, host)],
    relayed: isHub(view.status, view.peers) ? hubFlows(view, paths) : [],
    neighbours: bridges.flatMap((pods) => [...neighbourFlows(pods), ...bridgedNeighbourFlows(pods, host)]),
    outside: host.ipMasq ? outsideFlows(host) : [],
    engineDns: bridges.flatMap(dnsFlows),
    ...neededForNames(host, paths),
  }
}

function isOfTunnel({ kind }: Flow): boolean {
  return kind === 'tunnel'
}

/** The other hosts of a hub, and of a host behind 1:1 NAT, are not on its link. Those behind NAT also change their addresses. */
function neededBetweenHosts(host: Host, paths: readonly Path[], ofPeers: readonly Flow[], ofAnyPeer: readonly Flow[]) {
  const { view, storePorts, storeUrls = [] } = host
  const { lease, node } = view.status ?? {}
  const hub = isHub(view.status, view.peers)
  const isBehindNat = node && lease ? lease.publicIp !== node.underlayAddress : host.startsBehindNat === true
  const isReachedFromAfar = hub || isBehindNat
  const ofNewHost = isReachedFromAfar ? ofAnyPeer.map(fromAfar) : ofAnyPeer
  const tunnel = (ofPeers.length > 0 ? ofPeers : ofNewHost).map((flow) => (hub ? { ...flow, admitsAll: true } : flow))
  const hasNewcomers = hub && ofPeers.length > 0
  const newcomers = hasNewcomers ? ofNewHost.filter(({ packet }) => packet.direction === 'input') : []
  if (storePorts === undefined) return { tunnel, newcomers, storeClients: [], storeMembers: [] }

  const [clientPort, peerPort] = storePorts
  const members = storeUrls.map(hostIn)
  const ofMembers = flowsWithHosts(host, members)
  const ofNodes = flowsWithHosts(host, [...paths.map(({ publicIp }) => publicIp), ...members])
  const ofNewClient = ofNewHost.filter(({ packet }) => packet.family === ofNewHost[0]!.packet.family)
  const asClients = (flows: readonly Flow[]) =>
    storeFlows(flows, clientPort).map((flow) => (isReachedFromAfar ? fromAfar(flow) : flow))
  // Members have lasting addresses, so their port is never opened to all hosts.
  const ofNewMember = isReachedFromAfar ? [] : ofNewClient.map((flow) => ({ ...flow, isAuthenticated: false }))
  const ofFutureMembers = (ofNodes.length > 0 && !hub ? ofNodes : ofNewMember).map((flow) => ({
    ...flow,
    isForLater: true,
  }))
  return {
    tunnel,
    newcomers: hasNewcomers ? [...newcomers, ...asClients(ofNewClient)] : [],
    storeClients: asClients(ofNodes.length > 0 ? ofNodes : ofNewClient),
    storeMembers: storeFlows(ofMembers.length > 0 ? ofMembers : ofFutureMembers, peerPort),
  }
}

/** Opens the flow to the internet, unless it is of a tunnel without authentication. An example stands for an unknown sender. */
function fromAfar(flow: Flow): Flow {
  const { kind, isAuthenticated, packet } = flow
  if (kind === 'tunnel' && !isAuthenticated) return { ...flow, underlayNetwork: undefined }
  const source = packet.source ?? OUTSIDE_ADDRESSES[packet.family]
  return { ...flow, underlayNetwork: undefined, admitsAll: true, packet: { ...packet, source } }
}

/** Hosts reach the store between the addresses of the first tunnel, also if their pods have a direct route. */
function flowsWithHosts({ view, links }: Host, addresses: readonly string[]): Flow[] {
  const own = view.status?.node?.underlayAddress
  if (own === undefined) return []
  const isOther = (address: string) =>
    isIP(address) !== 0 &&
    familyOf(address) === familyOf(own) &&
    address !== own &&
    address !== view.status?.lease?.publicIp
  return [...new Set(addresses)].filter(isOther).flatMap((address) => tunnelFlowsOf(view, address, links))
}

/** Leaves out a member at an address that no peer has, because another interface may lead there. */
function toStoreFlows(host: Host, paths: readonly Path[]): Flow[] {
  const { storePorts, storeUrls = [] } = host
  const urlsOfPeers = storeUrls.filter((url) => paths.some(({ publicIp }) => publicIp === hostIn(url)))
  return urlsOfPeers.flatMap((url) => {
    const flows = flowsWithHosts(host, [hostIn(url)])
    const clientPort = Number(new URL(url).port)
    const ports = storePorts === undefined ? [clientPort] : [clientPort, clientPort + storePorts[1] - storePorts[0]]
    return ports.flatMap((port) => storeFlows(flows, port, 'output'))
  })
}

/** Each peer sends to the next one. A hub with fewer than two peers is checked for those that will join. */
function hubFlows(view: NodeView, paths: readonly Path[]): Flow[] {
  return carriedNetworks({ view }).flatMap(({ family, network, subnet, device }) => {
    const present = paths.filter((path) => path.family === family).map((path) => parseIpPrefix(path.subnet)!)
    const subnets = present.length >= 2 || subnet === undefined ? present : otherSubnets(network, subnet)
    return subnets.flatMap((from, index) => relayedFlows(network, device, from, subnets[(index + 1) % subnets.length]!))
  })
}

function outsideFlows(host: Host): Flow[] {
  const underlay = host.view.status?.node?.underlayInterface
  if (underlay === undefined) return []
  const flows = localPods(host).map((pods) =>
    outsideFlow(pods, defaultDeviceIn(host.routes?.[pods.family] ?? []) ?? underlay),
  )
  return [...flows, ...flows.map(outsideDnsFlow)].flatMap((request) => {
    const { family, outputDevice } = request.packet
    const link = linkNamed(host, outputDevice)
    const own = link && globalAddresses(link).find(({ local }) => familyOf(local) === family)
    return own === undefined ? [request] : [request, outsideReplyFlow(request, own.local)]
  })
}

/** Each name server asks the others from its own address, the first of its subnet. On a direct route, that needs no tunnel. */
function neededForNames(host: Host, paths: readonly Path[]) {
  const { nameServer } = host
  const carried = carriedNetworks(host).find(
    ({ family }) => nameServer !== undefined && family === familyOf(nameServer),
  )
  if (nameServer === undefined || carried?.subnet === undefined) return { localQueries: [], peerQueries: [] }
  const { family, network, subnet, device } = carried
  // A query over the other family is diverted to the first address of that subnet.
  const localQueries = localPods(host)
    .filter((pods) => pods.network !== undefined && pods.subnet !== undefined && isEngineBridge(pods.bridge ?? ''))
    .flatMap((pods) =>
      nameFlows(
        pods.network!,
        formatAddress(pods.subnet!.address),
        { address: pods.pod!, device: pods.bridge! },
        'input',
      ),
    )

  const present = paths
    .filter((path) => path.family === family)
    .map(({ kind, subnet: text, local }) => ({
      address: text.split('/')[0]!,
      device: kind === 'route' ? local.underlayInterface : device,
    }))
  const future = otherSubnets(network, subnet).map(({ address }) => ({ address: formatAddress(address), device }))
  const peerQueries = (present.length > 0 ? present : future).flatMap((other) => [
    ...nameFlows(network, nameServer, other, 'input'),
    ...nameFlows(network, nameServer, other, 'output'),
  ])
  return { localQueries, peerQueries }
}
