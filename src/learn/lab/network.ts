// The networks of a lab. Between the hosts: a switch (a bridge in a separate namespace) with one link per host, or one
// direct link, with offloads as of a virtual machine, a modern network card or a plain wire. On each host, the network
// that a container engine would build from subnet.env: the bridge `cni0` with the first address of each subnet, and
// pods on it, each a namespace with one interface and default routes.
import type { Prefix } from '../../../dataplane/index.ts'
import { FlanneletteError } from '../../base/errors.ts'
import { bridgeAddress, podAddress } from '../../config/subnet-addresses.ts'
import { type Features, setFeatures } from '../../host/interface.ts'
import { batch, type LinkInfo, type RouteInfo, showJson } from '../../host/ip.ts'
import { writeSetting } from '../../host/sysctl.ts'
import type { LabState } from './lab-state.ts'
import {
  type HostPlan,
  type LabOptions,
  type LabPlan,
  type PodPlan,
  routedLinks,
  SWITCHES,
  UNDERLAY_INTERFACE,
  UNDERLAY_IPV6_PREFIX_LENGTH,
  UNDERLAY_PREFIX_LENGTH,
  type UnderlayKind,
} from './plan.ts'
import { pollUntil } from './polling.ts'

const NO_TUNNEL_OFFLOAD: Features = {
  tso: false,
  'tx-udp_tnl-segmentation': false,
  'tx-udp_tnl-csum-segmentation': false,
  gro: true,
}

/**
 * Features for the ends of a link; empty: the kernel's defaults (super-packets cross the link unchanged). `wire`: every
 * packet has MTU size and a software checksum. `uso`: the link segments UDP, but not tunnel packets.
 */
const LINK_FEATURES: Readonly<Record<UnderlayKind, Features>> = {
  veth: {},
  wire: { tx: false, 'tx-udp-segmentation': false, ...NO_TUNNEL_OFFLOAD },
  uso: { tx: true, 'tx-udp-segmentation': true, ...NO_TUNNEL_OFFLOAD },
}

/**
 * Links the hosts of a plan, with offloads of that kind, and waits until their IPv6 addresses are usable.
 * @throws FlanneletteError `host-command`
 */
export async function buildUnderlay(plan: LabPlan, kind: UnderlayKind): Promise<void> {
  await batch('ip', linkCommands(plan), { namespace: plan.switchNamespace ?? plan.hosts[0]?.namespace })
  if (hasRouter(plan) && plan.switchNamespace !== null) await setUpRouter(plan.switchNamespace)
  const setUp = (host: HostPlan) => [setUpHost(plan, host, kind), setUpPort(plan.switchNamespace, host, kind)]
  await Promise.all(plan.hosts.flatMap(setUp))
  await Promise.all(plan.hosts.map(awaitIpv6))
}

/** The kernel's default for `gso_max_segs`. */
const MAX_GSO_SEGMENTS = 65535

/** Sets whether the links carry single frames only, as a wire does, whatever their offloads. */
export async function setSegmentation(
  { hosts, options }: { readonly hosts: readonly Pick<HostPlan, 'namespace'>[]; readonly options: LabOptions },
  isOn: boolean,
): Promise<void> {
  const command = `link set dev ${UNDERLAY_INTERFACE} gso_max_segs ${isOn ? 1 : MAX_GSO_SEGMENTS}`
  // The rules of a direct link run on the receiving host, after GRO.
  const merges = options.direct && LINK_FEATURES[options.underlay].gro === true
  for (const { namespace } of hosts) {
    await batch('ip', [command], { namespace })
    if (merges) await setFeatures(UNDERLAY_INTERFACE, { gro: !isOn }, { namespace })
  }
}

/**
 * Sets whether a host receives packets as from a real wire. A veth otherwise delivers super-packets and partial checksums,
 * which no network card has completed, and which a plain UDP socket cannot recognise.
 */
export async function setCompletePackets(
  { hosts, options, switchNamespace }: LabState,
  host: string,
  isOn: boolean,
): Promise<void> {
  if (LINK_FEATURES[options.underlay].tx === false) return
  const features = { tx: !isOn }
  if (switchNamespace !== null) return setFeatures(host, features, { namespace: switchNamespace })
  const peer = hosts.find(({ name }) => name !== host)!
  await setFeatures(UNDERLAY_INTERFACE, features, { namespace: peer.namespace })
}

/** Without redirects: hosts send as their routes say. */
async function setUpRouter(namespace: string): Promise<void> {
  await writeSetting('net/ipv4/ip_forward', 1, { namespace })
  for (const name of ['all', ...SWITCHES]) await writeSetting(`net/ipv4/conf/${name}/send_redirects`, 0, { namespace })
}

/** Returns the `ip` commands for the switch's namespace, or for the first host's when there is no switch. */
export function linkCommands(plan: LabPlan): string[] {
  if (plan.switchNamespace === null) {
    const peer = plan.hosts[1]?.namespace
    return [`link add ${UNDERLAY_INTERFACE} type veth peer name ${UNDERLAY_INTERFACE} netns ${peer}`]
  }
  const links = hasRouter(plan) ? routedLinks() : [null]
  const ports = plan.hosts.flatMap((host) => [
    `link add ${host.name} type veth peer name ${UNDERLAY_INTERFACE} netns ${host.namespace}`,
    `link set dev ${host.name} addrgenmode none`,
    `link set dev ${host.name} master ${SWITCHES[linkIndexOf(host)]} up`,
  ])
  return [...links.flatMap((link, index) => switchCommands(SWITCHES[index] ?? '', link?.router ?? null)), ...ports]
}

function switchCommands(name: string, router: string | null): string[] {
  return [
    `link add ${name} type bridge mcast_snooping 0`,
    `link set dev ${name} addrgenmode none`,
    ...(router === null ? [] : [`address add ${router}/${UNDERLAY_PREFIX_LENGTH} dev ${name}`]),
    `link set dev ${name} up`,
  ]
}

function hasRouter({ hosts }: LabPlan): boolean {
  return hosts.some(({ router }) => router !== null)
}

function linkIndexOf({ router }: HostPlan): number {
  return router === null ? 0 : routedLinks().findIndex((link) => link.router === router)
}

async function setUpHost(plan: LabPlan, host: HostPlan, kind: UnderlayKind): Promise<void> {
  const where = { namespace: host.namespace }
  const commands = [
    'link set dev lo up',
    `link set dev ${UNDERLAY_INTERFACE} addrgenmode none`,
    ...addressCommands(host),
    `link set dev ${UNDERLAY_INTERFACE} up`,
    ...routeCommands(plan, host),
  ]
  await batch('ip', commands, where)
  await setFeatures(UNDERLAY_INTERFACE, LINK_FEATURES[kind], where)
  await writeSetting('net/ipv4/ip_forward', 1, where)
  if (host.ipv6Subnet !== null) await writeSetting('net/ipv6/conf/all/forwarding', 1, where)
}

/** Routes to hosts on the other link. An instance of a cloud has a default route, which ends at the lab's router. */
function routeCommands({ cloud }: LabPlan, { router }: HostPlan): string[] {
  if (router === null) return []
  if (cloud !== null) return [`route add default via ${router} dev ${UNDERLAY_INTERFACE}`]
  return routedLinks()
    .filter((link) => link.router !== router)
    .map(({ link }) => `route add ${link} via ${router} dev ${UNDERLAY_INTERFACE}`)
}

function addressCommands({ subnet, underlayAddress, underlayIpv6 }: HostPlan): string[] {
  const ipv4 = `address add ${underlayAddress}/${UNDERLAY_PREFIX_LENGTH} brd + dev ${UNDERLAY_INTERFACE}`
  const ipv6 = `address add ${underlayIpv6}/${UNDERLAY_IPV6_PREFIX_LENGTH} dev ${UNDERLAY_INTERFACE} nodad`
  // The kernel needs a link-local address to solicit the neighbours that it forwards to.
  const linkLocal = `address add fe80::${underlayIpv6?.split('::')[1]}/64 dev ${UNDERLAY_INTERFACE} nodad`
  return [...(subnet === null ? [] : [ipv4]), ...(underlayIpv6 === null ? [] : [ipv6, linkLocal])]
}

/** Longest wait for a new IPv6 address, milliseconds: it is usable only once the link has a carrier. */
const IPV6_LIMIT_MS = 5000
const IPV6_POLL_MS = 10

/** Waits until a socket may bind to the address. @throws FlanneletteError `lab-state` */
async function awaitIpv6({ name, namespace, underlayIpv6 }: HostPlan): Promise<void> {
  if (underlayIpv6 === null) return
  const query = ['-6', 'route', 'show', 'table', 'local', underlayIpv6]
  const isUsable = async () => (await showJson<RouteInfo>('ip', query, { namespace })).length > 0
  if (await pollUntil(isUsable, { limitMs: IPV6_LIMIT_MS, pollMs: IPV6_POLL_MS })) return
  throw new FlanneletteError('lab-state', `${name} cannot use its address ${underlayIpv6}`)
}

/** A switch forwards packets unchanged: it must not merge them. */
async function setUpPort(namespace: string | null, host: HostPlan, kind: UnderlayKind): Promise<void> {
  const features = LINK_FEATURES[kind]
  if (namespace === null || Object.keys(features).length === 0) return
  await setFeatures(host.name, { ...features, gro: false }, { namespace })
}

export interface PodNetwork {
  readonly hostNamespace: string
  /** One for each address family of the pods. */
  readonly subnets: readonly Prefix[]
  readonly mtuBytes: number
  readonly pods: readonly Pick<PodPlan, 'name' | 'namespace' | 'number'>[]
}

/** Sets up the host's bridge, and interfaces and routes of the pods. @throws FlanneletteError `host-command` */
export async function buildPodNetwork(network: PodNetwork): Promise<void> {
  const where = { namespace: network.hostNamespace }
  await batch('ip', bridgeCommands(network), where)
  await Promise.all(
    network.pods.map((pod) => batch('ip', podCommands(network, pod.number), { namespace: pod.namespace })),
  )
}

/** Replaces the addresses of the bridge and the pods, and the pods' routes. @throws FlanneletteError `host-command` */
export async function renumberPodNetwork(network: PodNetwork): Promise<void> {
  const where = { namespace: network.hostNamespace }
  const links = await showJson<LinkInfo>('ip', ['link', 'show'], where)
  // The daemon advises the operator to delete a bridge that has the wrong subnet.
  const hasBridge = links.some(({ ifname }) => ifname === 'cni0')
  const emptyBridge = hasBridge ? ['address flush dev cni0'] : newBridgeCommands(network.mtuBytes)
  const ports = network.pods.map(({ name }) => `link set dev ${name} master cni0`)
  await batch('ip', [...emptyBridge, ...bridgeAddressCommands(network.subnets), ...ports], where)
  for (const { namespace, number } of network.pods) {
    // A link that goes down loses its routes of both families.
    await batch('ip', ['link set dev eth0 down', 'address flush dev eth0', ...podCommands(network, number)], {
      namespace,
    })
  }
}

function isIpv6({ address }: Prefix): boolean {
  return typeof address === 'bigint'
}

/** No other interface has an IPv6 address of the lab: duplicate address detection is not needed. */
function addAddress(address: string, subnet: Prefix, device: string): string {
  const command = `address add ${address}/${subnet.length}`
  return isIpv6(subnet) ? `${command} dev ${device} nodad` : `${command} brd + dev ${device}`
}

function bridgeCommands({ subnets, mtuBytes, pods }: PodNetwork): string[] {
  const ports = pods.flatMap(({ name, namespace }) => [
    `link add ${name} mtu ${mtuBytes} type veth peer name eth0 mtu ${mtuBytes} netns ${namespace}`,
    `link set dev ${name} addrgenmode none`,
    `link set dev ${name} master cni0 up`,
  ])
  return [...newBridgeCommands(mtuBytes), ...bridgeAddressCommands(subnets), ...ports]
}

function newBridgeCommands(mtuBytes: number): string[] {
  return [`link add cni0 mtu ${mtuBytes} type bridge`, 'link set dev cni0 addrgenmode none']
}

function bridgeAddressCommands(subnets: readonly Prefix[]): string[] {
  return [
    ...subnets.map((subnet) => addAddress(bridgeAddress(subnet), subnet, 'cni0')),
    // The kernel needs a link-local address to solicit the neighbours that it forwards to.
    ...(subnets.some(isIpv6) ? ['address add fe80::1/64 dev cni0 nodad'] : []),
    'link set dev cni0 up',
  ]
}

function podCommands({ subnets }: PodNetwork, number: number): string[] {
  return [
    'link set dev lo up',
    'link set dev eth0 addrgenmode none',
    ...subnets.map((subnet) => addAddress(podAddress(subnet, number), subnet, 'eth0')),
    'link set dev eth0 up',
    ...subnets.map(
      (subnet) => `route add ${isIpv6(subnet) ? '::/0' : '0.0.0.0/0'} via ${bridgeAddress(subnet)} dev eth0`,
    ),
  ]
}
