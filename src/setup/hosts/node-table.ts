// `flannelette nodes`: what the store says about each node, and whether the node answers.

import { hostname } from 'node:os'
import { parseIpAddress, parseIpPrefix, type UnderlayAddress } from '../../../dataplane/index.ts'
import { silentLog } from '../../base/log.ts'
import { backendNamed } from '../../config/backend-rows.ts'
import { parseNetworkConfig } from '../../config/network-config.ts'
import { findStatus } from '../../model/instances/status-source.ts'
import { identityOf, type Lease, sameSubnet } from '../../model/lease/lease.ts'
import { isVacant } from '../../model/lease/vacant-lease.ts'
import { StateDirectory } from '../../model/state/state-directory.ts'
import { hostIn, knownMembers } from '../../model/state/store-members.ts'
import type { DaemonStatus } from '../../model/status/daemon-status.ts'
import { hubNameOf } from '../../model/status/hub.ts'
import { leaseStatus } from '../../model/status/lease-status.ts'
import { backendOf } from '../../model/status/status-backend.ts'
import type { Report } from '../changes/report.ts'
import { readMembers } from '../etcd/member-keys.ts'
import {
  type Admission,
  isNamed,
  isOwnNode,
  type ListedNode,
  type NetworkHandle,
  nodeAddress,
  readNodes,
  readOwnLease,
} from '../node-list.ts'
import type { SetupTools } from '../setup-tools.ts'
import { readRememberedNames } from './remembered-names.ts'

export interface NodeRow {
  readonly name: string | null
  /** `null` until the daemon of the host has started. */
  readonly address: string | null
  readonly subnet: string
  readonly ipv6Subnet: string | null
  /** Whether it answers through the tunnel; where this host has none, at its address. `null` if it was not asked. */
  readonly answers: boolean | null
  readonly hostAnswers: boolean | null
  /** The name of the hub, if this host reaches the node through it. */
  readonly through?: string
  readonly admitted: Admission | null
  readonly hasInvitation: boolean
  /** Present for a node of a previous store that has yet to join this one. */
  readonly isAwaited?: true
  /** `null` if the store has no members, or does not list them. */
  readonly isMember: boolean | null
  readonly isThisHost: boolean
}

/** @throws FlanneletteError of the store */
export async function readNodeTable(network: NetworkHandle, report: Report): Promise<NodeRow[]> {
  const nodes = await readNodes(network)
  return rowsOf(nodes, await readMemberHosts(network, report), network, report)
}

/** Resolves with the nodes that the daemon of this host has last seen. The store need not answer. */
export async function readRememberedTable(network: NetworkHandle, report: Report): Promise<NodeRow[]> {
  const { stateDirectory } = network.options
  const own = readOwnLease(stateDirectory)
  // The daemon writes that list again only when a peer changes.
  const leases = new StateDirectory(stateDirectory, silentLog)
    .readLeases()
    .filter((lease) => !isVacant(lease))
    .map((lease) => (own !== null && sameSubnet(lease, own) ? own : lease))
  const names = await readRememberedNames(stateDirectory)
  const nodes = leases.map((lease) => ({
    lease,
    name: lease.nodeName ?? (lease === own ? (network.options.hostName ?? hostname()) : names(lease)),
    record: null,
    admitted: null,
  }))
  const members = knownMembers(stateDirectory)?.read().members.map(hostIn) ?? null
  return rowsOf(nodes, members, network, report)
}

async function rowsOf(
  nodes: readonly ListedNode[],
  members: readonly string[] | null,
  network: NetworkHandle,
  report: Report,
): Promise<NodeRow[]> {
  const own = readOwnLease(network.options.stateDirectory)
  const leases = nodes.map(({ lease }) => lease).filter((lease) => !isVacant(lease))
  const hasTunnel = own !== null && usesTunnel(own, network)
  const hostOf = (lease: Lease): UnderlayAddress => identityOf(lease.attributes)
  const targetOf = (lease: Lease) => (hasTunnel ? lease.tunnels[0].subnet.address : hostOf(lease))
  const answers = await network.transport.askAddresses(
    leases.flatMap((lease) => [targetOf(lease), hostOf(lease)]),
    network.clock,
  )
  if (leases.length > 0 && answers.size === 0)
    report.warn('the nodes were not probed, because that needs root or CAP_NET_RAW')
  const hubs = hasTunnel ? await readHubs(network) : null
  return nodes.map((node) => {
    const { lease, name, admitted, record } = node
    const { subnet, ipv6Subnet } = leaseStatus(lease)
    const through = hubs?.get(subnet)
    const isThisHost = isOwnNode(node, own)
    const responseAt = (address: UnderlayAddress) => {
      const isShared = !isThisHost && own !== null && address === hostOf(own)
      return isVacant(lease) || isShared ? null : (answers.get(address) ?? null)
    }
    return {
      name,
      address: nodeAddress(node),
      subnet,
      ipv6Subnet,
      answers: responseAt(targetOf(lease)),
      // The private address of a node behind the hub may be that of any host here.
      hostAnswers: through === undefined ? responseAt(hostOf(lease)) : null,
      ...(through !== undefined && { through }),
      admitted,
      hasInvitation: isNamed(record),
      ...(node.awaited && { isAwaited: true as const }),
      isMember: members === null ? null : isAmong(node, members),
      isThisHost,
    }
  })
}

/** Resolves with the name of the hub by the subnet of each peer behind it. Without a daemon's status none is known. */
async function readHubs({ options: { stateDirectory } }: NetworkHandle): Promise<Map<string, string | undefined>> {
  const found = await findStatus({ stateDirectory }).catch(() => null)
  return new Map(found?.status.peers.map((peer) => [peer.subnet, hubNameOf(peer)]))
}

/**
 * Only a node with a tunnel has the first address of its subnet on a device. The leases of `udp` and `alloc` have no type,
 * so there the config decides.
 */
function usesTunnel({ attributes }: Lease, { options }: NetworkHandle): boolean {
  const config = new StateDirectory(options.stateDirectory, silentLog).readLease()?.config
  const type = attributes.backendType || (config === undefined ? '' : parseNetworkConfig(config).backendType)
  return backendNamed(type)?.carrier === 'tunnel'
}

function isAmong({ lease, name }: ListedNode, hosts: readonly string[]): boolean {
  const { publicIp, publicIpv6 } = lease.attributes
  const isNode = (host: string) => {
    const address = parseIpAddress(host)
    return address === null ? host === name?.toLowerCase() : address === publicIp || address === publicIpv6
  }
  return !isVacant(lease) && hosts.some(isNode)
}

/** Resolves with the addresses or names of etcd's voting members. A learner adds no safety, and may never have started. */
async function readMemberHosts(
  { options, isMadeByInit, transport }: NetworkHandle,
  report: Report,
): Promise<string[] | null> {
  if (options.store !== 'etcd') return null
  const votes = ({ isLearner }: { isLearner: boolean }) => !isLearner
  try {
    return await transport.withEtcd(options.etcd, async (etcd) => {
      if (isMadeByInit) return (await readMembers(etcd)).filter(votes).map(({ address }) => address)
      const { members } = await etcd.cluster.memberList({})
      const urls = members.filter(votes).flatMap(({ clientURLs, peerURLs }) => [...clientURLs, ...peerURLs])
      return urls.map((url) => new URL(url).hostname.replace(/^\[|\]$/g, ''))
    })
  } catch (error) {
    report.warn(`the members of the store are not known: ${(error as Error).message}`)
    return null
  }
}

interface KnownNode {
  readonly subnet: string
  readonly ipv6Subnet?: string | null
  readonly publicIp: string
  readonly nodeName?: string
}

export async function readFlanneldNodes(
  status: DaemonStatus,
  report: Report,
  { clock, transport }: SetupTools,
): Promise<NodeRow[]> {
  const { lease, peers, leftOut, store } = status
  if (!store.reachable) report.warn(`only the nodes in the kernel's tables are listed: ${store.why}`)
  const nodes: KnownNode[] = [...(lease === null ? [] : [lease]), ...peers, ...leftOut]
  const hasTunnel = backendOf(status).carrier === 'tunnel'
  const hostOf = (node: KnownNode): UnderlayAddress => parseIpAddress(node.publicIp)!
  const targetOf = (node: KnownNode): UnderlayAddress =>
    hasTunnel ? parseIpPrefix(node.subnet)!.address : hostOf(node)
  const answers = await transport.askAddresses(
    nodes.flatMap((node) => [targetOf(node), hostOf(node)]),
    clock,
  )
  return nodes.map((node) => ({
    name: node.nodeName ?? null,
    address: node.publicIp,
    subnet: node.subnet,
    ipv6Subnet: node.ipv6Subnet ?? null,
    answers: answers.get(targetOf(node)) ?? null,
    hostAnswers: node !== lease && node.publicIp === lease?.publicIp ? null : (answers.get(hostOf(node)) ?? null),
    admitted: null,
    hasInvitation: false,
    isMember: null,
    isThisHost: node === lease,
  }))
}
