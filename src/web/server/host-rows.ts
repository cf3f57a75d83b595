// Converts the status and the tables of one daemon to the rows of the page.
import { ipv4, TUNNEL_HEADERS } from '../../../dataplane/index.ts'
import { memoizeByObject } from '../../base/memoize.ts'
import type { InNamespace } from '../../host/command.ts'
import { type FdbInfo, type NeighborInfo, type RouteInfo, showFamilies, showJson } from '../../host/ip.ts'
import { covers } from '../../host/routes/policy-rules.ts'
import { askEngines, askHistory } from '../../model/api/daemon-tables.ts'
import type { EngineState } from '../../model/api/engine-state.ts'
import type { DaemonStatus } from '../../model/status/daemon-status.ts'
import { type DropCount, dropCounts } from '../../model/status/drop-counts.ts'
import type { LeaseStatus } from '../../model/status/lease-status.ts'
import type { WireguardStatus } from '../../model/status/wireguard-status.ts'
import { engineRows, type HostSnapshot, type HostTables, type LeaseRow, type TrafficTotals } from '../cluster.ts'

type Node = NonNullable<DaemonStatus['node']>
type Rows = Omit<HostTables, 'history'>

/** Returns each text once, without the empty ones. */
export function distinct(...texts: (string | null | undefined)[]): string[] {
  return [...new Set(texts.flatMap((text) => text || []))]
}

/** Returns a host without a status, of which only the lease may be known. */
export function hostOfLease(name: string, lease: LeaseStatus | null): HostSnapshot {
  const addresses = distinct(lease?.publicIp, lease?.publicIpv6)
  const subnets = distinct(lease?.subnet, lease?.ipv6Subnet)
  return {
    name,
    dataplane: '',
    state: 'unknown',
    conditions: [],
    addresses,
    subnets,
    pods: [],
    settings: {},
    traffic: null,
  }
}

export function hostOfStatus(name: string, status: DaemonStatus): HostSnapshot {
  const { lease, dataplane, health, state, conditions = [] } = status
  const isReady = health?.ready ?? state === 'ready'
  return {
    ...hostOfLease(name, lease),
    dataplane,
    state: isReady ? 'ready' : 'not-ready',
    conditions: conditions.map(({ message }) => message),
    settings: settingsOf(status),
    traffic: trafficOf(status),
  }
}

function settingsOf({ node, lease, sourceCheck, wireguard }: DaemonStatus): HostSnapshot['settings'] {
  if (node === null) return {}
  return {
    ...(lease?.backendType === 'vxlan' && { MAC: node.mac, VNI: `${node.vni}` }),
    ...(node.port > 0 && { port: `${node.port}` }),
    ...(lease?.backendType === 'ipip' && { 'IP protocol': `${ipv4.PROTOCOL_IPIP}` }),
    MTU: `${node.mtu}`,
    ...(wireguard ? wireguardSettings(wireguard) : sourceCheck && { 'source check': sourceCheck }),
  }
}

function wireguardSettings({ program, mode }: WireguardStatus): HostSnapshot['settings'] {
  return { WireGuard: program ?? 'kernel', mode }
}

function trafficOf({ counters, dataplane, lease }: DaemonStatus): TrafficTotals | null {
  const sentPackets = counters['outbound.packets.passed']
  if (sentPackets === undefined) return null
  const receivedPackets = counters['inbound.packets.passed'] ?? 0
  // The engine counts received datagrams with their tunnel header.
  const hasHeader = dataplane === 'userspace' && lease?.backendType === 'vxlan'
  const headerBytes = hasHeader ? TUNNEL_HEADERS.vxlan.headerBytes : 0
  return {
    sentPackets,
    sentBytes: counters['outbound.bytes.passed'] ?? 0,
    receivedPackets,
    receivedBytes: (counters['inbound.bytes.passed'] ?? 0) - receivedPackets * headerBytes,
    drops: dropsByReason(counters),
  }
}

/** Sums the drops of both directions. Memoized, because an idle daemon reports the same object of counters each second. */
const dropsByReason = memoizeByObject((counters: DaemonStatus['counters']) => {
  const drops: Partial<Record<DropCount['reason'], number>> = {}
  for (const { reason, packets } of dropCounts(counters))
    if (packets > 0) drops[reason] = (drops[reason] ?? 0) + packets
  return drops
})

export function leaseRow(host: string, { subnet, publicIp, vtepMac, expiresAt }: LeaseStatus): LeaseRow {
  return { host, subnet, publicIp, mac: vtepMac ?? '', expires: expiresAt }
}

/** @throws FlanneletteError `daemon-unreachable`, `host-command` */
export async function readTables(
  socketPath: string,
  status: DaemonStatus | null,
  where: InNamespace = {},
): Promise<HostTables> {
  const history = await askHistory(socketPath)
  if (status?.node == null) return { origin: 'engine', routes: [], neighbours: [], fdb: [], history }
  const { node, dataplane } = status
  if (dataplane === 'userspace') return { ...userspaceRows(node, await askEngines(socketPath)), history }
  if (dataplane === 'wireguard') return { ...wireguardRows(status), history }
  if (dataplane === 'cloud') return { ...cloudRows(node, status), history }
  const vteps = dataplane === 'kernel' && node.vni > 0 ? distinct(node.device, node.ipv6Device?.device) : []
  return { ...(await kernelRows(node, vteps, where)), history }
}

/** The allowed IPs of each peer, with its endpoint as next hop. A peer on two devices has one family on each. */
function wireguardRows({ node, peers }: DaemonStatus): Rows {
  const routes = peers.flatMap(({ subnet, ipv6Subnet, sessions = [] }) =>
    distinct(subnet, ipv6Subnet).flatMap((one) => {
      const device = (one === ipv6Subnet && node?.ipv6Device?.device) || node?.device
      const endpoint = sessions.find((session) => session.device === device)?.endpoint
      return device && endpoint ? { subnet: one, via: endpoint, device } : []
    }),
  )
  return { origin: 'kernel', routes, neighbours: [], fdb: [] }
}

/** The peers to which the daemon has last seen a route in the cloud's table. */
function cloudRows({ underlayInterface: device }: Node, { peers }: DaemonStatus): Rows {
  const routed = peers.flatMap(({ ways }) => ways ?? []).filter(({ way }) => way === 'direct')
  const routes = routed.map(({ subnet }) => ({ subnet, via: "the cloud's router", device }))
  return { origin: 'cloud', routes, neighbours: [], fdb: [] }
}

function userspaceRows(node: Node, engines: readonly EngineState[]): Rows {
  // The second engine, if there is one, serves the device for IPv6.
  return engineRows(
    engines.map(({ entries, settings: { encapsulation } }, index) => ({
      device: index === 0 ? node.device : (node.ipv6Device?.device ?? node.device),
      encapsulation,
      entries,
    })),
  )
}

async function kernelRows(node: Node, vteps: readonly string[], where: InNamespace): Promise<Rows> {
  const neighbours: NeighborInfo[] = []
  const fdb: FdbInfo[] = []
  for (const device of vteps) {
    neighbours.push(...(await showJson<NeighborInfo>('ip', ['neigh', 'show', 'dev', device], where)))
    fdb.push(...(await showJson<FdbInfo>('bridge', ['fdb', 'show', 'dev', device], where)))
  }
  const networks = distinct(node.network, node.ipv6Network)
  const routes = (await showFamilies<RouteInfo>(['route', 'show'], where)).filter(
    ({ dst }) => dst !== 'default' && networks.some((network) => covers(network, dst.split('/')[0]!)),
  )
  return {
    origin: 'kernel',
    routes: routes.flatMap(({ dst, gateway, dev = '' }) => (gateway ? { subnet: dst, via: gateway, device: dev } : [])),
    neighbours: neighbours.flatMap(({ dst, lladdr }) => (lladdr ? { address: dst, mac: lladdr } : [])),
    fdb: fdb.flatMap(({ mac, dst }) => (dst ? { mac, destination: dst } : [])),
  }
}
