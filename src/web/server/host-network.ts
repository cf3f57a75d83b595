// Reads the devices and tables of a host or a pod for the map. Reading changes nothing.
import { encapsulationOfLink } from '../../config/encapsulations.ts'
import type { InNamespace } from '../../host/command.ts'
import { type FdbInfo, ipFamilies, type LinkInfo, type NeighborInfo, type RouteInfo, showJson } from '../../host/ip.ts'
import type { DaemonStatus } from '../../model/status/daemon-status.ts'
import { backendOf } from '../../model/status/status-backend.ts'
import type { Device, DeviceTunnel, FdbRow, NeighbourRow, RouteRow } from '../../tools/why/way/tables.ts'
import { isInSubnet } from '../way/lookup.ts'
import type { NetworkHost, NetworkStack } from '../way/network.ts'
import { NO_ROWS, readDaemonRows } from './daemon-rows.ts'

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
  if (status?.node == null) return undefined
  const { node, wireguard } = status
  const { encapsulation, nextHop } = backendOf(status)
  const own = [node, node.ipv6Device].find((device) => device?.device === ifname)
  if (own == null || encapsulation === 'none') return undefined
  const tunnel = {
    encapsulation,
    isUserspace: linkinfo?.info_kind === 'tun',
    local: own.underlayAddress,
    port: wireguard?.devices.find(({ device }) => device === ifname)?.port ?? own.port ?? node.port,
    vni: node.vni,
    mac: nextHop === 'vtep-mac' ? own.mac : null,
  }
  if (encapsulationOfLink(linkinfo?.info_kind)?.nextHop !== 'vtep-mac') return tunnel
  const { id, port } = linkinfo?.info_data ?? {}
  return { ...tunnel, port: Number(port), vni: Number(id), mac: address ?? null }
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
  const { status, apiSocket, where, underlayInterface, ports } = sources
  const { links, routes, neighbours } = await readKernelTables(where)
  const devices = links.flatMap((link): Device[] => {
    const tunnel = tunnelOf(link, status)
    if (tunnel !== undefined) return [{ ...deviceOf(link, 'tunnel'), tunnel }]
    if (link.ifname === underlayInterface) return [deviceOf(link, 'nic')]
    if (ports.includes(link.ifname)) return [deviceOf(link, 'veth')]
    const isInOwnSubnet = link.addr_info?.some(({ local }) => identity.subnets.some((own) => isInSubnet(own, local)))
    return isInOwnSubnet && link.linkinfo?.info_kind === 'bridge' ? [deviceOf(link, 'bridge')] : []
  })
  // A daemon that has ended has no table.
  const daemon = status === null ? NO_ROWS : await readDaemonRows(status, apiSocket).catch(() => NO_ROWS)
  const kernelVteps = devices.filter(({ tunnel }) => tunnel?.mac != null && !tunnel.isUserspace)
  const fdb = await Promise.all(kernelVteps.map(({ name }) => readFdb(name, where)))
  const isListed = ({ device }: NeighbourRow) => devices.some(({ name }) => name === device)
  return {
    ...unreadHost(identity),
    isKnown: true,
    devices,
    routes: [...routes, ...daemon.routes],
    neighbours: [...daemon.neighbours, ...neighbours.filter(isListed)],
    fdb: [...daemon.fdb, ...fdb.flat()],
  }
}

async function readFdb(device: string, where: InNamespace): Promise<FdbRow[]> {
  const entries = await showJson<FdbInfo>('bridge', ['fdb', 'show', 'dev', device], where)
  return entries.flatMap(({ mac, dst }): FdbRow[] => (dst ? [{ holder: 'kernel', device, mac, destination: dst }] : []))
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
