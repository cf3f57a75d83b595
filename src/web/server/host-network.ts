// Reads the devices and tables of a host or a pod for the map. Reading changes nothing.
import type { InNamespace } from '../../host/command.ts'
import { type FdbInfo, ipFamilies, type LinkInfo, type NeighborInfo, type RouteInfo, showJson } from '../../host/ip.ts'
import { askEngines } from '../../model/api/daemon-tables.ts'
import type { DaemonStatus } from '../../model/status/daemon-status.ts'
import { endpointOf, sessionOn } from '../../tools/doctor/wireguard-session.ts'
import type { Device, DeviceTunnel, FdbRow, NeighbourRow, RouteRow } from '../../tools/why/way/tables.ts'
import { engineRows } from '../cluster.ts'
import { isInSubnet } from '../way/lookup.ts'
import type { NetworkHost, NetworkStack } from '../way/network.ts'
import { distinct } from './host-rows.ts'

type Rows = Pick<NetworkHost, 'routes' | 'neighbours' | 'fdb'>

/** What a lab or a lease tells of a host. */
export type HostIdentity = Pick<NetworkHost, 'name' | 'addresses' | 'subnets' | 'link'>

const REFUSING_TYPES = ['blackhole', 'unreachable', 'prohibit'] as const
/** Link-local and multicast: no packet of a pod takes their rows. */
const LOCAL_PREFIXES = ['fe80::/10', 'ff00::/8']

export function unreadHost(identity: HostIdentity): NetworkHost {
  return { ...identity, isKnown: false, devices: [], routes: [], neighbours: [], fdb: [], pods: [] }
}

function isLocal(address: string): boolean {
  return LOCAL_PREFIXES.some((prefix) => isInSubnet(prefix, address))
}

export function deviceOf({ ifname: name, address, mtu, addr_info = [] }: LinkInfo, role: Device['role']): Device {
  const addresses = addr_info.filter(({ local }) => !isLocal(local)).map((one) => `${one.local}/${one.prefixlen}`)
  // An ipip device has an IP address in place of a MAC.
  return { name, role, mac: address?.includes(':') ? address : null, mtuBytes: mtu, addresses }
}

function routeRow(route: RouteInfo, family: '-4' | '-6'): RouteRow {
  const { dst, type, via, nexthops } = route
  const { dev: device = '', gateway } = nexthops?.[0] ?? route
  const [everything, hostBits] = family === '-4' ? ['0.0.0.0/0', 32] : ['::/0', 128]
  const subnet = dst === 'default' ? everything : dst.includes('/') ? dst : `${dst}/${hostBits}`
  const refusal = REFUSING_TYPES.find((one) => one === type)
  const row = { holder: 'kernel', subnet, via: gateway ?? via?.host ?? null, device } as const
  return refusal === undefined ? row : { ...row, device: '', type: refusal }
}

/** The links, the main routing table and the neighbours. @throws FlanneletteError `host-command` */
export async function readKernelTables(
  where: InNamespace,
): Promise<Omit<NetworkStack, 'name' | 'devices'> & { links: LinkInfo[] }> {
  const routesOf = async (family: '-4' | '-6') =>
    (await showJson<RouteInfo>('ip', [family, 'route', 'show'], where)).map((route) => routeRow(route, family))
  const [links, neighbours, routes] = await Promise.all([
    showJson<LinkInfo>('ip', ['address', 'show'], where),
    showJson<NeighborInfo & { readonly dev: string }>('ip', ['neighbour', 'show'], where),
    Promise.all(ipFamilies().map(routesOf)),
  ])
  return {
    links,
    routes: routes.flat().filter(({ subnet }) => !isLocal(subnet.split('/')[0]!)),
    neighbours: neighbours.flatMap(({ dst: address, lladdr: mac, dev: device }): NeighbourRow[] =>
      mac === undefined || isLocal(address) ? [] : [{ holder: 'kernel', address, mac, device }],
    ),
  }
}

/** Returns `undefined` for a link that is no tunnel of the daemon. The kernel's VTEP is asked itself. */
function tunnelOf({ ifname, address, linkinfo }: LinkInfo, status: DaemonStatus | null): DeviceTunnel | undefined {
  if (status?.node == null || !['userspace', 'kernel', 'wireguard'].includes(status.dataplane)) return undefined
  const { node, lease, wireguard } = status
  const own = [node, node.ipv6Device].find((one) => one?.device === ifname)
  if (own == null) return undefined
  const plain = {
    isUserspace: linkinfo?.info_kind === 'tun',
    local: own.underlayAddress,
    port: own.port ?? node.port,
    vni: 0,
    mac: null,
  }
  if (wireguard !== undefined) {
    const port = wireguard.devices.find(({ device }) => device === ifname)?.port ?? plain.port
    return { ...plain, encapsulation: 'wireguard', port }
  }
  if (linkinfo?.info_kind === 'vxlan') {
    const { id, port } = linkinfo.info_data ?? {}
    return { ...plain, encapsulation: 'vxlan', port: Number(port), vni: Number(id), mac: address ?? null }
  }
  if (lease?.backendType === 'vxlan' || node.vni > 0)
    return { ...plain, encapsulation: 'vxlan', vni: node.vni, mac: own.mac }
  return { ...plain, encapsulation: plain.port === 0 ? 'ipip' : 'udp' }
}

interface HostSources {
  /** The last one, also of a daemon that has ended. */
  readonly status: DaemonStatus | null
  readonly apiSocket: string
  readonly where: InNamespace
  readonly underlayInterface: string
  /** The ports of its bridge that are to be listed. */
  readonly ports: readonly string[]
}

/** Lists only the devices on the way of pods' packets, and no pods. @throws FlanneletteError `host-command` */
export async function readHost(identity: HostIdentity, sources: HostSources): Promise<NetworkHost> {
  const { status, where, underlayInterface, ports } = sources
  const { links, routes, neighbours } = await readKernelTables(where)
  const devices = links.flatMap((link): Device[] => {
    const tunnel = tunnelOf(link, status)
    if (tunnel !== undefined) return [{ ...deviceOf(link, 'tunnel'), tunnel }]
    if (link.ifname === underlayInterface) return [deviceOf(link, 'nic')]
    if (ports.includes(link.ifname)) return [deviceOf(link, 'veth')]
    const isInOwnSubnet = link.addr_info?.some(({ local }) => identity.subnets.some((own) => isInSubnet(own, local)))
    return isInOwnSubnet && link.linkinfo?.info_kind === 'bridge' ? [deviceOf(link, 'bridge')] : []
  })
  const ofTunnels = await Promise.all(devices.map((device) => tunnelRows(device, sources)))
  const isListed = ({ device }: NeighbourRow) => devices.some(({ name }) => name === device)
  return {
    ...unreadHost(identity),
    isKnown: true,
    devices,
    routes: [...routes, ...ofTunnels.flatMap((rows) => rows.routes ?? [])],
    neighbours: [...ofTunnels.flatMap((rows) => rows.neighbours ?? []), ...neighbours.filter(isListed)],
    fdb: ofTunnels.flatMap((rows) => rows.fdb ?? []),
  }
}

/** The rows that `ip` does not list. */
async function tunnelRows({ name: device, tunnel }: Device, sources: HostSources): Promise<Partial<Rows>> {
  const { status, apiSocket, where } = sources
  if (tunnel === undefined || status === null) return {}
  if (tunnel.encapsulation === 'wireguard') return { routes: allowedIps(status, device) }
  if (tunnel.isUserspace) {
    // A daemon that has ended has no table. The second engine, if there is one, serves the device for IPv6.
    const engines = await askEngines(apiSocket).catch(() => [])
    const entries = engines[device === status.node?.device ? 0 : 1]?.entries ?? []
    const { routes, neighbours, fdb } = engineRows([{ device, encapsulation: tunnel.encapsulation, entries }])
    const held = <Row>(rows: readonly Row[]) => rows.map((row) => ({ ...row, device, holder: 'engine' as const }))
    return { routes: held(routes), neighbours: held(neighbours), fdb: held(fdb) }
  }
  if (tunnel.encapsulation !== 'vxlan') return {}
  const entries = await showJson<FdbInfo>('bridge', ['fdb', 'show', 'dev', device], where)
  return {
    fdb: entries.flatMap(({ mac, dst }): FdbRow[] =>
      dst ? [{ holder: 'kernel', device, mac, destination: dst }] : [],
    ),
  }
}

/** A peer on two devices has one family on each. */
function allowedIps({ node, peers }: DaemonStatus, device: string): RouteRow[] {
  return peers.flatMap((peer) => {
    const endpoint = endpointOf(peer, sessionOn(peer, device))
    const deviceFor = (subnet: string) => (subnet === peer.ipv6Subnet && node?.ipv6Device?.device) || node?.device
    const subnets = distinct(peer.subnet, peer.ipv6Subnet).filter((subnet) => deviceFor(subnet) === device)
    if (endpoint === null) return []
    return subnets.map(
      (subnet): RouteRow => ({ holder: 'wireguard', device, subnet, via: endpoint.address, port: endpoint.port }),
    )
  })
}

/** Keeps the first `most` rows of each table, and those that packets between the addresses may need. */
export function withFewerRows(host: NetworkHost, addresses: readonly string[], most: number): NetworkHost {
  const routes = host.routes.filter(
    ({ subnet, via }, index) => index < most || via === null || addresses.some((one) => isInSubnet(subnet, one)),
  )
  const needed = new Set([...addresses, ...routes.map(({ via }) => via)])
  const neighbours = host.neighbours.filter(({ address }, index) => index < most || needed.has(address))
  const macs = new Set(neighbours.map(({ mac }) => mac))
  return { ...host, routes, neighbours, fdb: host.fdb.filter(({ mac }, index) => index < most || macs.has(mac)) }
}
