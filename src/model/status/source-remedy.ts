// What to do about packets that the source check has rejected. `doctor` and `why` give the same advice.

import { shellCommand } from '../../base/shell-command.ts'
import { covers } from '../../host/routes/policy-rules.ts'
import type { DaemonStatus } from './daemon-status.ts'
import { hasPublicAddress } from './lease-status.ts'
import { PEER_PUBLIC_IP } from './setup-remedies.ts'
import type { SetupRole } from './setup-role.ts'

type Rejection = Pick<DaemonStatus['offenders'][number], 'outerSource' | 'innerSource' | 'reason'>

const WITHOUT_CHECK =
  'if a port forwarder or NAT in front of this node replaces the source of all peers, as with rootless containers, run this node with --source-check off: then every host that reaches its UDP port can send packets to pods'

/** @param role given if `init` or `join` has made this node */
export function sourceRemedy(
  { outerSource, innerSource, reason }: Rejection,
  peers: DaemonStatus['peers'],
  role?: SetupRole,
): string {
  const owner = peers.find(({ subnet, ipv6Subnet, publicIp, publicIpv6 }) =>
    [subnet, ipv6Subnet, publicIp, publicIpv6].some((one) => one && covers(one, innerSource)),
  )
  if (reason === 'inner-destination-foreign') {
    return `${outerSource} sends to addresses that this node neither holds nor forwards: look there for an outdated lease or a wrong route`
  }
  // The daemon remembers a rejection for longer than its cause may last.
  const sender = peers.find((one) => hasPublicAddress(one, outerSource))
  if (sender !== undefined && (reason === 'unknown-peer' || sender === owner)) {
    return `this node now uses the lease of ${outerSource}, so change nothing unless the count still grows; if it does, run ${shellCommand('flannelette', 'ping', sender.publicIp)}`
  }
  if (reason !== 'unknown-peer') {
    const allow = `${shellCommand('--source-allow', `${innerSource}/${innerSource.includes(':') ? 128 : 32}`)} (or their CIDR)`
    return `if ${outerSource} has this address too, or forwards packets of other hosts, run this node with ${allow}; a route to them through that peer admits them as well`
  }
  if (role !== undefined) return unknownPeerRemedy(outerSource, owner?.publicIp, role)
  const isIpv6 = outerSource.includes(':')
  const flag = isIpv6 ? '--public-ipv6' : '--public-ip'
  if (owner === undefined) {
    return `if ${outerSource} is a node, start it with ${shellCommand(flag, outerSource)} and its own address as --iface; otherwise block it`
  }
  const own = (isIpv6 ? owner.publicIpv6 : null) ?? owner.publicIp
  return [
    `${innerSource} belongs to peer ${owner.publicIp}: ${outerSource} may be its address after NAT, or its second address`,
    WITHOUT_CHECK,
    `else check there with ${shellCommand('flannelette', 'why', innerSource, 'POD_IP')}`,
    `correct the NAT rule or route, or start the peer with ${shellCommand(flag, outerSource, '--iface', own)}`,
  ].join('; ')
}

/**
 * In a network of `init` the usual cause is a node that has moved while this one could not reach the store. A flag would pin
 * the old address, or open the tunnel to every host.
 * @param leased the address in the lease of the inner source; absent without such a lease
 */
function unknownPeerRemedy(outerSource: string, leased: string | undefined, role: SetupRole): string {
  if (leased === undefined) {
    return `flannelette nodes lists the nodes; if ${outerSource} was removed, run flannelette leave there; otherwise block it`
  }
  const follow =
    role === 'joined'
      ? `if the first host has moved from ${leased} to ${outerSource}, run here: ${shellCommand('flannelette', 'join', outerSource)}`
      : `if ${leased} has moved to ${outerSource}, flannelette status there says why its lease has not followed`
  return `${follow}; if NAT gives that node the address ${outerSource}: ${PEER_PUBLIC_IP}`
}
