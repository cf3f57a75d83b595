// Conditions of all peers, and of one subnet of a peer.

import { type Remedy, sh, step, steps } from '../../../base/remedy.ts'
import { pluralize } from '../../../base/text.ts'
import { withNetworkSet } from '../../../config/network-set-remedy.ts'
import { REMOVE_NODE } from '../setup-remedies.ts'
import { type ConditionLines, deleteLease, kind, type NoData, type Route, resolveConflict } from './kind.ts'

const retried = () =>
  step("The daemon tries again by itself. If this continues, look for the cause in the kernel's log.", sh`dmesg | tail`)

const SUBNET = '10.244.2.0/24'

export const CLONED_NODE_REMEDY =
  'One node is a clone of the other. On one of the two nodes, stop the daemon, delete the files "mac" and "lease.json" in its --state-dir (by default /var/lib/flannelette), and start the daemon again.'

const ROUTE = '10.244.2.0/24 dev eth1 proto static'

export const pendingPeer = (_: unknown, subnet: string, message: string): ConditionLines => ({
  begins: ['peer-pending', `cannot send to ${subnet}: ${message}`],
  ends: ['peer-programmed', `programmed ${subnet}`],
  isPending: true,
})

const conflictingRoute = ({ route }: Route, subnet: string): ConditionLines => ({
  begins: ['foreign-route', `found a conflicting route to ${subnet}: ${route}`],
  ends: ['foreign-route-gone', `no conflicting route to ${subnet} is left`],
})

/** Windows accepts no smaller VNI, and no other port (flannel, Documentation/backends.md). */
const WINDOWS = { leastVni: 4096, port: 4789 }

function sameVniRemedy({ vni }: { readonly vni: number }): string {
  const all = 'Give all nodes the same network config, and restart their daemons.'
  if (vni < WINDOWS.leastVni) return all
  return `${all} Windows nodes need Backend.VNI ${WINDOWS.leastVni} or more and Backend.Port ${WINDOWS.port}, for example "Backend": {"Type": "vxlan", "VNI": ${vni}, "Port": ${WINDOWS.port}}.`
}

interface SilentPeer {
  readonly publicIp: string
  /** Present if packets to the peer pass this hub. */
  readonly hub?: string
  /** Set if another node has the same address, as hosts behind different NATs may. */
  readonly sharesAddress?: true
}

function throughHub({ hub }: SilentPeer): string {
  return hub === undefined ? '' : ` through ${hub}`
}

function pingSilentPeer({ publicIp, sharesAddress }: SilentPeer, subnet: string): Remedy {
  return step('Find out where the packets are lost.', sh`flannelette ping ${sharesAddress ? subnet : publicIp}`)
}

export const PEER_CONDITIONS = {
  'table-missing': kind<NoData>({
    severity: 'not-ready',
    about: 'peers',
    example: ['table', {}],
    message: () => 'the daemon has not set up forwarding to its peers yet',
  }),
  'peers-incomplete': kind({
    severity: 'not-ready',
    about: 'peers',
    example: ['peers', { known: 5, pending: 2 }],
    message: ({ known, pending }) => `the daemon is still setting up forwarding to ${pending} of ${known} peers`,
  }),
  'peers-pending': kind({
    severity: 'degraded',
    about: 'peers',
    foundBy: 'peer-routes',
    example: ['peers', { count: 3 }],
    message: ({ count }) => `${pluralize(count, 'peer')} ${count === 1 ? 'is' : 'are'} pending`,
    remedy: () => 'This node cannot send to a pending peer. Follow the separate advice for each of these peers.',
  }),
  'peers-not-programmed': kind({
    severity: 'degraded',
    about: 'peers',
    example: ['peers', { cause: 'no buffer space' }],
    message: ({ cause }) => `cannot program peers, trying again: ${cause}`,
    remedy: retried,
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
    message: ({ route }) => `a conflicting route diverts traffic for the peer: ${route}`,
    remedy: resolveConflict,
    log: conflictingRoute,
  }),
  'route-conflict-partial': kind({
    severity: 'notice',
    about: 'peer',
    warnsOfPath: true,
    example: [SUBNET, { route: '10.244.2.128/25 dev eth1 proto static', others: 2 }],
    message: ({ route, others }) => {
      const more = others === 0 ? '' : `, and ${pluralize(others, 'other')}`
      return `a conflicting route diverts some traffic for the peer: ${route}${more}`
    },
    remedy: ({ route, others }, subnet) => {
      const family = subnet.includes(':') ? ['-6'] : []
      return steps(
        resolveConflict({ route }),
        others > 0 && step('List the other conflicting routes.', sh`ip ${family} route show root ${subnet}`),
      )
    },
    log: conflictingRoute,
  }),
  'direct-route-conflict': kind({
    severity: 'notice',
    about: 'peer',
    warnsOfPath: true,
    example: [SUBNET, { route: ROUTE }],
    message: ({ route }) => `a conflicting route prevents direct routing: ${route}`,
    remedy: resolveConflict,
    log: conflictingRoute,
  }),
  'direct-route-refused': kind({
    severity: 'notice',
    about: 'peer',
    warnsOfPath: true,
    example: [SUBNET, { cause: 'No buffer space available' }],
    message: ({ cause }) => `cannot add a direct route to the peer: ${cause}`,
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
      withNetworkSet(
        steps(
          step('Check the route to the peer.', sh`ip route get ${gateway}`),
          'If the peer is behind a router, set Backend.Type to "vxlan", optionally with DirectRouting.',
        ),
        'Backend.Type=vxlan',
      ),
    log: pendingPeer,
  }),
  'peer-refused-by-kernel': kind({
    severity: 'degraded',
    about: 'peer',
    example: [SUBNET, { cause: 'No buffer space available' }],
    message: ({ cause }) => `the kernel refused the route or forwarding entry for the peer: ${cause}`,
    remedy: retried,
    log: pendingPeer,
  }),
  'peer-not-programmed': kind({
    severity: 'degraded',
    about: 'peer',
    example: [SUBNET, { cause: 'the program `ip` is missing' }],
    message: ({ cause }) =>
      `cannot add the route to the peer, because the daemon cannot read the kernel's routes: ${cause}`,
    remedy: () =>
      'Fix that error on this host. If the program `ip` is missing, install the package iproute2. The daemon then tries again by itself.',
    log: pendingPeer,
  }),
  'mac-duplicate': kind({
    severity: 'notice',
    about: 'peer',
    example: [SUBNET, { mac: '0a:00:00:00:00:03', holder: '192.0.2.3' }],
    message: ({ mac, holder }) => `the MAC ${mac} of the peer's VXLAN device is also used by the node ${holder}`,
    remedy: () => CLONED_NODE_REMEDY,
    log: pendingPeer,
  }),
  'gateway-duplicate': kind({
    severity: 'notice',
    about: 'peer',
    example: [SUBNET, { gateway: '10.244.2.0', holder: '10.244.2.0/23' }],
    message: ({ gateway, holder }) => `the peer's gateway address ${gateway} is also used by the lease ${holder}`,
    remedy: deleteLease,
    setupRemedy: () => REMOVE_NODE,
    log: pendingPeer,
  }),
  'extension-command-running': kind({
    severity: 'degraded',
    about: 'peer',
    example: [SUBNET, { command: 'SubnetAddCommand' }],
    message: ({ command }) => `the command in Backend.${command} is still running, and the daemon waits for it`,
  }),
  'extension-command-failed': kind({
    severity: 'degraded',
    about: 'peer',
    example: [SUBNET, { command: 'SubnetAddCommand', failures: 3, cause: 'exit code 2' }],
    message: ({ command, failures, cause }) =>
      `${command} failed${failures === 1 ? '' : ` ${failures} times`}: ${cause}`,
    remedy: ({ command }) =>
      `Find out why the command fails on this host, or correct Backend.${command} in the network config.`,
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
  'peer-silent': kind<SilentPeer>({
    severity: 'notice',
    about: 'peer',
    example: [SUBNET, { publicIp: '192.0.2.2' }],
    message: (peer, subnet) => `sending to ${peer.publicIp} (${subnet})${throughHub(peer)}, but it does not answer`,
    remedy: pingSilentPeer,
  }),
  'peer-never-answered': kind<SilentPeer>({
    severity: 'notice',
    about: 'peer',
    example: [SUBNET, { publicIp: '192.0.2.2' }],
    message: (peer, subnet) => `${peer.publicIp} (${subnet}) has never answered${throughHub(peer)}`,
    remedy: pingSilentPeer,
  }),
  'peer-vni-differs': kind({
    severity: 'notice',
    about: 'peer',
    example: [SUBNET, { publicIp: '192.0.2.2', vni: 4096, ownVni: 1 }],
    message: ({ publicIp, vni, ownVni }, subnet) =>
      `the lease of ${publicIp} (${subnet}) has VNI ${vni}, and this node has VNI ${ownVni}, so they drop each other's packets`,
    remedy: sameVniRemedy,
  }),
  'peer-left-out': kind<{ publicIp: string; reason: string; detail: string; advice?: Remedy | undefined }>({
    severity: 'notice',
    about: 'peer',
    example: [SUBNET, { publicIp: '192.0.2.2', reason: 'incompatible-backend', detail: 'incompatible: host-gw' }],
    message: ({ publicIp, detail }, subnet) => `no forwarding to ${subnet} (${publicIp}): ${detail}`,
    remedy: ({ advice }) =>
      advice ?? step('Find out what to correct on this node or on the peer.', sh`flannelette doctor`),
  }),
}
