// Turns the devices and tables of a host into boxes. A part at which a packet stops gets a box even if the tables lack
// it.
import { familyOf } from '../../../../base/ip-family.ts'
import { ENCAPSULATIONS } from '../../../../config/encapsulations.ts'
import type { Device, HopPlace, Match, PathHop } from '../../../why/hops/hop.ts'
import { addressesOf, isHeldByDaemon } from '../../path/lookup.ts'
import type { NetworkHost } from '../../path/network.ts'
import type { Texts } from '../../texts/languages.ts'
import { type Box, boxId, type HostBoxes } from './box.ts'
import { routesTowards, shownRows, vtepRows } from './table-rows.ts'

/** Pods that a packet passes are drawn even beyond this number. */
const MAX_PODS = 2

export interface PictureFocus {
  /** Of a request and its reply, so that both find the same picture. */
  readonly stops: readonly PathHop[]
  /** The tables show their rows for these addresses. The first one chooses between IPv4 and IPv6. */
  readonly addresses: readonly string[]
  /** The hosts that are drawn in full. */
  readonly hosts: readonly NetworkHost[]
  /** True where an odd VNI would solve an exercise at a glance. */
  readonly hidesVni: boolean
  /** The pods behind these veths are drawn first. */
  readonly brokenPorts?: readonly string[]
}

export function planHost(host: NetworkHost, focus: PictureFocus, texts: Texts): HostBoxes {
  return new HostPlanner(host, focus, texts).plan()
}

/** Returns all `needed` items, and others up to `count`, the `wanted` ones first. Keeps the order of `items`. */
export function chooseItems<T>(
  items: readonly T[],
  count: number,
  needed: readonly T[],
  wanted: readonly T[] = [],
): T[] {
  const chosen = [...new Set([...needed, ...wanted, ...items])].slice(0, Math.max(count, needed.length))
  return items.filter((item) => chosen.includes(item))
}

class HostPlanner {
  readonly #host: NetworkHost
  readonly #focus: PictureFocus
  readonly #texts: Texts
  readonly #stops: readonly PathHop[]

  constructor(host: NetworkHost, focus: PictureFocus, texts: Texts) {
    this.#host = host
    this.#focus = focus
    this.#texts = texts
    this.#stops = focus.stops.filter((hop) => hop.host === host.name)
  }

  plan(): HostBoxes {
    const linkArp = this.#asksArpOnLink() ? [this.#table('arp', [], 0)] : []
    return {
      name: this.#host.name,
      pods: this.#pods(),
      parts: [...this.#bridge(), this.#routes(), ...this.#tunnel(), ...linkArp, this.#nic()],
    }
  }

  #pods(): Box[][] {
    const { pods } = this.#host
    const visited = [...new Set(this.#stops.flatMap(({ pod }) => pod ?? []))]
    const names = [...new Set([...pods.map(({ name }) => name), ...visited])]
    const { addresses, brokenPorts = [] } = this.#focus
    // On a single node, the path of a packet begins at the bridge.
    const ends = pods.filter(({ devices }) => devices.flatMap(addressesOf).some((own) => addresses.includes(own)))
    const wanted = [...pods.filter(({ port }) => brokenPorts.includes(port)), ...ends].map(({ name }) => name)
    return chooseItems(names, MAX_PODS, visited, wanted).map((name) => {
      const own = pods.find((pod) => pod.name === name)?.devices.flatMap(addressesOf) ?? []
      const values = this.#oneAddress(own).filter((address) => address !== name)
      return [
        { id: boxId(name, 'pod'), kind: 'pod', title: name, values, target: { kind: 'pod', pod: name } },
        { id: boxId(name, 'veth'), kind: 'veth', title: 'veth' },
      ]
    })
  }

  #bridge(): Box[] {
    const device = this.#device('bridge')
    if (device === undefined && !this.#stopsAt('bridge')) return []
    // Without a tunnel device, the bridge has the only setting of the host: the MTU of its pods.
    const target = this.#device('tunnel') ? undefined : ({ kind: 'host', host: this.#host.name } as const)
    return [{ ...this.#deviceBox('bridge', device), note: this.#texts.picture.bridge, target }]
  }

  #routes(): Box {
    const { isKnown, routes, subnets } = this.#host
    const { picture } = this.#texts
    if (!isKnown && !this.#stopsAt('route')) {
      const values = this.#oneAddress(subnets)
      return { id: this.#id('subnet'), kind: 'device', title: picture.pods, values, details: picture.onlyLease }
    }
    const inKernel = routes.filter(({ holder }) => holder === 'kernel')
    return this.#table('route', routesTowards(inKernel, this.#focus.addresses), inKernel.length)
  }

  /** Returns the tunnel device, and behind a TUN also the program that encapsulates. */
  #tunnel(): Box[] {
    const { picture } = this.#texts
    const device = this.#device('tunnel')
    const isUsed = this.#stopsAt('tunnel') || this.#stopsAt('engine') || this.#stopsAt('fdb')
    if (device === undefined && !isUsed) return []
    const box: Box = { ...this.#deviceBox('tunnel', device), target: { kind: 'host', host: this.#host.name } }
    if (!isUsed && this.#asksArpOnLink()) return [{ ...box, note: picture.bypassed }]

    const { encapsulation = 'none', isUserspace, mac, vni, port } = device?.tunnel ?? {}
    const { title, nextHop, engine, protocol } = ENCAPSULATIONS[encapsulation]
    const hasVtep = nextHop === 'vtep-mac'
    const mtu = device === undefined ? [] : [`MTU ${device.mtuBytes}`]
    const settings: string[] = []
    if (hasVtep && !this.#focus.hidesVni) settings.push(`VNI ${vni}`)
    if (protocol === 'udp') settings.push(picture.port(port!))
    const peers = this.#host.routes.filter(isHeldByDaemon)
    const matched = [...this.#matchedAt('tunnel'), ...this.#matchedAt('engine')]
    const endpoint: Box = {
      ...box,
      kind: 'tunnel',
      values: mac ? [mac] : [],
      details: picture.settings([...settings, ...mtu]),
      rows: shownRows(routesTowards(peers, this.#focus.addresses), matched),
      tables: hasVtep || this.#stopsAt('fdb') ? this.#vtepTables(device) : [],
    }
    if (!isUserspace && !this.#stopsAt('engine')) return [endpoint]
    const program: Box = {
      ...endpoint,
      id: this.#id('engine'),
      kind: 'program',
      title: device !== undefined && engine === null ? title : picture.engine,
      details: picture.settings([picture.userspace, ...settings]),
    }
    return [{ ...box, note: picture.settings(['TUN', ...mtu]) }, program]
  }

  #vtepTables(device: Device | undefined): Box[] {
    const host = this.#host
    const peer = this.#focus.hosts.find(({ name }) => name !== host.name)
    const wanted = vtepRows(host, routesTowards(host.routes, this.#focus.addresses), peer?.addresses ?? [])
    const onDevice = (rows: readonly Match['row'][]) => rows.filter((row) => row.device === device?.name)
    const arp = this.#table('arp', onDevice(wanted.arp), onDevice(host.neighbours).length)
    const fdb = this.#table('fdb', onDevice(wanted.fdb), onDevice(host.fdb).length)
    // The daemon writes these rows from the lease of the peer, so a wrong row is repaired there.
    const target = peer && ({ kind: 'lease', host: peer.name } as const)
    return (this.#asksArpOnLink() ? [fdb] : [arp, fdb]).map((table) => ({ ...table, target }))
  }

  #nic(): Box {
    const { name, addresses } = this.#host
    const device = this.#device('nic')
    // Behind NAT, the device does not have the address by which the peers know the host.
    const own = device === undefined ? addresses : addressesOf(device)
    const published = own.filter((address) => addresses.includes(address))
    // The tunnel may carry IPv6 over IPv4.
    const local = this.#device('tunnel')?.tunnel?.local ?? ''
    const values = own.includes(local) ? [local] : this.#oneAddress([...published, ...own])
    return { ...this.#deviceBox('nic', device), kind: 'nic', values, target: { kind: 'link', from: '*', to: name } }
  }

  /** `count` is the number of all rows in the table. */
  #table(place: 'route' | 'arp' | 'fdb', wanted: readonly Match['row'][], count: number): Box {
    const { picture } = this.#texts
    const rows = shownRows(wanted, this.#matchedAt(place))
    return {
      id: this.#id(place),
      kind: 'table',
      title: picture.tables[place],
      note: count > rows.length ? picture.someRows(rows.length, count) : '',
      details: rows.length === 0 ? picture.noRow : '',
      rows,
    }
  }

  #deviceBox(place: 'bridge' | 'tunnel' | 'nic', device: Device | undefined): Box {
    const passed = this.#stops.find((hop) => hop.place === place)?.device
    return { id: this.#id(place), kind: 'device', title: passed ?? device?.name ?? this.#texts.map.places[place] }
  }

  /** Returns true if a packet leaves without the tunnel, and so needs the ARP table of the underlay. */
  #asksArpOnLink(): boolean {
    return this.#stops.some(({ place }, index) => {
      const before = this.#stops[index - 1]?.decision.kind
      return place === 'arp' && (before === 'route-direct' || before === 'route-underlay')
    })
  }

  /** A dual-stack host may have a tunnel device for each family. */
  #device(role: Device['role']): Device | undefined {
    const devices = this.#host.devices.filter((device) => device.role === role)
    const passed = devices.find(({ name }) => this.#stops.some(({ device }) => device === name))
    return passed ?? devices.find(({ addresses }) => addresses.some((one) => this.#isOfFamily(one))) ?? devices[0]
  }

  #oneAddress(addresses: readonly string[]): string[] {
    return [...addresses.filter((address) => this.#isOfFamily(address)), ...addresses].slice(0, 1)
  }

  #isOfFamily(address: string): boolean {
    return familyOf(address) === familyOf(this.#focus.addresses[0] ?? address)
  }

  #matchedAt(place: HopPlace): Match['row'][] {
    return this.#stops.flatMap((hop) => (hop.place === place && hop.match !== null ? [hop.match.row] : []))
  }

  #stopsAt(place: HopPlace): boolean {
    return this.#stops.some((hop) => hop.place === place)
  }

  #id(place: string): string {
    return boxId(this.#host.name, place)
  }
}
