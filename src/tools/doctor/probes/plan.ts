// The usual paths of a node, and the connections that test each. Pure.
import { formatPrefix, parseIpPrefix } from '../../../../dataplane/index.ts'
import { familyOf } from '../../../base/ip-family.ts'
import { bridgeAddress } from '../../../config/subnet-addresses.ts'
import { globalAddresses, linkNamed } from '../../../host/links.ts'
import { podAddressIn } from '../../../host/pod-ports.ts'
import { covers } from '../../../host/routes/policy-rules.ts'
import { DISCARD_PORT } from '../../../host/tcp-probe.ts'
import { uniqueNames } from '../../../model/status/node-names.ts'
import { carriedNetworks } from '../../node/family.ts'
import type { NodeView } from '../../node/node-view.ts'
import { type Path, pathOriginOf, pathsTo } from '../../node/path.ts'
import type { Stack } from '../../why/stack.ts'
import { PEERS_ASKED, peersToAsk } from '../ping/peer-survey.ts'
import type { UsualPath } from './connection-row.ts'
import type { ClusterService } from './services.ts'

/** The tables of the daemon are not among its parts. They are read only to explain a failure. */
export interface TestedNode extends Stack {
  readonly view: NodeView
}

/** A pod in one address family. */
export interface TestedPod {
  readonly label: string
  readonly netns: string
  readonly address: string
  /** The host's end of its veth pair. */
  readonly veth: string
  readonly bridge: string
  readonly gateway: string
}

export interface PlannedConnection {
  readonly path: UsualPath
  readonly bridge: string | null
  /** Absent if the host connects. */
  readonly client?: TestedPod
  /** Present if the destination is a pod of this node. */
  readonly server?: TestedPod
  /** Present if the destination is on another node. */
  readonly peer?: Path
  readonly to: string
  readonly destination: string
  readonly port: number
}

/** Each tested pod adds four neighbour entries, of which the kernel allows 1024 for all namespaces together. */
const MAX_PODS = 32
/** Pods of a bridge that connect to each Service and to each peer. With more than one, a policy seldom hides a path. */
const MAX_CLIENTS = 3

/** Returns the pods of each bridge and family. `bridge-ports` reports a pod that is on no bridge. */
export function podsByBridge(node: TestedNode): TestedPod[][] {
  return carriedNetworks(node).flatMap(({ subnet }) => {
    const pods = subnet === undefined ? [] : podsIn(formatPrefix(subnet), node)
    const bridges = [...new Set(pods.map(({ bridge }) => bridge))]
    const limit = Math.max(2, Math.floor(MAX_PODS / bridges.length))
    return bridges.map((bridge) => pods.filter((pod) => pod.bridge === bridge).slice(0, limit))
  })
}

function podsIn(subnet: string, node: TestedNode): TestedPod[] {
  return node.podPorts.flatMap((pod): TestedPod[] => {
    const { port, netns, name } = pod
    const own = podAddressIn(subnet, pod)
    if (own === undefined || own.tentative || netns === undefined || port.master === undefined) return []
    const prefix = parseIpPrefix(`${own.local}/${own.prefixlen}`)!
    const ofBridge = globalAddresses(linkNamed(node, port.master))
    const gateway = ofBridge.find(({ local }) => covers(formatPrefix(prefix), local))?.local ?? bridgeAddress(prefix)
    const label = name === undefined ? `the pod ${own.local}` : `${name} (${own.local})`
    return [{ label, netns, address: own.local, veth: port.ifname, bridge: port.master, gateway }]
  })
}

/** Returns one list for each row of the table. */
export function planConnections(
  { view }: TestedNode,
  bridges: readonly TestedPod[][],
  services: readonly ClusterService[],
): PlannedConnection[][] {
  const peers = toPeers(view)
  const ofPods = bridges.flatMap((pods) => {
    const { bridge, address } = pods[0]!
    const isInFamily = ({ destination }: { destination: string }) => familyOf(destination) === familyOf(address)
    const clients = pods.slice(0, MAX_CLIENTS)
    const ofOtherBridges = bridges.filter((other) => other !== pods).map(([server]) => toPod('pod', server!))
    const fromEach = (senders: TestedPod[], target: Omit<PlannedConnection, 'bridge'>) =>
      senders.map((client) => ({ ...target, bridge, client }))
    return [
      pods.map(toGateway),
      pods.length < 2 ? [] : pods.map((client, index) => ({ ...toPod('pod', pods.at(index - 1)!), client })),
      ...ofOtherBridges.filter(isInFamily).map((target) => fromEach(clients, target)),
      ...peers.filter(isInFamily).map((target, index) => fromEach(index === 0 ? pods : clients, target)),
      ...services.filter(isInFamily).map((target) => fromEach(clients, target)),
      pods.map((server) => toPod('host', server)),
    ]
  })
  // No network policy applies to the host, and it tests a tunnel before the first pod.
  const ofHost = peers.map((connection) => [connection])
  return [...ofPods, ...ofHost].filter((row) => row.length > 0)
}

function toGateway(client: TestedPod): PlannedConnection {
  const { bridge, gateway } = client
  return { path: 'gateway', bridge, client, to: `its gateway ${gateway}`, destination: gateway, port: DISCARD_PORT }
}

function toPod(path: 'pod' | 'host', server: TestedPod): PlannedConnection {
  return { path, bridge: server.bridge, server, to: server.label, destination: server.address, port: DISCARD_PORT }
}

/** The destination lies in the peer's subnet, because packets of pods to any other address are masqueraded. */
function toPeers(view: NodeView): PlannedConnection[] {
  const local = pathOriginOf(view.status, null)
  if (local === null) return []
  const nameOf = uniqueNames(view.peers)
  const pending = view.peers.filter(({ ways }) => ways?.some(({ way }) => way === 'none')).slice(0, PEERS_ASKED)
  return [...new Set([...peersToAsk(view.peers), ...pending])].flatMap((lease) =>
    pathsTo(lease, local).map((peer): PlannedConnection => {
      const destination = peer.kind === 'tunnel' ? peer.respondingIp : peer.bridgeIp
      const isAmbiguous = view.peers.filter((other) => nameOf(other) === nameOf(lease)).length > 1
      const to = isAmbiguous ? `${nameOf(lease)} (${lease.subnet})` : nameOf(lease)
      return { path: 'peer', bridge: null, peer, to, destination, port: DISCARD_PORT }
    }),
  )
}
