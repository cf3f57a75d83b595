// Reads the node on which the relay runs, whichever daemon has set it up: its subnet, its tunnel and its peers.
import { existsSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { containsPrefix, formatAddress, formatPrefix, type Ipv4Prefix, parsePrefix } from '../../dataplane/index.ts'
import { usageError } from '../base/errors.ts'
import { fileProblem, readRegularFile } from '../base/own-file.ts'
import { DEFAULT_STATE_DIRECTORY, DEFAULT_SUBNET_FILE } from '../config/flag-table.ts'
import { type LinkInfo, type RouteInfo, showJson } from '../host/ip.ts'
import { linkNamed, linkWithAddress } from '../host/links.ts'
import { flagsIn } from '../model/instances/flanneld-flags.ts'
import { listFlannelds, pathOfProcess } from '../model/instances/flanneld-process.ts'
import { listInstances } from '../model/instances/registry.ts'
import { findStatus } from '../model/instances/status-source.ts'
import { STATUS_FILE } from '../model/state/file-names.ts'
import { parseDotenv, parseSubnetFile } from '../model/state/subnet-file.ts'
import type { DaemonStatus } from '../model/status/daemon-status.ts'
import { nameOfNode } from '../model/status/node-names.ts'
import { backendOf } from '../model/status/status-backend.ts'
import { USE_A_TUNNEL } from './relay-report.ts'

const MAX_POSSIBLE_PEERS = 4096

/** What is absent is taken from the daemon that runs. */
export interface NodeFiles {
  readonly subnetFile?: string | undefined
  readonly stateDirectory?: string | undefined
}

interface NodePeer {
  readonly subnet: Ipv4Prefix
  readonly name: string | null
}

export interface RelayNode {
  readonly network: Ipv4Prefix
  readonly subnet: Ipv4Prefix
  /** The device with the first address of the subnet. */
  readonly tunnel: LinkInfo
  readonly links: readonly LinkInfo[]
  readonly peers: readonly NodePeer[]
  /** False if `peers` has every subnet that a peer could have. */
  readonly arePeersKnown: boolean
}

export type NodeReading = { readonly subnetFile: string; readonly subnetText: string | null } & (
  | { readonly node: RelayNode }
  | { readonly node: null; readonly missing: string }
)

/** @throws FlanneletteError `usage` for a network that cannot carry multicast, `host-command` */
export async function readRelayNode(given: NodeFiles): Promise<NodeReading> {
  const { subnetFile, stateDirectory } = await locateFiles(given)
  const { subnetText, problem } = readSubnetOrProblem(subnetFile)
  const waitingFor = (missing: string): NodeReading => ({ subnetFile, subnetText, node: null, missing })
  if (problem !== null) return waitingFor(`${subnetFile} cannot be read: ${problem}`)
  const { network: networks, subnet, ipv6Subnet } = parseSubnetFile(subnetText ?? '')
  if (subnet === null && ipv6Subnet !== null)
    throw usageError('this network has no IPv4', 'The relay carries only IPv4.')
  const network = subnet && networks.find((candidate) => containsPrefix(candidate, subnet))
  if (!subnet || !network) return waitingFor(`${subnetFile} names no subnet; the daemon of this node writes it`)

  const [links, status] = await Promise.all([
    showJson<LinkInfo>('ip', ['address', 'show']),
    readOwnStatus(stateDirectory, subnetFile, subnet),
  ])
  // The status of our daemon has all that the routes would tell.
  const routes = status === null ? await showJson<RouteInfo>('ip', ['-4', 'route', 'show']) : []
  const address = formatAddress(subnet.address)
  // Without a tunnel, the name service puts that address on the loopback device.
  const tunnel = linkWithAddress({ links: links.filter(({ flags }) => !flags.includes('LOOPBACK')) }, address)
  if (tunnel === undefined) {
    // Pods have the full MTU of the underlay only where there is no tunnel. Routes into a tunnel are `onlink`.
    const podMtu = Number(parseDotenv(subnetText!).get('FLANNEL_MTU'))
    const ofUnderlay = routes.filter(({ gateway, flags }) => gateway !== undefined && !flags?.includes('onlink'))
    const hasFullMtu = ofUnderlay.some(({ dev }) => linkNamed({ links }, dev)?.mtu === podMtu)
    const hasTunnel = status === null ? !hasFullMtu : backendOf(status).carrier === 'tunnel'
    if (hasTunnel) return waitingFor(`no device has ${address}; the daemon of this node gives it to its tunnel`)
    const message = `the relay needs the address ${address} of a tunnel device, and the backend of this network has none`
    throw usageError(message, USE_A_TUNNEL)
  }
  const peers = status === null ? peersInRoutes(routes, network, subnet, tunnel) : peersInStatus(status)
  const node = { network, subnet, tunnel, links, peers: peers ?? possiblePeers(network, subnet) }
  return { subnetFile, subnetText, node: { ...node, arePeersKnown: peers !== null } }
}

/** Follows a symbolic link, as the CNI plugin does. A missing file is no problem: the daemon has yet to write it. */
export function readSubnetOrProblem(path: string): { subnetText: string | null; problem: string | null } {
  try {
    return { subnetText: readRegularFile(path, 'subnetFile'), problem: null }
  } catch (error) {
    const isMissing = (error as NodeJS.ErrnoException).code === 'ENOENT'
    return { subnetText: null, problem: isMissing ? null : fileProblem(error) }
  }
}

async function locateFiles({ subnetFile, stateDirectory }: NodeFiles): Promise<Record<keyof NodeFiles, string>> {
  const daemon = (await listInstances()).find((instance) => (subnetFile ?? instance.subnetFile) === instance.subnetFile)
  return {
    subnetFile: subnetFile ?? (daemon?.subnetFile || subnetFileOfFlanneld()),
    stateDirectory: stateDirectory ?? (daemon?.stateDirectory || DEFAULT_STATE_DIRECTORY),
  }
}

function subnetFileOfFlanneld(): string {
  const [flanneld] = existsSync(DEFAULT_SUBNET_FILE) ? [] : listFlannelds()
  const path = flanneld && flagsIn(flanneld.words, flanneld.environment).get('subnet-file')?.at(-1)
  return path ? pathOfProcess(flanneld, path) : DEFAULT_SUBNET_FILE
}

/** Resolves with `null` beside flanneld. The last status of our daemon counts until another one writes the subnet file. */
async function readOwnStatus(
  stateDirectory: string,
  subnetFile: string,
  subnet: Ipv4Prefix,
): Promise<DaemonStatus | null> {
  const found = await findStatus({ stateDirectory }).catch(() => null)
  if (found?.status.lease?.subnet !== formatPrefix(subnet)) return null
  const writtenMs = (path: string): number => statSync(path, { throwIfNoEntry: false })?.mtimeMs ?? 0
  return found.isLive || writtenMs(join(stateDirectory, STATUS_FILE)) >= writtenMs(subnetFile) ? found.status : null
}

function peersInStatus({ peers }: DaemonStatus): NodePeer[] {
  return peers.flatMap((peer) => {
    const subnet = parsePrefix(peer.subnet)
    return subnet === null ? [] : [{ subnet, name: nameOfNode(peer) ?? peer.publicIp }]
  })
}

/** Returns `null` if one route leads the whole network into the tunnel, as with udp and wireguard. */
function peersInRoutes(
  routes: readonly RouteInfo[],
  network: Ipv4Prefix,
  own: Ipv4Prefix,
  tunnel: LinkInfo,
): NodePeer[] | null {
  if (routes.some(({ dst, dev }) => dst === formatPrefix(network) && dev === tunnel.ifname)) return null
  return routes.flatMap(({ dst, gateway }) => {
    const subnet = gateway === undefined ? null : parsePrefix(dst)
    const isOfPeer = subnet !== null && containsPrefix(network, subnet) && !containsPrefix(subnet, own)
    return isOfPeer && !containsPrefix(own, subnet) ? [{ subnet, name: null }] : []
  })
}

/** The tunnel drops what goes to a subnet without a lease, so the relay can announce itself to all of them. */
function possiblePeers(network: Ipv4Prefix, own: Ipv4Prefix): NodePeer[] {
  const count = 2 ** (own.length - network.length)
  if (count > MAX_POSSIBLE_PEERS) {
    const problem = `flanneld does not show its peers with this backend, and ${formatPrefix(network)} has more than ${MAX_POSSIBLE_PEERS} subnets to try`
    throw usageError(problem, 'Use the backend vxlan, or replace flanneld with flannelette.')
  }
  const addresses = Array.from({ length: count }, (_, index) => network.address + index * 2 ** (32 - own.length))
  return addresses
    .filter((address) => address !== own.address)
    .map((address) => ({ subnet: { address, length: own.length }, name: null }))
}
