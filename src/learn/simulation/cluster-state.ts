// The configuration of a simulated cluster: hosts, pods, leases and links. Plain data, so that it can be cloned.
import { formatMac, type Ipv4Prefix, parseIpv4, parseMac, parsePrefix } from '../../../dataplane/index.ts'
import { usageError } from '../../base/errors.ts'
import { sanitize } from '../../base/text.ts'
import { BACKENDS, type BackendRow } from '../../config/backend-rows.ts'
import { chooseMtu } from '../../config/mtu.ts'
import { makeLease, vxlanData } from '../../model/lease/flannel-json.ts'
import type { Lease } from '../../model/lease/lease.ts'
import { type Draw, drawsOf } from './random.ts'
import {
  HEALTHY_LINK,
  type HostSettings,
  type LeaseFields,
  type LinkSettings,
  type Scenario,
  SIMULATED_DEVICES,
} from './scenario.ts'

/** Addresses are unsigned 32-bit numbers. */
export interface HostState {
  readonly name: string
  readonly backend: BackendRow
  readonly dataplane: 'userspace' | 'kernel' | 'routes'
  /** True if peers on its link get routes without the tunnel: host-gw and DirectRouting. */
  readonly routesDirectly: boolean
  readonly underlayAddress: number
  readonly link: UnderlayLink
  /** Its default gateway; `null` in a cluster without a router. */
  readonly router: number | null
  /** The other addresses on its link. */
  readonly neighbours: readonly number[]
  readonly subnet: Ipv4Prefix
  /** The host itself with its overlay address, and its pods. */
  readonly members: readonly [own: MemberState, first: MemberState, second: MemberState]
  /** The underlay towards each other host, by its name. */
  readonly links: Map<string, LinkSettings>
  /** The name of its tunnel device, with `N` for the VNI. */
  readonly devicePattern: string
  /** In an exercise the `N` stays, because the VNI may be the fault. */
  readonly hidesVni: boolean
  settings: HostSettings
  /** As the store holds it; `null` after its expiry. */
  lease: Lease | null
}

export interface MemberState {
  readonly name: string
  readonly address: number
  /** Source address of the traffic that it starts. */
  source: number
}

interface UnderlayLink {
  readonly name: string
  readonly prefix: Ipv4Prefix
}

export type ClusterState = readonly HostState[]

export const POD_NETWORK = parsePrefix('10.244.0.0/16')!
/** Named as in the lab. The second has the hosts behind the router. */
export const LINKS = [
  { name: 'switch', prefix: parsePrefix('192.168.56.0/24')! },
  { name: 'switch2', prefix: parsePrefix('192.168.57.0/24')! },
] as const

export function routerOn({ prefix }: UnderlayLink): number {
  return prefix.address + 254
}

export function podGateway({ subnet }: HostState): number {
  return subnet.address + 1
}

/** Returns a healthy cluster. No subnet lies above 10.244.208.0. */
export function initialState({ setup, seed }: Pick<Scenario, 'setup' | 'seed'>): ClusterState {
  const { kernel = [], routed = [], directRouting = false } = setup
  const backend = BACKENDS[setup.encapsulation]
  const draw = drawsOf(seed)
  const shift = () => (setup.exercise === undefined ? 0 : draw(200))
  const subnetShift = shift()
  const addressShift = shift()
  const mtuBytes = chooseMtu(backend.encapsulation, HEALTHY_LINK.mtuBytes, null).overlayBytes
  const numbers = Array.from({ length: setup.hosts }, (_, index) => index + 1)
  const linkOf = (number: number) => LINKS[routed.includes(`host${number}`) ? 1 : 0]
  const underlayAddressOf = (number: number) => linkOf(number).prefix.address + addressShift + number
  return numbers.map((number) => {
    const name = `host${number}`
    const link = linkOf(number)
    const router = routed.length > 0 ? routerOn(link) : null
    const onLink = numbers.filter((peer) => peer !== number && linkOf(peer) === link).map(underlayAddressOf)
    const dataplane = backend.carrier === 'routes' ? 'routes' : kernel.includes(name) ? 'kernel' : 'userspace'
    const address = POD_NETWORK.address + (subnetShift + number) * 256
    const member = (name: string, offset: number) => ({ name, address: address + offset, source: address + offset })
    const host: HostState = {
      name,
      backend,
      dataplane,
      routesDirectly: dataplane === 'routes' || directRouting,
      underlayAddress: underlayAddressOf(number),
      link,
      router,
      neighbours: router === null ? onLink : [...onLink, router],
      subnet: { address, length: 24 },
      // Without a tunnel device, the host has only the address of its bridge.
      members: [member(name, dataplane === 'routes' ? 1 : 0), member(`pod${number}.1`, 2), member(`pod${number}.2`, 3)],
      links: new Map(numbers.filter((peer) => peer !== number).map((peer) => [`host${peer}`, HEALTHY_LINK])),
      devicePattern: SIMULATED_DEVICES[setup.encapsulation],
      hidesVni: setup.exercise !== undefined,
      settings: { mtuBytes, vni: 1, port: backend.defaultPort ?? 0, sourceCheck: 'strict', mac: drawMac(draw, number) },
      lease: null,
    }
    return { ...host, lease: trueLease(host, 0) }
  })
}

/** Returns a locally administered unicast MAC with that last byte. */
export function drawMac(draw: Draw, lastByte: number): string {
  return formatMac(0x0a * 2 ** 40 + draw(2 ** 32) * 256 + lastByte)
}

export function trueLease(host: HostState, revision: number): Lease {
  return editedLease({ ...host, lease: null }, {}, revision)
}

/** Absent fields are taken from the stored lease, else from the host. */
export function editedLease(host: HostState, fields: Partial<LeaseFields>, revision: number): Lease {
  const stored = host.lease?.tunnels[0]
  const subnet = parsePrefix(fields.subnet ?? '') ?? stored?.subnet ?? host.subnet
  const publicIp = parseIpv4(fields.publicIp ?? '') ?? host.lease?.attributes.publicIp ?? host.underlayAddress
  const mac = parseMac(fields.mac ?? '') ?? stored?.vtepMac ?? parseMac(host.settings.mac)!
  const { type, isNamedInLeases, nextHop } = host.backend
  const backendType = isNamedInLeases ? type : ''
  const data = nextHop === 'vtep-mac' && { backendData: vxlanData(host.settings.vni, mac) }
  return makeLease([subnet], { publicIp, publicIpv6: null, backendType, ...data }, null, revision)
}

/** @throws FlanneletteError `usage` */
export function hostNamed(state: ClusterState, name: string): HostState {
  const host = state.find((host) => host.name === name)
  if (host !== undefined) return host
  throw usageError(`the cluster has no host "${sanitize(name)}"`, `hosts are host1 to host${state.length}`)
}

/** Finds a pod or a host by its name or one of its addresses. @throws FlanneletteError `usage` */
export function findMember(state: ClusterState, text: string): { host: HostState; member: MemberState } {
  const address = parseIpv4(text)
  for (const host of state) {
    if (host.underlayAddress === address || podGateway(host) === address) return { host, member: host.members[0] }
    const member = host.members.find((member) => member.name === text || member.address === address)
    if (member !== undefined) return { host, member }
  }
  throw usageError(`the cluster has no pod or host "${sanitize(text)}"`, 'use a name such as pod1.1')
}

/** Returns the address for a name or an address as text. @throws FlanneletteError `usage` */
export function destinationAddress(state: ClusterState, text: string): number {
  const host = state.find(({ name }) => name === text)
  return parseIpv4(text) ?? host?.underlayAddress ?? findMember(state, text).member.address
}
