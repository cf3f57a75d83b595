// The options of `flannelette run` after parsing: checked values, units in the names.
import { isIP } from 'node:net'
import {
  containsAddress,
  isUnicast,
  NON_UNICAST_IPV6_PREFIXES,
  type OperatorSettings,
  type Prefix,
  parseIpPrefix,
  parseIpv4,
  parseIpv6,
  type UnderlayAddress,
  type WorkerDriver,
} from '../../dataplane/index.ts'
import { FlanneletteError, usageError } from '../base/errors.ts'
import { isHostName } from '../base/host-name.ts'
import { formatLimit } from '../base/input-limits.ts'
import type { LogFormat } from '../base/log-line.ts'
import { type EtcdOptions, etcdOptions } from './etcd-options.ts'
import { type Flag, KUBERNETES_FLAGS } from './flag-table.ts'
import { type FlagSetting, type FlagValues, type GivenValue, hasDefaultValue } from './flag-values.ts'
import { type KubernetesOptions, kubernetesOptions } from './kubernetes-options.ts'
import { type WireguardOptions, wireguardOptions } from './wireguard-options.ts'

export type DataplaneKind = 'userspace' | 'kernel' | 'auto'

interface UserspaceSettings extends OperatorSettings {
  /** False if peers may send only to this node's subnets. */
  readonly peerTransit: boolean
}

export interface ListenAddress {
  /** An IP address. */
  readonly host: string
  readonly port: number
}

/** Selection of the underlay interface; without any option: the interface of the default route. */
export interface UnderlayOptions {
  /** Names or addresses; the first usable one is taken. */
  readonly ifaces: readonly string[]
  /** Patterns for an address, else for a name; after `ifaces`. */
  readonly ifaceRegexes: readonly RegExp[]
  /** Evaluated after `ifaceRegexes`. */
  readonly ifaceCanReach?: UnderlayAddress
  /** IPv4 address that peers send to, unsigned 32-bit. Without the options above it also selects the interface. */
  readonly publicIp?: number
  /** IPv6 address that peers send to, unsigned 128-bit. */
  readonly publicIpv6?: bigint
}

export interface RunOptions extends UnderlayOptions {
  /** `etcd`, `kubernetes`, or `file:DIR` */
  readonly store: string
  readonly etcd: EtcdOptions
  /** `null` with another store, beside which its flags may have any value. */
  readonly kubernetes: KubernetesOptions | null
  /** Absent: the name that the kernel has. */
  readonly hostName?: string
  readonly subnetFile: string
  /** Absent: the file is not written. */
  readonly dockerOptsFile?: string
  readonly stateDirectory: string
  /** Minutes before expiry at which the lease is renewed, 1 to 1439. */
  readonly renewMarginMinutes: number
  readonly ipMasq: boolean
  readonly ipMasqFullyRandom: boolean
  /** Destinations to which pods are not masqueraded, of both families. */
  readonly ipMasqExclude: readonly Prefix[]
  /** 1 to 86400. */
  readonly iptablesResyncSeconds: number
  readonly iptablesForwardRules: boolean
  /** `--peer-transit` */
  readonly allowsTransit: boolean
  readonly blackholeRoute: boolean
  /** 1 to 86400. */
  readonly cloudResyncSeconds: number
  /** Address of the health server; port 0 disables it. */
  readonly healthzIp: string
  readonly healthzPort: number
  /** Address of the metrics and health server; absent: it is disabled. */
  readonly metricsAddress?: ListenAddress
  /** Absent: the web page is not served. */
  readonly webListen?: ListenAddress
  readonly metricsPeers: boolean
  /** DNS names under which probes and metrics are served; lower case, without a final dot. */
  readonly httpAllowHosts: readonly string[]
  /** Silence of a peer after which it gets a keepalive, up to 3600; 0: no regular ones are sent. */
  readonly peerKeepaliveSeconds: number
  /** True if, without regular keepalives, a peer gets one before it is reported as silent. */
  readonly probesSilentPeers: boolean
  /** Path of the local socket; absent: in the state directory. */
  readonly apiSocket?: string
  readonly dataplane: DataplaneKind
  /** False if `dataplane` is the flag's default, which a backend may replace by `auto`. */
  readonly isDataplaneSet: boolean
  readonly userspace: UserspaceSettings
  /** True if the daemon replaces `userspace.workers` by a number that suits the CPUs of its host. */
  readonly autoWorkers: boolean
  readonly udpChecksum: boolean
  readonly wireguard: WireguardOptions
  /** Flags that were set and affect tunnels only: it is not known yet if the backend has one. */
  readonly tunnelFlags: readonly string[]
  /** Those of them that affect only tunnels over UDP. */
  readonly udpFlags: readonly string[]
  /** True if a running daemon is replaced. */
  readonly takeOver: boolean
  /** True if the daemon runs in the background; only with `takeOver`. */
  readonly detach: boolean
  /** True if the daemon is the child of a supervisor, which restarts it; implies a takeover. */
  readonly supervise: boolean
  /** Only with `supervise`; absent: the file is not written. */
  readonly readyFile?: string
  /** True if the running daemon applies a changed network config. Under a supervisor a rollout does that. */
  readonly appliesConfig: boolean
  /** True if the daemon may run the commands of the network config. */
  readonly allowsExtension: boolean
  readonly onExit: 'keep' | 'remove'
  readonly logFormat: LogFormat
  readonly verbose: boolean
  /** Notices for the operator: flags without effect, overruled variables. */
  readonly notices: readonly string[]
}

/** Decodes all flags together. @throws FlanneletteError `usage` */
export function runOptions(values: FlagValues): RunOptions {
  const userspace = operatorSettings(values)
  if (userspace.outerDf === 'set') refuseOuterDf(values.choice<DataplaneKind>('dataplane'), userspace.driver)
  refuseStartFlags(values)
  const store = storeOf(values)
  const etcd = etcdOptions(values)
  const metrics = values.last('metrics-address')
  const web = values.last('web-listen')
  return {
    store,
    etcd,
    kubernetes: store === 'kubernetes' ? kubernetesOptions(values) : null,
    ...underlayOptions(values),
    ...hostNameOption(values),
    subnetFile: values.text('subnet-file'),
    ...(values.last('docker-opts-file') === null ? {} : { dockerOptsFile: values.text('docker-opts-file') }),
    stateDirectory: values.text('state-dir'),
    renewMarginMinutes: values.integer('subnet-lease-renew-margin'),
    ipMasq: values.boolean('ip-masq'),
    ipMasqFullyRandom: !values.boolean('ip-masq-fully-random-disable'),
    ipMasqExclude: values.list('ip-masq-exclude').map(parseExclusion),
    iptablesResyncSeconds: values.integer('iptables-resync'),
    iptablesForwardRules: values.boolean('iptables-forward-rules'),
    allowsTransit: values.boolean('peer-transit'),
    blackholeRoute: values.boolean('ip-blackhole-route'),
    cloudResyncSeconds: values.integer('cloud-resync'),
    healthzIp: addressText(values.last('healthz-ip')),
    healthzPort: values.integer('healthz-port'),
    ...(metrics === null ? {} : { metricsAddress: parseListenAddress(metrics) }),
    ...(web === null ? {} : { webListen: parseListenAddress(web) }),
    metricsPeers: values.text('metrics-peers') === 'on',
    httpAllowHosts: values.list('http-allow-host').map(parseHostName),
    peerKeepaliveSeconds: values.integerUnlessAuto('peer-keepalive') ?? 0,
    probesSilentPeers: values.text('peer-keepalive') === 'auto',
    ...(values.last('api-socket') === null ? {} : { apiSocket: values.text('api-socket') }),
    dataplane: values.choice('dataplane'),
    isDataplaneSet: values.isGiven('dataplane'),
    userspace,
    autoWorkers: values.text('workers') === 'auto' && hasOwnThreads(userspace.driver),
    udpChecksum: values.text('udp-checksum') === 'on',
    wireguard: wireguardOptions(values),
    tunnelFlags: settingsOfTunnel(values).map(({ source }) => source),
    udpFlags: settingsOfTunnel(values).flatMap(({ flag, source }) => (UDP_FLAGS.includes(flag.name) ? source : [])),
    takeOver: values.boolean('take-over'),
    detach: values.boolean('detach'),
    supervise: values.boolean('supervise'),
    ...(values.last('ready-file') === null ? {} : { readyFile: values.text('ready-file') }),
    appliesConfig: values.boolean('apply-config') && !values.boolean('supervise'),
    allowsExtension: values.boolean('allow-extension'),
    onExit: values.choice('on-exit'),
    logFormat: values.choice('log-format'),
    verbose: values.integer('v') > 0,
    notices: [...values.notices, ...flagsWithoutEffect(values, etcd)],
  }
}

function refuseStartFlags(values: FlagValues): void {
  if (values.boolean('detach') && !values.boolean('take-over')) {
    throw usageError('--detach needs --take-over', 'Add --take-over, or remove --detach.')
  }
  if (values.boolean('detach') && values.boolean('supervise')) {
    throw usageError('--detach contradicts --supervise', 'Remove one of the two flags.')
  }
  if (values.last('ready-file') !== null && !values.boolean('supervise')) {
    throw usageError('--ready-file needs --supervise', 'Add --supervise, or remove --ready-file.')
  }
}

function storeOf(values: FlagValues): string {
  const store = values.text('store')
  if (!values.boolean('kube-subnet-mgr')) return store
  const isGiven = values.isGiven('store')
  if (!isGiven || store === 'kubernetes') return 'kubernetes'
  throw usageError(
    `${values.source('kube-subnet-mgr')} contradicts ${values.last('store')?.asWritten}`,
    'Remove one of the two flags.',
  )
}

/** The number that `auto` counts as in a takeover, in all releases. Adaptive source ports add to it (underlay-sockets.ts). */
export const AUTO_SOURCE_PORTS = 16

/** Returns whether a worker can choose the source port of a connection. With `plain`, flows move between the workers. */
export function tracksConnections(driver: WorkerDriver, workers: number): boolean {
  return driver === 'offload' || (driver !== 'raw' && workers === 1)
}

/** The settings of the userspace dataplane. @throws FlanneletteError `usage` */
function operatorSettings(values: FlagValues): UserspaceSettings {
  const driver = values.choice<WorkerDriver>('driver')
  const workers = values.integerUnlessAuto('workers') ?? 1
  refuseWorkersOf(driver, workers)
  const realtime = values.text('worker-priority') === 'realtime'
  const busyPollUs = values.integerUnlessAuto('busy-poll') ?? 0
  const sourcePorts = values.integerUnlessAuto('source-ports')
  if (realtime && busyPollUs > 0) {
    const both = `${values.source('busy-poll')} contradicts ${values.last('worker-priority')?.asWritten}`
    throw usageError(
      `${both}: a real-time worker that polls would leave the pods no time on its CPU`,
      'Remove one of the two flags.',
    )
  }
  return {
    driver,
    workers,
    warmUp: driver === 'offload' && values.boolean('warm-up'),
    realtime: realtime && hasOwnThreads(driver),
    busyPollUs: hasOwnThreads(driver) ? busyPollUs : 0,
    adaptivePolling: hasOwnThreads(driver) && !realtime && values.text('busy-poll') === 'auto',
    interruptModeration: driver === 'offload',
    sourcePorts: sourcePorts ?? AUTO_SOURCE_PORTS,
    sharesSourcePort: driver === 'offload' && workers === 1 && sourcePorts === null,
    adaptiveSourcePorts: sourcePorts === null && tracksConnections(driver, workers),
    udpGso: values.choice('udp-gso'),
    tunOffload: values.text('tun-offload') === 'on',
    tunnelGso: tunnelGsoOf(values),
    outerDf: values.choice('outer-df'),
    sourceCheck: values.choice('source-check'),
    sourceAllow: values.list('source-allow').map(parseCidr),
    peerTransit: !engineRefusesTransit(values),
  }
}

/** The engine cannot tell replies to this host from transit, so it only stands in for the access rules, and only on request. */
function engineRefusesTransit(values: FlagValues): boolean {
  return values.isGiven('peer-transit') && !values.boolean('peer-transit') && !values.boolean('iptables-forward-rules')
}

/** Returns a notice for each flag that was set and that other flags make ineffective. */
function flagsWithoutEffect(values: FlagValues, etcd: EtcdOptions): string[] {
  const given = values.settings.filter((setting) => setting.origin !== 'default' && setting.values.length > 0)
  return given.flatMap((setting) => {
    const why = whyIgnored(setting, values, etcd)
    return why === null ? [] : [`${setting.source} has no effect${why}`]
  })
}

const UDP_FLAGS = ['source-ports', 'udp-gso', 'udp-checksum', 'outer-df']
const TLS_FLAGS = ['etcd-keyfile', 'etcd-certfile', 'etcd-cafile']

/** Returns the reason as the end of the notice; `null` for a flag that has an effect. */
function whyIgnored(setting: FlagSetting, values: FlagValues, etcd: EtcdOptions): string | null {
  const { name, dataplane } = setting.flag
  const store = storeOf(values)
  const chosen = values.choice<DataplaneKind>('dataplane')
  if (dataplane !== undefined && chosen !== 'auto' && chosen !== dataplane) return ` with --dataplane ${chosen}`
  if (name === 'warm-up' && values.text('driver') !== 'offload') return ` with --driver ${values.text('driver')}`
  const isPacing =
    ['worker-priority', 'busy-poll'].includes(name) && !hasDefaultValue(setting) && values.text(name) !== '0'
  if (isPacing && !hasOwnThreads(values.choice('driver'))) return ` with --driver ${values.text('driver')}`
  if (name === 'peer-transit' && engineRefusesTransit(values) && values.text('source-check') === 'off') {
    return ' with --source-check off and --iptables-forward-rules=false'
  }
  if (name === 'apply-config' && values.boolean(name) && values.boolean('supervise')) return ' with --supervise'
  if (name === 'ip-masq-exclude' && !values.boolean('ip-masq')) return ' without --ip-masq'
  if (name.startsWith('etcd-') && store !== 'etcd') return ` with --store ${store}`
  const isOfKubernetes = KUBERNETES_FLAGS.includes(setting.flag) && !hasDefaultValue(setting)
  if (isOfKubernetes && store !== 'kubernetes') return ' without --kube-subnet-mgr'
  if (name === 'etcd-password' && etcd.username === null) return ' without --etcd-username'
  const usesTls = etcd.endpoints.some((endpoint) => endpoint.startsWith('https:'))
  return TLS_FLAGS.includes(name) && !usesTls ? ': no endpoint of etcd begins with https://' : null
}

/** Flags that were set and affect tunnels only; DF clear is the default without a tunnel as well. */
function settingsOfTunnel(values: FlagValues): FlagSetting[] {
  const chosen = values.choice<DataplaneKind>('dataplane')
  const counts = ({ name, dataplane }: Flag) => {
    if (name === 'outer-df') return values.text(name) === 'set'
    if (name === 'peer-keepalive') return (values.integerUnlessAuto(name) ?? 0) > 0
    return dataplane !== undefined && ['auto', dataplane].includes(chosen)
  }
  return values.settings.filter(({ flag, origin }) => origin !== 'default' && counts(flag))
}

function underlayOptions(values: FlagValues): UnderlayOptions {
  const canReach = values.last('iface-can-reach')
  const publicIp = values.last('public-ip')
  const publicIpv6 = values.last('public-ipv6')
  return {
    ifaces: values.list('iface').map(({ text }) => text),
    ifaceRegexes: values.list('iface-regex').map(parsePattern),
    ...(canReach === null ? {} : { ifaceCanReach: hostIpv4(canReach) ?? hostIpv6(canReach) ?? refuseHost(canReach) }),
    ...(publicIp === null ? {} : { publicIp: hostIpv4(publicIp) ?? refuseHost(publicIp, 'IPv4 ') }),
    ...(publicIpv6 === null ? {} : { publicIpv6: hostIpv6(publicIpv6) ?? refuseHost(publicIpv6, 'IPv6 ') }),
  }
}

function hostIpv4({ text }: GivenValue): number | null {
  const address = parseIpv4(text)
  return address === null || !isUnicast(address) ? null : address
}

/** Returns `null` for a link-local address, which is only valid together with an interface. */
function hostIpv6({ text }: GivenValue): bigint | null {
  const address = parseIpv6(text)
  const isHost = address !== null && !NON_UNICAST_IPV6_PREFIXES.some((prefix) => containsAddress(prefix, address))
  return isHost ? address : null
}

function refuseHost({ asWritten }: GivenValue, family = ''): never {
  throw usageError(
    `${asWritten} is not the ${family}address of a host`,
    `Use a unicast ${family}address, or remove the flag.`,
  )
}

/**
 * Parses a Go pattern as far as JavaScript supports it; `(?i)` in front is supported.
 * @throws FlanneletteError `usage`
 */
function parsePattern({ text, asWritten }: GivenValue): RegExp {
  const [, flags, pattern] = /^(?:\(\?([is]+)\))?([\s\S]*)$/.exec(text)!
  try {
    return new RegExp(pattern!, flags)
  } catch (cause) {
    const why = (cause as Error).message.replace(/^Invalid regular expression: /, '')
    throw new FlanneletteError('usage', `${asWritten} is not a valid regular expression: ${why}`, {
      remedy: 'Correct the regular expression.',
      cause,
    })
  }
}

/** `--healthz-ip`. @throws FlanneletteError `usage` */
function addressText(value: GivenValue | null): string {
  if (value === null) return '0.0.0.0'
  if (isIP(value.text) !== 0) return value.text
  throw usageError(`${value.asWritten} is not an IP address`, 'Use an address such as 127.0.0.1.')
}

/** Parses an address and a TCP port; `:9401` is on loopback. @throws FlanneletteError `usage` */
export function parseListenAddress(value: GivenValue): ListenAddress {
  const [, bracketed, plain, portText = ''] = /^(?:\[(.*)\]|([^:]*)):(\d{1,5})$/.exec(value.text) ?? []
  const host = (bracketed ?? plain ?? '') || '127.0.0.1'
  const port = Number(portText)
  if (port > 0 && port < 65_536 && isIP(host) !== 0) return { host, port }
  const remedy = 'Use ADDRESS:PORT, or :PORT to listen on loopback. The port is a number from 1 to 65535.'
  throw usageError(`${value.asWritten} is not an address to listen on`, remedy)
}

/** Returns whether the workers of a driver block in their threads; the other drivers need an event loop. */
function hasOwnThreads(driver: WorkerDriver): boolean {
  return driver === 'offload' || driver === 'plain'
}

function refuseWorkersOf(driver: WorkerDriver, workers: number): void {
  if (workers === 1 || hasOwnThreads(driver)) return
  throw usageError(
    `--driver ${driver} supports one worker, not ${workers}`,
    'Remove --workers, or use --driver offload.',
  )
}

/**
 * With DF set, pods must learn the largest size that passes. The kernel's VTEP does not inform pods, whose packets the
 * host forwards. The userspace dataplane needs the kernel's message about the packet that was too large: the kernel
 * does not send it for headers that raw sockets write, and Node reports it when the packet is gone.
 * @throws FlanneletteError `usage`
 */
function refuseOuterDf(dataplane: DataplaneKind, driver: WorkerDriver): void {
  if (dataplane !== 'userspace') {
    const message = `--outer-df set cannot be used with --dataplane ${dataplane}: the kernel would not tell pods that a packet is too large`
    throw usageError(message, 'Remove --outer-df, or use --dataplane userspace.')
  }
  if (driver === 'offload' || driver === 'plain') return
  throw usageError(
    `--driver ${driver} cannot set the Don't Fragment (DF) bit on tunnel packets`,
    'Remove --outer-df, or use --driver offload or plain.',
  )
}

function hostNameOption(values: FlagValues): Pick<RunOptions, 'hostName'> {
  const given = values.last('host-name')
  if (given === null) return {}
  if (isHostName(given.text)) return { hostName: given.text }
  const remedy = `Use a name of at most ${formatLimit('hostName')}, with only letters, digits, dots and hyphens. An IP address is not allowed.`
  throw usageError(`${given.asWritten} is not the name of a host`, remedy)
}

function parseHostName({ text, asWritten }: GivenValue): string {
  const name = /^([\w-]+(?:\.[\w-]+)*)\.?$/.exec(text)?.[1]
  if (name !== undefined) return name.toLowerCase()
  throw usageError(`${asWritten} is not a DNS name`, 'Use a name without scheme or port, such as node1.example.org.')
}

function parseExclusion(value: GivenValue): Prefix {
  const prefix = parseCidr(value)
  if (prefix.length > 0) return prefix
  throw usageError(`${value.asWritten} covers all addresses`, 'To turn masquerading off, remove --ip-masq instead.')
}

function parseCidr({ text, asWritten }: GivenValue): Prefix {
  const prefix = parseIpPrefix(text)
  if (prefix !== null) return prefix
  throw usageError(`${asWritten} is not a CIDR`, 'Use a prefix such as 10.8.0.0/16 or fd00:8::/64.')
}

function tunnelGsoOf(values: FlagValues): OperatorSettings['tunnelGso'] {
  if (values.text('tunnel-gso') === 'auto') return 'auto'
  return values.boolean('tunnel-gso') ? 'on' : 'off'
}
