// Where the parts of the map stand. A unit is a pixel at the normal text size; a host is a column, from its pods down to eth0.
import { ipOf } from '../../../tools/why/way/headers.ts'
import type { Stop } from '../../../tools/why/way/stop.ts'
import type { Device } from '../../../tools/why/way/tables.ts'
import { addressesOf, isInSubnet } from '../../way/lookup.ts'
import type { Network, NetworkHost } from '../../way/network.ts'

export interface Rect {
  readonly x: number
  readonly y: number
  readonly width: number
  readonly height: number
}

/** The rows of a host below its pods, from the top. */
export const LEVELS = ['bridge', 'route', 'tunnel', 'engine', 'nic'] as const
export type Level = (typeof LEVELS)[number]

interface PodSlot {
  readonly name: string
  readonly address: string
  readonly box: Rect
  readonly veth: Rect
}

export interface HostArea {
  readonly host: NetworkHost
  readonly frame: Rect
  readonly pods: readonly PodSlot[]
  /** Only what the host has. */
  readonly boxes: Readonly<Partial<Record<Level, Rect>>>
  readonly devices: Readonly<Partial<Record<Device['role'], Device | undefined>>>
}

export interface Layout {
  readonly width: number
  readonly height: number
  readonly columns: readonly HostArea[]
  /** The links of the underlay that have a column. */
  readonly links: readonly (Rect & { readonly name: string })[]
  readonly router: Rect | null
  readonly store: Rect
  /** The hosts without a column, and the one box that stands for them. */
  readonly others: { readonly names: readonly string[]; readonly box: Rect }
}

/** Two hosts fit. A narrower picture is scaled down. */
export const MIN_WIDTH = 364
const BOX_HEIGHT = 40
/** Between a host's frame and its boxes. */
export const MARGIN = 9
const MIN_COLUMN = 176
const MAX_COLUMN = 270
const COLUMN_GAP = 10
const MAX_PODS = 2
const PODS_TOP = 30
const VETH_HEIGHT = 38
/** Free space above each row. That around the engine holds the border of userspace. */
const SPACE_ABOVE: Record<Level, number> = { bridge: 0, route: 11, tunnel: 11, engine: 31, nic: 11 }
const SPACE_BELOW_ENGINE = 6
const LINK_HEIGHT = 22

export const centreOf = ({ x, width }: Rect): number => x + width / 2
export const bottomOf = ({ y, height }: Rect): number => y + height

/** Returns the row of a stop inside a host; `null` at a pod and between hosts. */
export function levelOf({ place, space }: Stop): Level | null {
  if (place === 'arp') return space === 'userspace' ? 'engine' : 'route'
  if (place === 'fdb') return space === 'userspace' ? 'engine' : 'tunnel'
  return LEVELS.find((level) => level === place) ?? null
}

/** Gives a column to the hosts of `stops`, and to as many others as fit. A row that none of them has takes no space. */
export function layoutOf(network: Network, stops: readonly Stop[], width: number): Layout {
  const hosts = chosenHosts(network, stops, Math.floor((width + COLUMN_GAP) / (MIN_COLUMN + COLUMN_GAP)))
  const contents = hosts.map((host) => contentOf(host, stops))
  const tops = new Map<Level, number>()
  let y = PODS_TOP + (contents.some(({ pods }) => pods.length > 0) ? BOX_HEIGHT + VETH_HEIGHT : 0)
  for (const level of LEVELS.filter((one) => contents.some(({ levels }) => levels.has(one)))) {
    tops.set(level, y + SPACE_ABOVE[level])
    y += SPACE_ABOVE[level] + BOX_HEIGHT + (level === 'engine' ? SPACE_BELOW_ENGINE : 0)
  }
  const share = (width - 2 + COLUMN_GAP) / Math.max(1, hosts.length)
  const columnWidth = Math.floor(Math.min(MAX_COLUMN, share - COLUMN_GAP))
  const columns = contents.map(({ host, pods, levels, devices }, index): HostArea => {
    const x = Math.round(1 + index * share + (share - COLUMN_GAP - columnWidth) / 2)
    const inner = { x: x + MARGIN, width: columnWidth - 2 * MARGIN, height: BOX_HEIGHT }
    const podWidth = (inner.width + 4) / Math.max(1, pods.length)
    const slots = pods.map((pod, at) => {
      const box = { ...inner, x: inner.x + at * podWidth, y: PODS_TOP, width: podWidth - 4 }
      return { ...pod, box, veth: { ...box, y: bottomOf(box), height: VETH_HEIGHT } }
    })
    const boxes = Object.fromEntries([...levels].map((level) => [level, { ...inner, y: tops.get(level)! }]))
    return { host, frame: { x, y: 1, width: columnWidth, height: y + MARGIN }, pods: slots, boxes, devices }
  })
  const linkTop = y + MARGIN + 13
  const links = [...new Set(hosts.map(({ link }) => link))].map((name) => {
    const frames = columns.filter(({ host }) => host.link === name).map(({ frame }) => frame)
    const { x } = frames[0]!
    return { name, x, y: linkTop, width: frames.at(-1)!.x + columnWidth - x, height: LINK_HEIGHT }
  })
  const foot = { y: linkTop + LINK_HEIGHT + (network.router ? 20 : 12), width: 108, height: BOX_HEIGHT }
  const left = columns[0]?.frame.x ?? 1
  return {
    width,
    height: bottomOf({ ...foot, x: 0 }) + 3,
    columns,
    links,
    router: network.router && { ...foot, x: width / 2 - 60, width: 120 },
    store: { ...foot, x: left },
    others: {
      names: network.hosts.filter((host) => !hosts.includes(host)).map(({ name }) => name),
      box: { ...foot, x: width - left - foot.width },
    },
  }
}

/** Keeps the order of the cluster, so that a reply finds the hosts where its request left them. */
function chosenHosts({ hosts }: Network, stops: readonly Stop[], room: number): NetworkHost[] {
  const ip = ipOf(stops[0]?.headers.filter(({ part }) => part === 'packet') ?? [])
  const ends = ip ? [ip.source, ip.destination] : []
  const isOnWay = ({ name }: NetworkHost) => stops.some(({ host }) => host === name)
  // The packet may be dropped, or out of sight, before it reaches the host that it is meant for.
  const isEnd = ({ subnets }: NetworkHost) => subnets.some((subnet) => ends.some((end) => isInSubnet(subnet, end)))
  const chosen = preferred(hosts, room, hosts.filter(isOnWay), hosts.filter(isEnd))
  const links = [...new Set(chosen.map(({ link }) => link))]
  return links.flatMap((link) => chosen.filter((host) => host.link === link))
}

/** Returns all `needed` items, and up to `room` with the `wanted` ones and then others; in their order. */
function preferred<T>(items: readonly T[], room: number, needed: readonly T[], wanted: readonly T[] = []): T[] {
  const chosen = [...new Set([...needed, ...wanted, ...items])].slice(0, Math.max(room, needed.length))
  return items.filter((item) => chosen.includes(item))
}

/** A part at which the packet stops is drawn even if the tables lack it, as they do the pods of a single node. */
function contentOf(host: NetworkHost, allStops: readonly Stop[]) {
  const stops = allStops.filter((stop) => stop.host === host.name)
  const deviceOf = (role: Device['role']) => {
    const candidates = host.devices.filter((device) => device.role === role)
    return candidates.find(({ name }) => stops.some(({ device }) => device === name)) ?? candidates[0]
  }
  const devices = { bridge: deviceOf('bridge'), tunnel: deviceOf('tunnel'), nic: deviceOf('nic') }
  const present = { ...devices, route: host.isKnown, engine: devices.tunnel?.tunnel?.isUserspace }
  const levels = new Set(LEVELS.filter((level) => present[level] || stops.some((stop) => levelOf(stop) === level)))
  const visited = [...new Set(stops.flatMap(({ pod }) => pod ?? []))]
  const names = [...new Set([...host.pods.map(({ name }) => name), ...visited])]
  const pods = preferred(names, MAX_PODS, visited).map((name) => ({
    name,
    address: shownAddress(host.pods.find((pod) => pod.name === name)?.devices[0]),
  }))
  return { host, devices, levels, pods }
}

/** Returns the first address of a device without its prefix length; empty if there is none. */
export function shownAddress(device: Device | undefined): string {
  return (device && addressesOf(device)[0]) ?? ''
}
