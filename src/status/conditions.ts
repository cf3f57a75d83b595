// What can be wrong with a node. Conditions are to a node what drop reasons are to a packet: one table, whose key is what
// programs compare, and whose messages and remedies are for people. State, health, `status`, doctor, metrics, the
// log and docs/conditions.md are rendered from it. No code compares a message.
//
// Longer than 400 lines: each row defines its condition completely.
import { withRemedy } from '../base/errors.ts'
import type { LogLevel } from '../base/log-line.ts'
import { pluralize } from '../base/text.ts'
import type { HostFailure } from '../host/command.ts'

/**
 * `not-ready`: packets of pods do not go where they should. `degraded`: packets are forwarded, but the node needs
 * attention. `notice`: worth knowing, such as a fault of other nodes.
 * `normal`: explains how a peer is reached; nothing is wrong, and it is not listed.
 */
export type ConditionSeverity = 'not-ready' | 'degraded' | 'notice' | 'normal'

/** What a condition is about. The subject of one about a peer is a subnet of the peer in text form. */
export type ConditionAbout =
  | 'event-loop'
  | 'node'
  | 'store'
  | 'lease'
  | 'leases'
  | 'device'
  | 'underlay'
  | 'host'
  | 'peers'
  | 'peer'
  | 'source'
  | 'driver'

/** The log lines of a condition: one when it begins, one when it ends. */
export interface ConditionLines {
  /** Level of the first line; default: `warn`. */
  readonly level?: LogLevel
  /** Logged again only when one of the two changes. */
  readonly begins: readonly [event: string, sentence: string]
  /** `null` if another log line reports the end. */
  readonly ends: readonly [event: string, sentence: string] | null
  /** The end is not logged while the subnet is pending for another reason. */
  readonly isPending?: true
}

interface Kind<Data> {
  readonly severity: ConditionSeverity
  readonly about: ConditionAbout
  /** For docs/conditions.md and for tests of the whole table. */
  readonly example: readonly [subject: string, data: Data]
  /** One clause. */
  readonly message: (data: Data, subject: string) => string
  /** What to do or to type, as a clause; absent where the message says it, or nothing is to be done. */
  readonly remedy?: (data: Data, subject: string) => string | null
  /** Absent if the code that raises the condition logs it, or if it follows from other conditions. */
  readonly log?: (data: NoInfer<Data>, subject: string, message: string) => ConditionLines
}

/** Infers the type of a row's data from its example. */
const kind = <Data>(row: Kind<Data>): Kind<Data> => row

type NoData = Readonly<Record<string, never>>
/** An answer of another program, or a message of the operating system. */
interface Caused {
  readonly cause: string
}
/** An error that has its remedy. */
interface Failed extends Caused {
  readonly remedy: string | null
}
interface Route {
  /** As `ip route` shows it. */
  readonly route: string
}
/** `pid` is that of the daemon. */
export type HostUnreadable = HostFailure & { readonly what: 'device' | 'routes' | 'tables'; readonly pid: number }

const deleteRoute = ({ route }: Route) => `if no program needs it: ip route delete ${route}`
const deleteLease = () => 'delete the lease that no running node holds (in Kubernetes: its Node)'
const retried = () => 'the daemon tries again by itself; its log shows each change'
const awaitAddress = () => 'the daemon resumes when the address returns or another becomes usable: ip address show'

const SUBNET = '10.244.2.0/24'
const ROUTE = '10.244.2.0/24 dev eth1 proto static'
const UNDERLAY = { interface: 'eth0', address: '192.0.2.1' }
const NO_IP: HostFailure = { failure: 'program-missing', program: 'ip', cause: 'the program `ip` is missing' }
const NO_IPTABLES = {
  cause: 'the program `iptables` is missing',
  remedy: 'install it: apt-get install iptables',
}

const NO_ETCD = {
  cause: 'etcd cannot be reached (http://192.0.2.10:2379: connection refused)',
  remedy: 'check that etcd runs there, and --etcd-endpoints',
}

const otherConfig = ({ remedy }: { remedy: string }, _: string, message: string): ConditionLines => ({
  begins: ['config-changed', withRemedy(message, remedy)],
  ends: ['config-back', 'the network config in the store is the one of this node'],
})

const pendingPeer = (_: unknown, subnet: string, message: string): ConditionLines => ({
  begins: ['peer-pending', `cannot send to ${subnet}: ${message}`],
  ends: ['peer-programmed', `programmed ${subnet}`],
  isPending: true,
})

const conflictingRoute = ({ route }: Route, subnet: string): ConditionLines => ({
  begins: ['foreign-route', `found a conflicting route to ${subnet}: ${route}`],
  ends: ['foreign-route-gone', `no conflicting route to ${subnet} is left`],
})

/** One event for both conditions: either of them may be raised first when the address is gone. */
const lostAddress = ({ interface: name, address }: typeof UNDERLAY): ConditionLines => ({
  begins: ['underlay-lost', `${name} is down or has lost its address ${address}`],
  ends: ['underlay-back', 'the underlay has a usable address again'],
})

/** Events of `host-unreadable`, by the part of the host that cannot be read. */
const UNREADABLE = {
  device: ['device-unseen', 'device-readable'],
  routes: ['routes-unreadable', 'routes-readable'],
  tables: ['kernel-tables-unreadable', 'kernel-tables-readable'],
} as const

export const CONDITIONS = {
  // the node as a whole
  'event-loop-late': kind({
    severity: 'not-ready',
    about: 'event-loop',
    example: ['event loop', { lagMs: 6000 }],
    message: ({ lagMs }) => `the main thread stalled for ${lagMs} ms in the last 10 s`,
    remedy: () => 'check the host for CPU load and swapping; if it is idle, save the log and restart the daemon',
    log: () => ({
      begins: ['event-loop-late', 'the main thread is delayed by seconds'],
      ends: ['event-loop-in-time', 'the main thread is on time again'],
    }),
  }),
  'node-not-running': kind({
    severity: 'not-ready',
    about: 'node',
    example: ['node', { stage: 'starting' }],
    message: ({ stage }) => `the node is ${stage}`,
  }),
  'published-file-wrong': kind<{ readonly fault: string; readonly cause: string | null }>({
    severity: 'not-ready',
    about: 'node',
    example: ['/run/flannel/subnet.env', { fault: 'is missing', cause: null }],
    message: ({ fault }, path) => `${path} ${fault}`,
    remedy: ({ cause }) =>
      cause === null
        ? 'the daemon restores it at the next resync, or at once after SIGHUP'
        : `remove the cause, and the daemon restores it: ${cause}`,
  }),
  'workers-restarted': kind({
    severity: 'notice',
    about: 'driver',
    example: ['workers', { times: 3 }],
    message: ({ times }) => `worker threads died and were restarted ${pluralize(times, 'time')}`,
    remedy: () => "the daemon's log has the cause",
  }),
  'feature-unused': kind({
    severity: 'notice',
    about: 'driver',
    example: ['udp-gso', { cause: 'refused by the kernel at run time' }],
    message: ({ cause }, feature) => `${feature} is not used: ${cause}`,
  }),
  'source-ports-missing': kind({
    severity: 'notice',
    about: 'driver',
    example: ['source ports', { count: 4 }],
    message: ({ count }) => `cannot open ${pluralize(count, 'source port')}: flows spread less over the underlay`,
  }),
  'source-refused': kind({
    severity: 'notice',
    about: 'source',
    example: ['192.0.2.66', { innerSource: '10.244.9.9', reason: 'unknown-peer' }],
    message: ({ innerSource, reason }, outerSource) =>
      `rejected packets from ${outerSource} with inner source ${innerSource} (${reason})`,
  }),
  // store and leases
  'store-waiting': kind<Failed>({
    severity: 'not-ready',
    about: 'store',
    example: ['etcd', NO_ETCD],
    message: ({ cause }) => `waiting for the store: ${cause}`,
    remedy: ({ remedy }) => remedy,
  }),
  'store-unreachable': kind<Failed>({
    severity: 'degraded',
    about: 'store',
    example: ['etcd', NO_ETCD],
    message: ({ cause }) => `the store is unreachable, forwarding continues with the last table: ${cause}`,
    remedy: ({ remedy }) => `${remedy ?? 'start the store or restore the connection'}; the daemon reconnects by itself`,
  }),
  'store-refused': kind<Failed>({
    severity: 'degraded',
    about: 'store',
    example: [
      'etcd',
      { cause: 'etcd refuses access (authentication failed)', remedy: 'check --etcd-username and --etcd-password' },
    ],
    message: ({ cause }) => `${cause}, forwarding continues with the last table`,
    remedy: ({ remedy }) => remedy,
  }),
  'config-changed': kind({
    severity: 'notice',
    about: 'store',
    example: [
      'network config',
      { changes: 'Backend.VNI: 1 → 2', remedy: 'restart the daemon of every node to use it' },
    ],
    message: ({ changes }) => `the network config in the store has changed (${changes})`,
    remedy: ({ remedy }) => remedy,
    log: otherConfig,
  }),
  'config-deleted': kind({
    severity: 'notice',
    about: 'store',
    example: ['network config', { remedy: 'write it again: "Config" in /var/lib/flannelette/lease.json has its text' }],
    message: () => 'the network config is gone from the store: no daemon can start',
    remedy: ({ remedy }) => remedy,
    log: otherConfig,
  }),
  'lease-missing': kind<NoData>({
    severity: 'not-ready',
    about: 'lease',
    example: ['lease', {}],
    message: () => 'this node has no lease yet',
  }),
  'lease-unconfirmed': kind<NoData>({
    severity: 'degraded',
    about: 'lease',
    example: ['10.244.1.0/24', {}],
    message: () => 'the lease is not confirmed by the store',
    remedy: () => 'check access to the store; the daemon tries again every 30 s',
    log: (_, subnet) => ({
      begins: ['lease-unconfirmed', `the lease ${subnet} is not confirmed by the store, forwarding continues`],
      ends: ['lease-confirmed', `the store confirmed the lease ${subnet}`],
    }),
  }),
  'lease-unpublished': kind<Failed>({
    severity: 'not-ready',
    about: 'lease',
    example: [
      '10.244.1.0/24',
      { cause: 'the Node node1 does not exist', remedy: 'compare NODE_NAME with kubectl get nodes' },
    ],
    message: ({ cause }, subnet) => `peers do not find the lease ${subnet} in the store: ${cause}`,
    remedy: ({ remedy }) => remedy,
  }),
  'lease-expired': kind<NoData>({
    severity: 'not-ready',
    about: 'lease',
    example: ['10.244.1.0/24', {}],
    message: (_, subnet) => `the lease ${subnet} has expired`,
    remedy: () => 'restore the connection to the store, then restart the daemon',
  }),
  'lease-lost': kind<NoData>({
    severity: 'not-ready',
    about: 'lease',
    example: ['10.244.1.0/24', {}],
    message: (_, subnet) => `the lease ${subnet} belongs to another node`,
    remedy: () => 'restart the daemon to acquire another subnet, then recreate the pods of this node',
  }),
  'own-lease-conflict': kind({
    severity: 'degraded',
    about: 'lease',
    example: ['10.244.1.0/24', { rival: '192.0.2.3' }],
    message: ({ rival }, subnet) => `${rival} claims addresses of ${subnet}, the subnet of this node`,
    remedy: deleteLease,
  }),
  'leases-conflict': kind({
    severity: 'notice',
    about: 'leases',
    example: [
      'leases',
      { count: 1, example: '10.244.2.0/24 of 192.0.2.2 and 10.244.2.0/24 of 192.0.2.3 are the same subnet' },
    ],
    message: ({ count, example }) =>
      count === 1 ? `leases conflict: ${example}` : `${count} pairs of leases conflict, such as ${example}`,
    remedy: deleteLease,
  }),
  'leases-unreadable': kind({
    severity: 'notice',
    about: 'leases',
    example: ['/net/subnets/x', { count: 1, cause: 'its name is not a lease key' }],
    message: ({ count, cause }, key) =>
      count === 1
        ? `the lease ${key} in the store cannot be read: ${cause}`
        : `${count} leases in the store cannot be read, such as ${key}: ${cause}`,
  }),
  // device, engine and underlay
  'dataplane-not-started': kind<NoData>({
    severity: 'not-ready',
    about: 'device',
    example: ['dataplane', {}],
    message: () => 'the dataplane has not started yet',
  }),
  'device-lost': kind<NoData>({
    severity: 'not-ready',
    about: 'device',
    example: ['flannel.1', {}],
    message: (_, device) => `the overlay device ${device} is gone`,
    remedy: () => 'the daemon recreates it within seconds; if not, its log has the cause',
  }),
  'device-incomplete': kind<NoData>({
    severity: 'not-ready',
    about: 'device',
    example: ['flannel.1', {}],
    message: (_, device) => `the overlay device ${device} is gone, down, or lacks its address or route`,
    remedy: () => 'the daemon repairs it within seconds; if not, its log has the cause',
  }),
  'network-route-conflict': kind({
    severity: 'not-ready',
    about: 'device',
    example: ['10.244.0.0/16', { route: '10.244.0.0/16 dev eth1' }],
    message: ({ route }, network) => `a conflicting route takes the packets to ${network}: ${route}`,
    remedy: deleteRoute,
  }),
  'network-untunnelled': kind<NoData>({
    severity: 'notice',
    about: 'device',
    example: ['fd00:10:244::/48', {}],
    message: (_, network) => `packets to other nodes in ${network} are not tunnelled: "udp" carries IPv4 only`,
    remedy: () => 'use Backend.Type "vxlan", or route this network outside the overlay',
  }),
  'engine-stopped': kind<NoData>({
    severity: 'not-ready',
    about: 'device',
    example: ['flannel.1', {}],
    message: () => 'the engine is stopped: it could not be restarted on another underlay address',
    remedy: () => 'the daemon tries again by itself; its log has the cause',
    log: (_, device, message) => ({
      level: 'error',
      begins: ['engine-stopped', message],
      ends: ['engine-restarted', `restarted the engine of ${device}`],
    }),
  }),
  'worker-failing': kind({
    severity: 'not-ready',
    about: 'device',
    example: ['flannel.1', { cause: 'poll failed (errno 12)' }],
    message: ({ cause }, device) => `a worker of ${device} dies repeatedly: ${cause}`,
    remedy: () => 'the daemon restarts it; if it keeps dying, save the log and try --driver plain',
  }),
  'underlay-gone': kind({
    severity: 'not-ready',
    about: 'device',
    example: [UNDERLAY.address, UNDERLAY],
    message: ({ address, interface: name }) => `the underlay address ${address} is gone from ${name}`,
    remedy: awaitAddress,
    log: lostAddress,
  }),
  'underlay-missing': kind({
    severity: 'not-ready',
    about: 'underlay',
    example: [UNDERLAY.address, UNDERLAY],
    message: ({ address, interface: name }) => `peers cannot send to this node: ${address} is gone from ${name}`,
    remedy: awaitAddress,
    log: lostAddress,
  }),
  'underlay-fixed': kind({
    severity: 'degraded',
    about: 'underlay',
    example: [UNDERLAY.address, { flag: '--public-ip' }],
    message: ({ flag }, address) => `${address} is pinned by ${flag}: the daemon does not switch to another address`,
    remedy: ({ flag }) => `restart the daemon with another ${flag}`,
    log: (_data, _subject, message) => ({ begins: ['underlay-fixed', message], ends: null }),
  }),
  'underlay-vrf-changed': kind({
    severity: 'not-ready',
    about: 'underlay',
    example: ['eth0', { vrf: 'red' }],
    message: ({ vrf }, name) => `packets of peers do not arrive: ${name} was moved to the VRF ${vrf}`,
    remedy: () => 'move it back; or stop the daemon, run flannelette cleanup, and start it with --dataplane kernel',
    log: (_data, _subject, message) => ({ begins: ['underlay-vrf-changed', message], ends: null }),
  }),
  'underlay-unfollowed': kind({
    severity: 'notice',
    about: 'underlay',
    example: ['eth0', { cause: 'UDP 192.0.2.77:8472 is in use' }],
    message: ({ cause }) => `cannot apply a change of the underlay: ${cause}`,
    log: (_data, _subject, message) => ({
      begins: ['underlay-unfollowed', message],
      ends: ['underlay-followed', 'changes of the underlay are applied again'],
    }),
  }),
  // what the daemon reads and keeps on its host
  'host-unreadable': kind<HostUnreadable>({
    severity: 'degraded',
    about: 'host',
    example: ["the kernel's routes", { what: 'routes', pid: 4242, ...NO_IP }],
    message: ({ cause }) =>
      `device and routes cannot be read, and changes by other processes are not repaired: ${cause}`,
    remedy: unreadableRemedy,
    log: ({ what, cause }, subject) => ({
      begins: [UNREADABLE[what][0], `cannot read ${subject}: ${cause}`],
      ends: [UNREADABLE[what][1], `${subject} can be read again`],
    }),
  }),
  'masquerade-missing': kind<Failed>({
    severity: 'degraded',
    about: 'host',
    example: ['iptables', NO_IPTABLES],
    message: ({ cause }) => `pods are not masqueraded: ${cause}`,
    remedy: ({ remedy }) => remedy,
    log: ({ remedy }, program, message) => ({
      level: 'error',
      begins: ['firewall-failed', withRemedy(message, remedy)],
      ends: ['firewall-recovered', `pods are masqueraded by ${program} again`],
    }),
  }),
  'forward-rules-missing': kind<Failed>({
    severity: 'notice',
    about: 'host',
    example: ['iptables', NO_IPTABLES],
    message: ({ cause }) => `cannot write forward rules: ${cause}`,
    remedy: ({ remedy }) => remedy,
    log: ({ remedy }, program, message) => ({
      begins: ['firewall-failed', withRemedy(message, remedy)],
      ends: ['firewall-recovered', `the forward rules of ${program} are in place again`],
    }),
  }),
  'blackhole-route-missing': kind<Failed>({
    severity: 'degraded',
    about: 'host',
    example: ['10.244.1.0/24', { cause: 'Operation not permitted', remedy: 'run as root or with CAP_NET_ADMIN' }],
    message: ({ cause }) => `the blackhole route is missing: ${cause}`,
    remedy: ({ remedy }) => remedy,
    log: ({ remedy }, subnets, message) => ({
      level: 'error',
      begins: ['blackhole-route-failed', withRemedy(message, remedy)],
      ends: ['blackhole-route-recovered', `the blackhole route of ${subnets} is in place again`],
    }),
  }),
  'policy-rule-conflict': kind<Failed>({
    severity: 'degraded',
    about: 'host',
    example: [
      'IPv4 rule 5270',
      {
        cause: 'TCP to 10.244.2.2 goes to wg0 by rule "5270: from all lookup 52", not to flannel.1',
        remedy:
          'delete the rule, or put an exception before it: ip rule add to 10.244.0.0/16 lookup main priority 5269',
      },
    ],
    message: ({ cause }) => `a policy rule takes packets of the overlay: ${cause}`,
    remedy: ({ remedy }) => remedy,
    log: ({ remedy }, rule, message) => ({
      begins: ['policy-rule-conflict', withRemedy(message, remedy)],
      ends: ['policy-rule-conflict-gone', `${rule} no longer takes packets of the overlay`],
    }),
  }),
  // all peers
  'table-missing': kind<NoData>({
    severity: 'not-ready',
    about: 'peers',
    example: ['table', {}],
    message: () => 'the forwarding table is not programmed yet',
  }),
  'peers-incomplete': kind({
    severity: 'not-ready',
    about: 'peers',
    example: ['peers', { known: 5, pending: 2 }],
    message: ({ known, pending }) => `${pending} of ${known} peers are not programmed yet`,
  }),
  'peers-pending': kind({
    severity: 'degraded',
    about: 'peers',
    example: ['peers', { count: 3 }],
    message: ({ count }) => `${pluralize(count, 'peer')} ${count === 1 ? 'is' : 'are'} pending`,
    remedy: () => 'flannelette status lists each one with its reason',
  }),
  'peers-not-programmed': kind({
    severity: 'degraded',
    about: 'peers',
    example: ['peers', { cause: 'no buffer space' }],
    message: ({ cause }) => `cannot program peers, trying again: ${cause}`,
    log: (_data, _subject, message) => ({
      level: 'error',
      begins: ['peers-not-replaced', message],
      ends: null,
    }),
  }),
  // one subnet of a peer: why it is pending, or reached as it is
  'route-conflict': kind({
    severity: 'degraded',
    about: 'peer',
    example: [SUBNET, { route: ROUTE }],
    message: ({ route }) => `a conflicting route takes its packets: ${route}`,
    remedy: deleteRoute,
    log: conflictingRoute,
  }),
  'route-conflict-partial': kind({
    severity: 'notice',
    about: 'peer',
    example: [SUBNET, { route: '10.244.2.128/25 dev eth1 proto static', others: 2 }],
    message: ({ route, others }) => {
      const more = others === 0 ? '' : `, and ${pluralize(others, 'other')}`
      return `a conflicting route takes a part of its packets: ${route}${more}`
    },
    remedy: ({ route, others }, subnet) => {
      const family = subnet.includes(':') ? '-6 ' : ''
      return deleteRoute({ route }) + (others === 0 ? '' : `; list them: ip ${family}route show root ${subnet}`)
    },
    log: conflictingRoute,
  }),
  'direct-route-conflict': kind({
    severity: 'notice',
    about: 'peer',
    example: [SUBNET, { route: ROUTE }],
    message: ({ route }) => `a conflicting route prevents direct routing: ${route}`,
    remedy: deleteRoute,
    log: conflictingRoute,
  }),
  'direct-route-refused': kind({
    severity: 'notice',
    about: 'peer',
    example: [SUBNET, { cause: 'No buffer space available' }],
    message: ({ cause }) => `cannot add a direct route: ${cause}`,
    remedy: retried,
    log: ({ cause }, subnet) => ({
      begins: ['direct-route-refused', `cannot reach ${subnet} directly: ${cause}`],
      ends: ['direct-route-accepted', `the direct route to ${subnet} is no longer refused`],
    }),
  }),
  'route-of-another-process': kind<NoData>({
    severity: 'normal',
    about: 'peer',
    example: [SUBNET, {}],
    message: () => 'reached by a route that another process added',
  }),
  'neighbour-missing': kind({
    severity: 'degraded',
    about: 'peer',
    example: [SUBNET, { gateway: '192.0.2.2', device: 'eth0', cause: 'Nexthop has invalid gateway.' }],
    message: ({ gateway, device, cause }) => `${gateway} is not on the link of ${device} (${cause})`,
    remedy: ({ gateway }) =>
      `check the route: ip route get ${gateway}; peers behind a router need Backend.Type "vxlan", optionally with DirectRouting`,
    log: pendingPeer,
  }),
  'peer-refused-by-kernel': kind({
    severity: 'degraded',
    about: 'peer',
    example: [SUBNET, { cause: 'No buffer space available' }],
    message: ({ cause }) => `the kernel refused its route or entry: ${cause}`,
    remedy: retried,
    log: pendingPeer,
  }),
  'peer-not-programmed': kind({
    severity: 'degraded',
    about: 'peer',
    example: [SUBNET, { cause: 'the program `ip` is missing' }],
    message: ({ cause }) => `cannot program the peer while routes are unreadable: ${cause}`,
    remedy: retried,
    log: pendingPeer,
  }),
  'mac-duplicate': kind({
    severity: 'notice',
    about: 'peer',
    example: [SUBNET, { mac: '0a:00:00:00:00:03', holder: '192.0.2.3' }],
    message: ({ mac, holder }) => `its VTEP MAC ${mac} is also used by ${holder}`,
    remedy: () => 'give each node its own state directory: the MAC is stored there, and a cloned disk duplicates it',
    log: pendingPeer,
  }),
  'gateway-duplicate': kind({
    severity: 'notice',
    about: 'peer',
    example: [SUBNET, { gateway: '10.244.2.0', holder: '10.244.2.0/23' }],
    message: ({ gateway, holder }) => `its gateway address ${gateway} is also used by ${holder}`,
    remedy: deleteLease,
    log: pendingPeer,
  }),
  'extension-command-running': kind({
    severity: 'degraded',
    about: 'peer',
    example: [SUBNET, { command: 'SubnetAddCommand' }],
    message: ({ command }) => `${command} is still running`,
  }),
  'extension-command-failed': kind({
    severity: 'degraded',
    about: 'peer',
    example: [SUBNET, { command: 'SubnetAddCommand', failures: 3, cause: 'exit code 2' }],
    message: ({ command, failures, cause }) =>
      `${command} failed${failures === 1 ? '' : ` ${failures} times`}: ${cause}`,
    remedy: ({ command }) => `fix the cause on this host, or Backend.${command} in the network config`,
  }),
  'peer-unroutable': kind<NoData>({
    severity: 'normal',
    about: 'peer',
    example: [SUBNET, {}],
    message: () => 'the kernel has no route to its address',
  }),
  'peer-behind-router': kind({
    severity: 'normal',
    about: 'peer',
    example: [SUBNET, { gateway: '192.0.2.254' }],
    message: ({ gateway }) => `its address is behind ${gateway}`,
  }),
  'peer-on-other-interface': kind({
    severity: 'normal',
    about: 'peer',
    example: [SUBNET, { found: 'eth1', expected: 'eth0' }],
    message: ({ found, expected }) => `its address is on ${found}, not on ${expected}`,
  }),
  'peer-address-missing': kind<NoData>({
    severity: 'normal',
    about: 'peer',
    example: [SUBNET, {}],
    message: () => 'its lease has no public address of this address family',
  }),
  'peer-silent': kind({
    severity: 'notice',
    about: 'peer',
    example: [SUBNET, { publicIp: '192.0.2.2' }],
    message: ({ publicIp }, subnet) => `sending to ${publicIp} (${subnet}), but it does not answer`,
    remedy: ({ publicIp }) => `flannelette ping ${publicIp}`,
  }),
  'peer-never-answered': kind({
    severity: 'notice',
    about: 'peer',
    example: [SUBNET, { publicIp: '192.0.2.2' }],
    message: ({ publicIp }, subnet) => `${publicIp} (${subnet}) has never answered`,
    remedy: ({ publicIp }) => `flannelette ping ${publicIp}`,
  }),
  'peer-left-out': kind({
    severity: 'notice',
    about: 'peer',
    example: [SUBNET, { publicIp: '192.0.2.2', reason: 'incompatible-backend', detail: 'incompatible: host-gw' }],
    message: ({ publicIp, detail }, subnet) => `no forwarding to ${subnet} (${publicIp}): ${detail}`,
  }),
}

function unreadableRemedy({ failure, program, pid }: HostUnreadable): string {
  if (failure === 'program-missing') {
    return `install \`${program}\` (Debian: iproute2); if it is installed, add its directory to the daemon's PATH: tr '\\0' '\\n' < /proc/${pid}/environ | grep ^PATH=`
  }
  if (failure === 'files-exhausted') {
    return `the daemon is out of file descriptors: grep files /proc/${pid}/limits; raise LimitNOFILE=`
  }
  if (failure === 'not-permitted') {
    return 'check that the daemon may run `ip`: ls -l "$(command -v ip)", then the systemd unit, AppArmor and SELinux'
  }
  return `run the command by hand: nsenter -t ${pid} -n ip -json route show; the daemon tries again by itself`
}

type Table = typeof CONDITIONS
export type ConditionCode = keyof Table
export type ConditionData<Code extends ConditionCode> = Table[Code] extends Kind<infer Data> ? Data : never

/** One condition that holds. What it is about, and its severity, follow from the code. */
export type Condition = {
  readonly [Code in ConditionCode]: {
    readonly code: Code
    readonly subject: string
    readonly data: ConditionData<Code>
  }
}[ConditionCode]

export const CONDITION_CODES = Object.keys(CONDITIONS) as readonly ConditionCode[]

export function condition<Code extends ConditionCode>(
  code: Code,
  subject: string,
  data: ConditionData<Code>,
): Condition & { readonly code: Code } {
  return { code, subject, data } as unknown as Condition & { readonly code: Code }
}

export function messageOf({ code, subject, data }: Condition): string {
  return (CONDITIONS[code] as Kind<unknown>).message(data, subject)
}

export function remedyOf({ code, subject, data }: Condition): string | null {
  return (CONDITIONS[code] as Kind<unknown>).remedy?.(data, subject) ?? null
}

export function logLinesOf(one: Condition): ConditionLines | null {
  return (CONDITIONS[one.code] as Kind<unknown>).log?.(one.data, one.subject, messageOf(one)) ?? null
}

export function severityOf({ code }: Pick<Condition, 'code'>): ConditionSeverity {
  return CONDITIONS[code].severity
}

export function aboutOf({ code }: Pick<Condition, 'code'>): ConditionAbout {
  return CONDITIONS[code].about
}
