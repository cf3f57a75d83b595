// The plan of a lab: names, addresses and roles as a pure function of the options. network.ts and daemon-process.ts
// build it.

import {
  formatAddress,
  formatIpv4,
  formatPrefix,
  type Ipv4Prefix,
  type Ipv6Prefix,
  parseIpv4,
  parseIpv6,
} from '../../../dataplane/index.ts'
import { checkCount } from '../../base/check-count.ts'
import { usageError } from '../../base/errors.ts'
import { withPort } from '../../base/text.ts'
import type { CloudType } from '../../config/backend-rows.ts'
import type { DataplaneKind } from '../../config/options.ts'
import { LAB_BACKEND_ROWS, LAB_BACKENDS, type LabBackend, type LabBackendRow } from './backends.ts'

/** Behaviour of the links between hosts; network.ts translates it to device features. */
export const UNDERLAY_KINDS = ['veth', 'uso', 'wire'] as const
export type UnderlayKind = (typeof UNDERLAY_KINDS)[number]

/** Families of the addresses of hosts and pods, and of the tunnels between them. */
export const LAB_FAMILIES = ['ipv4', 'ipv6', 'dual'] as const
type LabFamily = (typeof LAB_FAMILIES)[number]

export interface LabOptions {
  /** Letters and digits; several labs with different names may run at once. */
  readonly name: string
  /** 1-100 */
  readonly hosts: number
  /** Pods on each host, 0-50. */
  readonly pods: number
  /** Hosts (`host2`) with the kernel dataplane. */
  readonly kernel: readonly string[]
  /** Hosts whose daemon chooses the dataplane itself. */
  readonly auto: readonly string[]
  readonly backend: LabBackend
  /** Further keys of `Backend` in the network config. */
  readonly backendKeys?: Readonly<Record<string, unknown>>
  readonly underlay: UnderlayKind
  /** MTU of a direct link; default 1500. */
  readonly directMtuBytes?: number
  /** Two hosts joined by one link, without a switch between them. */
  readonly direct: boolean
  /** Hosts (`host3`) on a second link, with a router between both links. */
  readonly routed: readonly string[]
  /** Hosts on one link reach each other's pods by routes, without tunnels. */
  readonly directRouting: boolean
  readonly family: LabFamily
  /** With family `ipv4` pods have IPv6 addresses as well; their packets use the tunnels over IPv4. */
  readonly ipv6: boolean
  /** Firewall rules in nftables form. */
  readonly nftables: boolean
  /** True if the leases are in an etcd on host1. Default: in a directory. */
  readonly etcd?: boolean
  /** Outer UDP checksums of kernel hosts. */
  readonly udpChecksum: boolean
  /** Arguments added to each daemon's command line. */
  readonly daemonArguments: readonly string[]
  /** `main.js` of another build, which runs the daemons; default: this program. */
  readonly daemonProgram?: string
  /** Added to the number of a host in its IPv4 subnet and underlay address; each octet must stay below 254. */
  readonly addressOffsets?: { readonly subnet: number; readonly underlay: number }
}

export const LAB_DEFAULTS: LabOptions = {
  name: 'lab',
  hosts: 3,
  pods: 2,
  kernel: [],
  auto: [],
  backend: 'vxlan',
  underlay: 'veth',
  direct: false,
  routed: [],
  directRouting: false,
  family: 'ipv4',
  ipv6: false,
  nftables: false,
  udpChecksum: true,
  daemonArguments: [],
}

/** Returns the words that choose a lab in a printed command. The lab with the default name needs none, even beside other labs. */
export function labFlag(name: string, flag: '--name' | '--lab' = '--name'): string[] {
  return name === LAB_DEFAULTS.name ? [] : [flag, name]
}

export interface HostPlan {
  /** `host1`; also the name of its port on the switch. */
  readonly name: string
  readonly namespace: string
  readonly dataplane: DataplaneKind
  /** Address of its `eth0`: the IPv6 one where there is no IPv4. */
  readonly underlayAddress: string
  /** Router to the other link, or that of the cloud; `null` in a lab without a router. */
  readonly router: string | null
  /** IPv6 address of its `eth0`; `null` in a lab over IPv4. */
  readonly underlayIpv6: string | null
  /** IPv4 subnet that its daemon is made to request, so that an address shows its host; `null` without IPv4. */
  readonly subnet: Ipv4Prefix | null
  /** IPv6 subnet that its daemon is made to request; `null` without IPv6. */
  readonly ipv6Subnet: Ipv6Prefix | null
}

export interface PodPlan {
  /** `pod1.2`: the second pod of host1; also the name of its port on the bridge. */
  readonly name: string
  readonly namespace: string
  readonly host: string
  /** 1 for the first pod of its host. */
  readonly number: number
}

export interface LabPlan {
  readonly name: string
  readonly network: Ipv4Prefix | null
  readonly ipv6Network: Ipv6Prefix | null
  /** `null` with `direct`. */
  readonly switchNamespace: string | null
  /** The cloud whose router the switch is; `null` without one. */
  readonly cloud: CloudType | null
  readonly hosts: readonly HostPlan[]
  readonly pods: readonly PodPlan[]
}

/** Every namespace of a lab starts with this and the lab's name. */
const NAMESPACE_PREFIX = 'flannelette-'
export const UNDERLAY_INTERFACE = 'eth0'
export const UNDERLAY_PREFIX_LENGTH = 24
/** Links of the hosts: the second one for hosts behind the router. */
const LINKS = [parseIpv4('192.168.56.0') ?? 0, parseIpv4('192.168.57.0') ?? 0] as const
/** The bridge of each link; both are in one namespace, which is the router between the links. */
export const SWITCHES: readonly string[] = ['switch', 'switch2']
/** host1 has `.11`. */
const FIRST_HOST = 10
const ROUTER = 1
export const UNDERLAY_IPV6_PREFIX_LENGTH = 64
const UNDERLAY_IPV6_BASE = parseIpv6('fd00:192:168:56::') ?? 0n
const NETWORK: Ipv4Prefix = { address: parseIpv4('10.244.0.0') ?? 0, length: 16 }
const IPV6_NETWORK: Ipv6Prefix = { address: parseIpv6('fd00:10:244::') ?? 0n, length: 48 }
const IPV6_SUBNET_LENGTH = 64
const NAME = /^[a-z][a-z0-9]{0,15}$/
const MAX_HOSTS = 100
const MAX_PODS = 50

/** @throws FlanneletteError `usage` with the name of the wrong option */
export function planLab(options: LabOptions): LabPlan {
  checkOptions(options)
  const hasIpv4 = options.family !== 'ipv6'
  const overIpv6 = options.family !== 'ipv4'
  const podsHaveIpv6 = overIpv6 || options.ipv6
  const offsets = options.addressOffsets ?? { subnet: 0, underlay: 0 }
  const { cloud } = LAB_BACKEND_ROWS[options.backend]
  const hosts: HostPlan[] = []
  const pods: PodPlan[] = []
  for (let number = 1; number <= options.hosts; number++) {
    const name = `host${number}`
    const link = options.routed.includes(name) ? LINKS[1] : LINKS[0]
    // host1 has `fd00:192:168:56::11` and `fd00:10:244:1::/64`.
    const underlayIpv6 = formatAddress(UNDERLAY_IPV6_BASE + BigInt(0x10 + number))
    const ipv6Base = IPV6_NETWORK.address + (BigInt(number) << BigInt(128 - IPV6_SUBNET_LENGTH))
    hosts.push({
      name,
      namespace: namespaceOf(options.name, name),
      dataplane: dataplaneOf(name, options),
      underlayAddress: hasIpv4 ? formatIpv4(link + FIRST_HOST + offsets.underlay + number) : underlayIpv6,
      underlayIpv6: overIpv6 ? underlayIpv6 : null,
      router: options.routed.length === 0 && cloud === null ? null : formatIpv4(link + ROUTER),
      subnet: hasIpv4 ? { address: NETWORK.address + (offsets.subnet + number) * 256, length: 24 } : null,
      ipv6Subnet: podsHaveIpv6 ? { address: ipv6Base, length: IPV6_SUBNET_LENGTH } : null,
    })
    for (let pod = 1; pod <= options.pods; pod++) {
      const podName = `pod${number}.${pod}`
      pods.push({ name: podName, namespace: namespaceOf(options.name, podName), host: name, number: pod })
    }
  }
  const switchNamespace = options.direct ? null : namespaceOf(options.name, 'switch')
  return {
    name: options.name,
    network: hasIpv4 ? NETWORK : null,
    ipv6Network: podsHaveIpv6 ? IPV6_NETWORK : null,
    switchNamespace,
    cloud,
    hosts,
    pods,
  }
}

function dataplaneOf(host: string, { kernel, auto }: LabOptions): DataplaneKind {
  if (auto.includes(host)) return 'auto'
  return kernel.includes(host) ? 'kernel' : 'userspace'
}

function checkOptions(options: LabOptions): void {
  const { name, hosts, pods, kernel, auto, direct, routed, family, ipv6, udpChecksum } = options
  checkLabName(name)
  checkBackend(options)
  if (Object.keys(options.backendKeys ?? {}).some((key) => key.toLowerCase() === 'type')) {
    throw usageError('--backend-keys cannot set Type', 'Set the type with --backend.')
  }
  if (family !== 'ipv4' && ipv6) {
    throw usageError(
      `--family ${family} runs the tunnels over IPv6, but --ipv6 carries the pods' IPv6 in tunnels over IPv4`,
      'Use only one of the two flags.',
    )
  }
  checkCount('--hosts', hosts, 1, MAX_HOSTS)
  checkCount('--pods', pods, 0, MAX_PODS)
  checkHosts('--kernel', kernel, hosts)
  checkHosts('--auto', auto, hosts)
  checkHosts('--routed', routed, hosts)
  const both = kernel.find((host) => auto.includes(host))
  if (both !== undefined)
    throw usageError(`--kernel and --auto both name ${both}`, `List ${both} in only one of the two flags.`)
  if (!udpChecksum && kernel.length + auto.length === 0) {
    throw usageError(
      "--udp-checksum off applies only to hosts that use the kernel's VXLAN device",
      'List a host in --kernel or --auto, or leave out --udp-checksum.',
    )
  }
  checkRoutes(options)
  if (direct && hosts !== 2)
    throw usageError(
      `--direct joins exactly two hosts, but this lab would have ${hosts}`,
      'Add --hosts 2, or leave out --direct.',
    )
}

function checkBackend(options: LabOptions): void {
  const { backend, family } = options
  if (options.routed.length > 0 && LAB_BACKEND_ROWS[backend].carrier === 'routes') {
    throw usageError(
      `--backend ${backend} needs all hosts on one link, but --routed puts hosts behind a router that has no route to pods`,
      'Use --backend vxlan --direct-routing, which tunnels only the traffic that crosses the router.',
    )
  }
  const needs: [isGiven: boolean, option: string, has: (row: LabBackendRow) => boolean][] = [
    [options.kernel.length > 0, '--kernel', (row) => row.forwarders.includes('kernel')],
    [family !== 'ipv4', `--family ${family}`, (row) => row.families.includes('ipv6')],
    [options.ipv6, '--ipv6', (row) => row.nextHop === 'vtep-mac'],
    [options.directRouting, '--direct-routing', (row) => row.hasDirectRouting],
    [options.direct, '--direct', (row) => row.cloud === null],
  ]
  for (const [isGiven, option, has] of needs) {
    if (!isGiven || has(LAB_BACKEND_ROWS[backend])) continue
    const others = LAB_BACKENDS.filter((other) => has(LAB_BACKEND_ROWS[other]))
    const remedy = `Leave out ${option}, or use one of these backends: ${others.join(', ')}.`
    throw usageError(`${option} cannot be combined with --backend ${backend}`, remedy)
  }
}

function checkRoutes({ direct, routed, family }: LabOptions): void {
  if (routed.length === 0) return
  if (direct) throw usageError('--direct cannot be combined with --routed', 'Use only one of the two flags.')
  if (family === 'ipv4') return
  throw usageError(
    `--routed cannot be combined with --family ${family}, because the lab's router carries IPv4 only`,
    'Use only one of the two flags.',
  )
}

function checkHosts(option: string, names: readonly string[], hosts: number): void {
  for (const [index, name] of names.entries()) {
    if (names.indexOf(name) < index) throw usageError(`${option} names ${name} twice`, 'List each host only once.')
    const number = /^host([1-9]\d*)$/.exec(name)?.[1]
    if (number === undefined || Number(number) > hosts) {
      throw usageError(
        `${option} names "${name}", which this lab does not have`,
        `Use the names host1 to host${hosts}.`,
      )
    }
  }
}

/** The name becomes part of paths and namespaces. @throws FlanneletteError `usage` */
export function checkLabName(name: string): void {
  if (NAME.test(name)) return
  throw usageError(
    `the lab name "${name}" is not valid`,
    'Use up to 16 lower-case letters and digits, and start with a letter.',
  )
}

function namespaceOf(lab: string, member: string): string {
  return `${NAMESPACE_PREFIX}${lab}-${member}`
}

/** Returns whether a namespace belongs to the lab of that name, and not to one whose name has the same beginning. */
export function belongsToLab(namespace: string, lab: string): boolean {
  const prefix = namespaceOf(lab, '')
  return namespace.startsWith(prefix) && /^(switch|host\d+|pod\d+\.\d+)$/.test(namespace.slice(prefix.length))
}

/** Each link of a lab with a router, as a prefix, and the router's address on it. */
export function routedLinks(): { readonly link: string; readonly router: string }[] {
  return LINKS.map((link) => ({
    link: formatPrefix({ address: link, length: UNDERLAY_PREFIX_LENGTH }),
    router: formatIpv4(link + ROUTER),
  }))
}

export const ETCD_PORT = 2379

export function etcdUrlOf({ hosts }: LabPlan): string {
  return `http://${withPort(hosts[0]!.underlayAddress, ETCD_PORT)}`
}

export function networkConfigJson(
  { network, ipv6Network }: LabPlan,
  options: Pick<LabOptions, 'backend' | 'backendKeys' | 'nftables' | 'family' | 'directRouting'>,
): string {
  const { backend, backendKeys, nftables, family, directRouting } = options
  const routing = directRouting ? { DirectRouting: true } : {}
  const settings = { Type: backend, ...LAB_BACKEND_ROWS[backend].settings, ...routing, ...backendKeys }
  const ipv6OverIpv4 = ipv6Network !== null && family === 'ipv4'
  const config = {
    ...(network === null ? { EnableIPv4: false } : { Network: formatPrefix(network) }),
    ...(ipv6Network === null ? {} : { EnableIPv6: true, IPv6Network: formatPrefix(ipv6Network) }),
    Backend: ipv6OverIpv4 ? { ...settings, IPv6OverIPv4: true } : settings,
  }
  return `${JSON.stringify(nftables ? { ...config, EnableNFTables: true } : config)}\n`
}
