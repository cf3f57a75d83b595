// The flows (host/flows.ts) of the node in a daemon's status, and the firewall and routes that they meet on this host.

import { parseIpPrefix } from '../../../dataplane/index.ts'
import { familyOf } from '../../base/ip-family.ts'
import {
  type Flow,
  type HostFlows,
  type LocalPods,
  MAX_CHECKED_PEERS,
  networkOfAddress,
  podFlows,
  podsOfBridges,
  tunnelFlows,
} from '../../host/flows.ts'
import type { LinkInfo, RouteInfo } from '../../host/ip.ts'
import { kernelQueries } from '../../host/kernel-queries.ts'
import type { Hop } from '../../host/routes/route-lookup.ts'
import type { HostSnapshot } from '../../host/snapshot.ts'
import { isLoopback } from '../../host/underlay/topology.ts'
import { awaitsHub } from '../../model/status/hub.ts'
import { carriedNetworks, underlayAddressesOf } from '../node/family.ts'
import { type NodeView, peerAt, senderOf } from '../node/node-view.ts'
import { type Path, pathOriginOf, pathsTo } from '../node/path.ts'
import { routeFlows } from '../why/passage.ts'

export const FLOW_PARTS = ['links', 'rules', 'ruleset', 'configuredBridges'] as const

type KnownNode = Pick<HostSnapshot, 'links' | 'configuredBridges'> & { readonly view: NodeView }

/** Asks `why` for the routes of the flows. @throws FlanneletteError `host-command` */
export async function routeHostFlows(
  view: NodeView,
  { links, rules, ruleset, configuredBridges }: Pick<HostSnapshot, (typeof FLOW_PARTS)[number]>,
  paths = checkedPaths(view),
): Promise<HostFlows> {
  const host = { rules, ruleset, kernel: kernelQueries(rules) }
  return { ruleset, flows: await routeFlows(host, flowsAlong(paths, { view, links, configuredBridges })) }
}

/** Returns the paths to at most {@link MAX_CHECKED_PEERS} peers; those from which packets arrive are left out first. */
export function checkedPaths({ status, peers }: NodeView): Path[] {
  const local = pathOriginOf(status, null)
  const inOrder = peers.toSorted((a, b) => Number(a.state === 'active') - Number(b.state === 'active'))
  return local === null ? [] : inOrder.slice(0, MAX_CHECKED_PEERS).flatMap((peer) => pathsTo(peer, local))
}

/** A pending path has no flows: the daemon reports its reason. */
export function flowsAlong(paths: readonly Path[], { view, links, configuredBridges }: KnownNode): Flow[] {
  const flows = carriedNetworks({ view }).flatMap((carried) => {
    const bridges = podsOfBridges(carried, links, configuredBridges)
    return paths
      .filter(({ family, isPending }) => family === carried.family && !isPending)
      .flatMap(({ kind, publicIp: peer, subnet, local }) => {
        const remote = { peer, subnet: parseIpPrefix(subnet)! }
        const ofPods = (hop: Hop) => bridges.flatMap((pods) => podFlows(pods, hop, remote))
        if (kind === 'route')
          return ofPods({ device: local.underlayInterface, gateway: local.backend.carrier === 'cloud' ? null : peer })
        return [...tunnelFlowsOf(view, peer, links), ...ofPods({ device: carried.device, gateway: null })]
      })
  })
  if (assumesBridge(view)) return flows
  return flows.filter(({ isBridgeAssumed, packet }) => !isBridgeAssumed || packet.direction !== 'forward')
}

/** Returns the flows between the pods of this node and those of a peer that may still join. */
export function flowsOfAnyPeer(node: KnownNode): Flow[] {
  const underlay = node.view.status?.node?.underlayInterface ?? ''
  return carriedNetworks(node).flatMap(({ family, device }) =>
    localPods(node)
      .filter((pods) => pods.family === family)
      .flatMap((pods) => podFlows(pods, { device: device || underlay, gateway: null })),
  )
}

/**
 * @param peer its public address; absent for any peer, in each family of tunnels
 * @param links the host's interfaces with addresses and kinds; the route to a peer and the remedy depend on them
 */
export function tunnelFlowsOf(view: NodeView, peer?: string, links: readonly LinkInfo[] = []): Flow[] {
  const { status } = view
  if (status?.node == null) return []
  const { port, underlayInterface, underlayAddress, ipv6Device } = status.node
  const peerMac = peer === undefined ? undefined : peerAt(view.peers, peer)?.vtepMac
  const addresses = underlayAddressesOf(status)
  // A WireGuard peer in another home may have the private address of this host, and no packet comes from that address.
  if (peer !== undefined && awaitsHub({ publicIp: peer }, status)) return []
  const usesAnyUplink = addresses.some((address) => {
    const holders = links.filter(({ addr_info }) => addr_info?.some(({ local }) => local === address))
    return holders.length > 0 && holders.every(isLoopback)
  })
  return addresses
    .filter((local) => familyOf(local) === familyOf(peer ?? local))
    .flatMap((local) => {
      const own = local === underlayAddress ? port : (ipv6Device?.port ?? port)
      const ends = { sender: senderOf(view, own), local, peer, peerMac, underlayInterface, usesAnyUplink }
      return tunnelFlows({ family: familyOf(local), underlayNetwork: networkOfAddress(local, links), ...ends })
    })
}

export function defaultDeviceIn(routes: readonly RouteInfo[]): string | undefined {
  return routes.find(({ dst, dev }) => dst === 'default' && dev !== undefined)?.dev
}

export function localPods({ view, links, configuredBridges }: KnownNode): LocalPods[] {
  return carriedNetworks({ view })
    .flatMap((carried) => podsOfBridges(carried, links, configuredBridges))
    .filter(({ bridge }) => bridge !== undefined || assumesBridge(view))
}

/** A node of `init` or `join` has no pods without a bridge. On another node, a CNI plugin may connect them at any time. */
function assumesBridge({ status }: NodeView): boolean {
  return status?.setupRole === undefined
}
