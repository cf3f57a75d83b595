// Every flag of `flannelette run`, in groups. The command line, the environment, the help and
// `config show` are generated from this table. flannel's flags keep flannel's names and defaults.
import type { WorkerDriver } from '../../dataplane/index.ts'

export const DEFAULT_ETCD_ENDPOINTS = 'http://127.0.0.1:4001,http://127.0.0.1:2379'
export const DEFAULT_ANNOTATION_PREFIX = 'flannel.alpha.coreos.com'
export const DEFAULT_SUBNET_FILE = '/run/flannel/subnet.env'

/** The environment of the unit. */
export const DEFAULT_ENVIRONMENT_FILE = '/etc/default/flannelette'

/** Default state directory; several daemons on one host need one directory each. */
export const DEFAULT_STATE_DIRECTORY = '/var/lib/flannelette'

/** Where WireGuard's userspace programs put their sockets, and `wg` looks for them. */
export const WIREGUARD_SOCKET_DIRECTORY = '/var/run/wireguard'

/** I/O drivers of the userspace dataplane; the first one is the default. */
export const DRIVERS: [WorkerDriver, ...WorkerDriver[]] = ['offload', 'plain', 'dgram', 'raw']

export interface Flag {
  readonly name: string
  readonly kind: 'text' | 'list' | 'boolean' | 'integer' | 'choice'
  /** `flannel`: also read from `FLANNELD_*`. */
  readonly from: 'flannel' | 'own'
  readonly value: string
  /** Default as text; empty for none. */
  readonly default: string
  /** Help text: what the flag sets, the unit, and the default if `default` does not contain it. */
  readonly about: string
  /** For `choice`. */
  readonly choices?: readonly string[]
  /** For `integer`: both limits are allowed. */
  readonly range?: readonly [least: number, most: number]
  /** For `integer`: a smaller value counts as the lower limit, because flanneld runs with it. */
  readonly acceptsLess?: boolean
  /** For `integer` and `boolean`: the word `auto` is a value too. */
  readonly acceptsAuto?: boolean
  /** For `integer`, in the plural; absent for a plain number. `seconds` and `minutes` also accept `5s` and `2m`. */
  readonly unit?: string
  /** True if the value is never printed. */
  readonly secret?: boolean
  /** `none`: accepted with a warning and ignored. */
  readonly effect?: 'none'
  /** The only dataplane that uses it; absent if both do. */
  readonly dataplane?: 'userspace' | 'kernel'
}

type Details = Partial<Flag>

function rowsFrom(from: Flag['from']) {
  const text = (name: string, value: string, standard: string, about: string, more?: Details): Flag => {
    return { name, kind: 'text', from, value, default: standard, about, ...more }
  }
  return {
    text,
    list: (name: string, value: string, about: string, more?: Details) =>
      text(name, value, '', about, { kind: 'list', ...more }),
    toggle: (name: string, standard: boolean, about: string, more?: Details) =>
      text(name, 'true|false', String(standard), about, { kind: 'boolean', ...more }),
    integer: (
      name: string,
      value: string,
      standard: number | 'auto',
      range: [number, number],
      about: string,
      more?: Details,
    ) => text(name, value, String(standard), about, { kind: 'integer', range, ...more }),
    /** The first choice is the default. */
    choice: (name: string, value: string, choices: readonly [string, ...string[]], about: string, more?: Details) =>
      text(name, value, choices[0], about, { kind: 'choice', choices, ...more }),
  }
}

const flannel = rowsFrom('flannel')
const own = rowsFrom('own')
const USERSPACE = { dataplane: 'userspace' } as const
const KERNEL = { dataplane: 'kernel' } as const
const LENIENT = { acceptsLess: true } as const
const IGNORED = { effect: 'none' } as const

const STORE = [
  own.text('store', 'store', 'etcd', 'where leases and the network config are stored: etcd, kubernetes, or file:DIR'),
  own.text(
    'host-name',
    'text',
    '',
    'name under which peers show this node, except in Kubernetes (default: the hostname)',
  ),
  flannel.text(
    'etcd-endpoints',
    'urls',
    DEFAULT_ETCD_ENDPOINTS,
    'etcd servers as http://HOST:PORT or https://HOST:PORT, separated by commas',
  ),
  flannel.text('etcd-prefix', 'key', '/coreos.com/network', 'etcd key prefix for the network config and leases'),
  flannel.text('etcd-keyfile', 'path', '', 'private key of the etcd client certificate, PEM (default: none)'),
  flannel.text('etcd-certfile', 'path', '', 'etcd client certificate, PEM (default: none)'),
  flannel.text('etcd-cafile', 'path', '', "CA of etcd's certificate, PEM (default: the CAs of the system)"),
  flannel.text('etcd-username', 'name', '', 'etcd user (default: none)'),
  flannel.text(
    'etcd-password',
    'word',
    '',
    'password of the etcd user; prefer the environment variable, because flags are visible in the process list',
    { secret: true },
  ),
  flannel.integer(
    'subnet-lease-renew-margin',
    'minutes',
    60,
    [1, 1439],
    'minutes before expiry at which the lease is renewed (1-1439)',
    { unit: 'minutes' },
  ),
]

export const KUBERNETES_FLAGS = [
  flannel.toggle(
    'kube-subnet-mgr',
    false,
    'store leases in Node objects (same as --store kubernetes); set NODE_NAME to the name of this Node',
  ),
  flannel.text(
    'kube-api-url',
    'url',
    '',
    'URL of the API server (default: from the kubeconfig, or the in-cluster address)',
  ),
  flannel.text(
    'kubeconfig-file',
    'path',
    '',
    "kubeconfig with the server and credentials (default: the pod's service account)",
  ),
  flannel.text('kube-annotation-prefix', 'prefix', DEFAULT_ANNOTATION_PREFIX, 'prefix of the Node annotations'),
  flannel.text('net-config-path', 'path', '/etc/kube-flannel/net-conf.json', 'file with the network config'),
  flannel.toggle('set-node-network-unavailable', true, 'keep the node condition NetworkUnavailable up to date'),
]

const UNDERLAY = [
  flannel.list('iface', 'name|address', 'underlay interface (repeatable; the first usable interface wins)'),
  flannel.list(
    'iface-regex',
    'pattern',
    'select the underlay interface by a regular expression for its address, then for its name (repeatable)',
  ),
  flannel.text('iface-can-reach', 'address', '', 'use the interface that routes to this address as the underlay'),
  flannel.text('public-ip', 'address', '', 'IPv4 address that peers send to (default: the address of the interface)'),
  flannel.text('public-ipv6', 'address', '', 'IPv6 address that peers send to (default: the address of the interface)'),
]

const FILES = [
  flannel.text(
    'subnet-file',
    'path',
    DEFAULT_SUBNET_FILE,
    'file with the subnet and MTU of this node, for CNI plugins',
  ),
  own.text('docker-opts-file', 'path', '', 'file to which Docker options for this subnet are written (default: none)'),
  own.text(
    'state-dir',
    'path',
    DEFAULT_STATE_DIRECTORY,
    'directory for the MAC, the lease, the last known peers and status.json',
  ),
  own.toggle('take-over', false, 'replace the running daemon of the state directory without a gap in forwarding'),
  own.toggle('detach', false, 'with --take-over: run in the background, and return once the takeover is complete'),
  own.toggle(
    'supervise',
    false,
    'for containers: take over from the running daemon, restart the daemon if it dies or hangs, and idle once replaced',
  ),
  own.text('ready-file', 'path', '', 'with --supervise: file that exists while this daemon is ready (default: none)'),
  own.toggle(
    'apply-config',
    false,
    'apply a changed network config while running, unless this node would lose its subnet',
  ),
  own.toggle('allow-extension', false, 'run the commands that the network config names for the backend extension'),
  own.choice(
    'on-exit',
    'mode',
    ['keep', 'remove'],
    'whether the device, routes, rules and subnet file stay when the daemon stops',
  ),
]

const FIREWALL = [
  flannel.toggle('ip-masq', false, 'masquerade pod traffic that leaves the overlay network'),
  own.list(
    'ip-masq-exclude',
    'cidr',
    'do not masquerade traffic to these destinations, which need a route back to the pods (repeatable)',
  ),
  flannel.toggle('ip-masq-fully-random-disable', false, 'keep the source port when masquerading, if it is free'),
  flannel.integer(
    'iptables-resync',
    'seconds',
    5,
    [1, 86_400],
    'seconds between checks of firewall rules, blackhole route, subnet file and network config (1-86400)',
    { unit: 'seconds', ...LENIENT },
  ),
  flannel.toggle('iptables-forward-rules', true, 'add firewall rules that accept pod traffic and keep other hosts out'),
  flannel.toggle('ip-blackhole-route', false, "drop packets to addresses of this node's subnet that no pod has"),
  own.integer(
    'cloud-resync',
    'seconds',
    60,
    [1, 86_400],
    'seconds between checks of the aws-vpc or gce routes (1-86400); the interval grows above 100 nodes',
    { unit: 'seconds' },
  ),
]

const PROBES = [
  flannel.text('healthz-ip', 'address', '0.0.0.0', 'IP address of /healthz and /readyz'),
  flannel.integer(
    'healthz-port',
    'port',
    0,
    [0, 65_535],
    'TCP port of /healthz and /readyz; 0 or less: not served',
    LENIENT,
  ),
  own.text(
    'metrics-address',
    'address:port',
    '',
    'IP address and TCP port of /metrics, /healthz and /readyz; :PORT is on loopback (default: not served)',
  ),
  own.choice('metrics-peers', 'mode', ['on', 'off'], 'export separate metrics for each peer'),
  own.text(
    'web-listen',
    'address:port',
    '',
    'IP address and TCP port of the web page, whose URL is in web-url in the state directory; :PORT is on loopback (default: not served)',
  ),
  own.list(
    'http-allow-host',
    'name',
    'DNS name under which the web page is served, besides localhost and the host name (repeatable)',
  ),
  own.integer(
    'peer-keepalive',
    'seconds',
    'auto',
    [0, 3600],
    'probe a peer after this many seconds of silence (0-3600); auto: probe only peers that leave traffic unanswered; 0: no probes',
    { unit: 'seconds', acceptsAuto: true },
  ),
  own.text('api-socket', 'path', '', 'local socket for other commands (default: api.sock in the state directory)'),
]

const DATAPLANE = [
  own.choice(
    'dataplane',
    'kind',
    ['userspace', 'kernel', 'auto'],
    'what forwards packets; auto: the kernel if it can (the default for ipip and wireguard)',
  ),
  own.choice('driver', 'kind', DRIVERS, 'I/O driver of the userspace dataplane', USERSPACE),
  own.choice('udp-gso', 'mode', ['auto', 'on', 'off'], 'send several datagrams as one GSO batch', USERSPACE),
  own.choice('tun-offload', 'mode', ['on', 'off'], 'segmentation and checksum offload on the TUN device', USERSPACE),
  own.text(
    'tunnel-gso',
    'true|false|auto',
    'auto',
    'leave TCP segmentation to the kernel or network card (Linux 6.17); auto: under bulk traffic, where it is safe',
    { ...USERSPACE, kind: 'boolean', acceptsAuto: true },
  ),
  own.choice(
    'outer-df',
    'mode',
    ['clear', 'set'],
    "Don't Fragment bit of tunnel packets; set: pods get ICMP fragmentation-needed when they exceed the path MTU",
  ),
  own.choice('source-check', 'mode', ['strict', 'peer', 'off'], 'source check for received tunnel packets'),
  own.list(
    'source-allow',
    'cidr',
    'inner source addresses that the source check accepts from any peer (repeatable)',
    USERSPACE,
  ),
  own.toggle('peer-transit', false, 'let peers and their pods reach other networks through this node'),
  own.integer(
    'workers',
    'n',
    1,
    [1, 16],
    'threads that forward packets (1-16); auto: one for every two CPUs that the daemon may use, at most 8',
    { acceptsAuto: true, ...USERSPACE },
  ),
  own.choice(
    'worker-priority',
    'priority',
    ['normal', 'realtime'],
    'priority of the workers; realtime: run ahead of all normal processes, using at most 80 % of a CPU each',
    USERSPACE,
  ),
  own.integer(
    'busy-poll',
    'microseconds',
    'auto',
    [0, 1000],
    'microseconds for which a worker polls after a packet before it sleeps (0-1000); auto: poll only while polling measurably raises the request rate',
    { unit: 'microseconds', acceptsAuto: true, ...USERSPACE },
  ),
  own.toggle('warm-up', false, 'compile the packet path before forwarding; adds a second to the start', USERSPACE),
  own.integer(
    'source-ports',
    'n',
    'auto',
    [1, 256],
    'UDP source ports over which flows are hashed (1-256); auto: 128, and a TCP connection that times out moves to a different port; 1: the service port; above 1 with --driver raw: all local ports',
    { acceptsAuto: true, ...USERSPACE },
  ),
  own.choice('udp-checksum', 'mode', ['on', 'off'], 'outer UDP checksum of the kernel dataplane', KERNEL),
]

const WIREGUARD = [
  own.text(
    'wireguard-program',
    'program',
    'wireguard-go',
    'userspace WireGuard program, used if the kernel lacks WireGuard',
  ),
  own.text(
    'wireguard-key-file',
    'path',
    '',
    'private key, created if missing (default: WIREGUARD_KEY_FILE, else wgkey beside the subnet file)',
  ),
  own.text(
    'wireguard-socket-dir',
    'path',
    WIREGUARD_SOCKET_DIRECTORY,
    "directory for that program's sockets; a non-default directory needs CAP_SYS_ADMIN",
  ),
]

const LOGGING = [
  own.choice(
    'log-format',
    'format',
    ['auto', 'text', 'json', 'klog'],
    'log format; auto: text on a terminal, text with priorities and no timestamps under systemd, JSON elsewhere',
  ),
  flannel.integer('v', 'level', 0, [0, 1_000_000], 'log level; 0: info and above, 1 and above: also debug', LENIENT),
]

const COMPATIBILITY = [
  flannel.text('vmodule', 'pattern=level', '', 'no effect', IGNORED),
  flannel.text('log_backtrace_at', 'file:line', '', 'no effect', IGNORED),
]

export const FLAG_GROUPS: Readonly<Record<string, readonly Flag[]>> = {
  Store: STORE,
  Kubernetes: KUBERNETES_FLAGS,
  Underlay: UNDERLAY,
  Dataplane: DATAPLANE,
  WireGuard: WIREGUARD,
  'Firewall and routes': FIREWALL,
  'Files, start and stop': FILES,
  'Probes and metrics': PROBES,
  Logging: LOGGING,
  'Flannel compatibility': COMPATIBILITY,
}

export const FLAGS: readonly Flag[] = Object.values(FLAG_GROUPS).flat()

export function flagNames(pattern: RegExp): string[] {
  return FLAGS.map(({ name }) => name).filter((name) => pattern.test(name))
}

export const ETCD_FLAGS: readonly string[] = flagNames(/^etcd-/)

export function flagOf(name: string): Flag | undefined {
  return FLAGS.find((flag) => flag.name === name)
}

export const VARIABLE_PREFIX = /^(FLANNELETTE|FLANNELD)_/

/** Returns the variables of a flag, such as `FLANNELETTE_ETCD_ENDPOINTS`; the first one that is set counts. */
export function variablesOf({ name, from }: Flag): string[] {
  const prefixes = from === 'flannel' ? ['FLANNELETTE', 'FLANNELD'] : ['FLANNELETTE']
  return prefixes.map((prefix) => `${prefix}_${name.toUpperCase().replaceAll('-', '_')}`)
}
