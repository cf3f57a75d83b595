// Decodes the `Backend` object of the network config, with flannel's names and defaults: one decoder for each type that
// this version runs, and a remedy for each type that it does not run.
import { asConfigError, type ConfigError, invalid } from './config-error.ts'
import type { FieldKinds, JsonFields } from './json-fields.ts'
import { type Encapsulation, overheadBytes, smallestOverlayBytes } from './mtu.ts'
import type { BackendType, ConfigNotice, NetworkConfig } from './network-config.ts'

/** Address families of the underlay that carry tunnels. `dual`: one tunnel and one device per family. */
export type UnderlayFamilies = 'ipv4' | 'ipv6' | 'dual'

/** A backend without a tunnel. */
export type PlainBackend =
  /** Routes connect the nodes. */
  | { readonly type: 'host-gw' }
  /** The node acquires a lease and does nothing else. */
  | { readonly type: 'alloc' }
  /** Commands of the operator connect the nodes. */
  | { readonly type: 'extension'; readonly commands: ExtensionCommands }

/** Commands of the `extension` backend; `null` for a missing command. */
export interface ExtensionCommands {
  /** Runs before the lease is acquired: its output becomes the lease's backend data. */
  readonly preStartup: string | null
  /** Runs once the lease is acquired. */
  readonly postStartup: string | null
  /** Runs for each peer that joins. */
  readonly subnetAdd: string | null
  /** Runs for each peer that leaves. */
  readonly subnetRemove: string | null
  /** `Shell`, a key that flannel does not have: `/bin/sh -c` runs the commands. */
  readonly shell: boolean
}

export interface BackendConfig {
  readonly encapsulation: Encapsulation
  /** The type as leases name it: flannel's `udp` and `alloc` backends leave it empty. */
  readonly leaseType: string
  readonly underlay: UnderlayFamilies
  /**
   * Name of the overlay device, as flannel names it; with `dual` that of the tunnel over IPv4; empty without a tunnel.
   */
  readonly deviceName: string
  /** With `dual` the device of the tunnel over IPv6, else `null`. */
  readonly ipv6DeviceName: string | null
  /** 1 to 16777215; 0 for a backend without VNI. */
  readonly vni: number
  /** UDP port, 1 to 65535, equal on all nodes; 0 for a backend without a port. */
  readonly port: number
  /** Underlay MTU in bytes; `null` to use that of the interface. */
  readonly mtuBytes: number | null
  /** `DirectRouting`: peers on the same link are reached by routes, without the tunnel. Default: no. */
  readonly directRouting?: boolean
  /** Set for a backend without a tunnel. */
  readonly plain?: PlainBackend
  /** `GBP`: packet marks cross the tunnel. Default: no. */
  readonly groupPolicy?: boolean
  /** `Learning`: the kernel's device learns MACs. Default: no. */
  readonly learning?: boolean
  /** Sentences for the operator, each of which begins with the key in question. */
  readonly notices: readonly ConfigNotice[]
}

/**
 * Key that sends IPv6 packets of pods through the IPv4 tunnel, with its device, MAC and port. flannel does not have it.
 */
const IPV6_KEY = 'IPv6OverIPv4'

/** Keys of each backend that this version runs. */
export const BACKEND_KEYS = {
  vxlan: {
    Type: 'string',
    VNI: 'integer',
    Port: 'integer',
    MTU: 'integer',
    GBP: 'boolean',
    Learning: 'boolean',
    DirectRouting: 'boolean',
    [IPV6_KEY]: 'boolean',
  },
  udp: { Type: 'string', Port: 'integer' },
  'host-gw': { Type: 'string' },
  alloc: { Type: 'string' },
  extension: {
    Type: 'string',
    PreStartupCommand: 'string',
    PostStartupCommand: 'string',
    SubnetAddCommand: 'string',
    SubnetRemoveCommand: 'string',
    Shell: 'boolean',
  },
} as const satisfies Partial<Record<BackendType, FieldKinds>>

/**
 * Decodes the config's backend. @throws FlanneletteError `config-invalid` for a type that this version does not run, a
 * value out of range, or an option that would silently lose packets here
 */
export function decodeBackend(config: NetworkConfig): BackendConfig {
  const { backendType, backend } = config
  if (backendType === 'udp') return udpBackend(config)
  if (backendType === 'host-gw') return withoutTunnel(config, { type: 'host-gw' })
  if (backendType === 'alloc') return withoutTunnel(config, { type: 'alloc' })
  if (backendType !== 'vxlan' && backendType !== 'extension') throw unsupported(backendType)
  if (backend === null) throw invalid('Backend', 'is missing')
  const decode = backendType === 'vxlan' ? vxlanBackend : extensionBackend
  return asConfigError(() => decode(config, backend), 'Backend')
}

const ENCRYPTION =
  'connect the hosts by separate WireGuard or IPsec tunnels, use "vxlan" over them and lower Backend.MTU by their overhead; or run flanneld on this network'

/** Remedies for the types that this version does not run. */
const REMEDIES: Readonly<Partial<Record<BackendType, string>>> = {
  wireguard: ENCRYPTION,
  ipsec: ENCRYPTION,
  ipip: 'use "vxlan", which works wherever ipip does and adds 30 bytes more, or run flanneld on this network',
  'tencent-vpc':
    'use "alloc" with the cloud controller that writes its routes, use "vxlan", or run flanneld on this network',
}

function unsupported(type: BackendType): ConfigError {
  const remedy = REMEDIES[type] ?? 'use "vxlan", "host-gw", "udp", "alloc" or "extension"'
  return invalid('Backend.Type', `"${type}" is not supported: flannelette does not run this backend`, remedy)
}

/** Returns a config without device and port; the pods' MTU is that of the interface. */
function withoutTunnel(
  config: NetworkConfig,
  plain: PlainBackend,
  notices: readonly ConfigNotice[] = [],
): BackendConfig {
  const isAlloc = plain.type === 'alloc'
  return {
    encapsulation: 'none',
    leaseType: isAlloc ? '' : plain.type,
    // A lease of `alloc` contains one address of its host; the other backends use both.
    underlay: underlayOf(config, isAlloc && config.ipv4 !== null),
    deviceName: '',
    ipv6DeviceName: null,
    vni: 0,
    port: 0,
    mtuBytes: null,
    plain,
    notices,
  }
}

/** IPv6 packets go between IPv6 addresses of hosts, as with flannel, unless IPv6OverIPv4 is set. */
function underlayOf({ ipv4, ipv6 }: NetworkConfig, ipv6OverIpv4: boolean): UnderlayFamilies {
  if (ipv6 === null) return 'ipv4'
  if (ipv4 !== null) return ipv6OverIpv4 ? 'ipv4' : 'dual'
  if (!ipv6OverIpv4) return 'ipv6'
  throw invalid(`Backend.${IPV6_KEY}`, 'is true, but EnableIPv4 is false: there is no IPv4 tunnel', 'leave it out')
}

/** flannel's default; Linux has no default port for it. */
const DEFAULT_UDP_PORT = 8285

/** The plain UDP backend has a port and no other option. flannel has no `MTU` key for it. */
function udpBackend({ backend, ipv4, ipv6 }: NetworkConfig): BackendConfig {
  const why = '"udp" carries IPv4 only'
  if (ipv4 === null) {
    const add = 'add for example "Backend": {"Type": "vxlan"}'
    if (backend === null) throw invalid('Backend', `is missing, and flannel's default ${why}`, add)
    throw invalid('EnableIPv6', `without IPv4 needs another Backend: ${why}`, 'use Backend.Type "vxlan"')
  }
  const message = `EnableIPv6 gives pods IPv6 addresses, but no tunnel between nodes: ${why}`
  return {
    encapsulation: 'udp',
    leaseType: '',
    underlay: 'ipv4',
    deviceName: 'flannel0',
    ipv6DeviceName: null,
    vni: 0,
    port: backend === null ? DEFAULT_UDP_PORT : asConfigError(() => portOf(backend, DEFAULT_UDP_PORT), 'Backend'),
    mtuBytes: null,
    notices: ipv6 === null ? [] : [{ field: 'EnableIPv6', message }],
  }
}

function portOf(fields: JsonFields, standard: number): number {
  const port = fields.get('Port', 'integer') || standard
  if (port < 1 || port > 65535) throw fields.refusal('Port', 'must be 1 to 65535')
  return port
}

/** flannel's (and Linux's) VXLAN port; IANA's 4789 is not the default. */
const DEFAULT_VXLAN_PORT = 8472

function vxlanBackend(config: NetworkConfig, fields: JsonFields): BackendConfig {
  const given = fields.all(BACKEND_KEYS.vxlan)
  const vni = given.VNI ?? 1
  const port = portOf(fields, DEFAULT_VXLAN_PORT)
  if (vni < 1 || vni > 0xffffff) throw fields.refusal('VNI', 'must be 1 to 16777215')
  const hasIpv6 = config.ipv6 !== null
  const underlay = underlayOf(config, given[IPV6_KEY] === true)
  const mtuBytes = given.MTU || null
  const least = smallestOverlayBytes(hasIpv6) + overheadBytes('vxlan', underlay !== 'ipv4')
  if (mtuBytes !== null && (mtuBytes < least || mtuBytes > 65535)) {
    const why = hasIpv6 ? ': IPv6 needs 1280 inside' : ''
    throw fields.refusal('MTU', `must be the underlay's MTU, ${least} to 65535, or left out${why}`)
  }
  const notices: ConfigNotice[] = []
  if (given.GBP === true) {
    notices.push(noticeOn('GBP', 'needs --dataplane kernel or auto: only the kernel can read packet marks'))
  }
  if (given[IPV6_KEY] === true && !hasIpv6) notices.push(noticeOn(IPV6_KEY, 'has no effect without EnableIPv6'))
  if (given.Learning === true) {
    notices.push(
      noticeOn('Learning', 'has an effect with the kernel dataplane only, and is not needed: leases contain every MAC'),
    )
  }
  return {
    encapsulation: 'vxlan',
    leaseType: 'vxlan',
    underlay,
    deviceName: underlay === 'ipv6' ? vxlanIpv6DeviceName(vni) : vxlanDeviceName(vni),
    ipv6DeviceName: underlay === 'dual' ? vxlanIpv6DeviceName(vni) : null,
    vni,
    port,
    mtuBytes,
    directRouting: given.DirectRouting ?? false,
    groupPolicy: given.GBP ?? false,
    learning: given.Learning ?? false,
    notices,
  }
}

/** IFNAMSIZ − 1, netdevice(7). */
const MAX_NAME_LENGTH = 15

/**
 * Returns `flannel.<VNI>` as flannel names the device. From VNI 10,000,000 on that name is too long for Linux; then the
 * number is written in hex after an `x`.
 */
export function vxlanDeviceName(vni: number): string {
  const name = `flannel.${vni}`
  return name.length <= MAX_NAME_LENGTH ? name : `flannel.x${vni.toString(16)}`
}

/**
 * Returns `flannel-v6.<VNI>`, the device of the tunnel over IPv6. Too long from VNI 10,000 on; then in hex as above.
 */
export function vxlanIpv6DeviceName(vni: number): string {
  const name = `flannel-v6.${vni}`
  return name.length <= MAX_NAME_LENGTH ? name : `flan-v6.x${vni.toString(16)}`
}

/** Keys of the commands, in the order in which the commands run. */
export const COMMAND_KEYS = {
  preStartup: 'PreStartupCommand',
  postStartup: 'PostStartupCommand',
  subnetAdd: 'SubnetAddCommand',
  subnetRemove: 'SubnetRemoveCommand',
} as const

/** Syntax that only a shell interprets, with its name. A lone `&`, `*` or `~` is too often a plain argument. */
const SHELL_SYNTAX: readonly (readonly [RegExp, string])[] = [
  [/["']/, 'quotes'],
  [/;/, '";"'],
  [/&&/, '"&&"'],
  [/\|/, '"|"'],
  [/[<>]/, '"<" or ">"'],
  [/`|\$\(/, 'a command inside the command'],
  [/\\/, 'a backslash'],
  [/^\s*(export|cd|if|for|while|set|source|eval|exec)\s/, 'a word of the shell'],
  [/^\s*\w+=/, 'an assignment'],
]

/** flannel starts no shell: it splits commands at white space and inserts variables. A notice names shell syntax. */
function extensionBackend(config: NetworkConfig, fields: JsonFields): BackendConfig {
  const given = fields.all(BACKEND_KEYS.extension)
  const shell = given.Shell ?? false
  const commandOf = (key: (typeof COMMAND_KEYS)[keyof typeof COMMAND_KEYS]) => given[key]?.trim() || null
  const commands: ExtensionCommands = {
    preStartup: commandOf(COMMAND_KEYS.preStartup),
    postStartup: commandOf(COMMAND_KEYS.postStartup),
    subnetAdd: commandOf(COMMAND_KEYS.subnetAdd),
    subnetRemove: commandOf(COMMAND_KEYS.subnetRemove),
    shell,
  }
  const notices = Object.values(COMMAND_KEYS).flatMap((key) => {
    const text = commandOf(key) ?? ''
    const found = SHELL_SYNTAX.filter(([pattern]) => pattern.test(text)).map(([, name]) => name)
    if (shell || found.length === 0) return []
    const problem = `holds ${found.join(', ')}: they are plain characters without a shell, as with flannel`
    return [noticeOn(key, `${problem}; put the command into a script, or set Backend.Shell to true`)]
  })
  return withoutTunnel(config, { type: 'extension', commands }, notices)
}

function noticeOn(key: string, clause: string): ConfigNotice {
  return { field: `Backend.${key}`, message: `Backend.${key} ${clause}` }
}
