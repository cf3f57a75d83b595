// What to do about packets that the source check has rejected. `doctor` and `why` give the same advice.

import { placeholder, type Remedy, sh, step, steps } from '../../../base/remedy.ts'
import { shellCommand } from '../../../base/shell-command.ts'
import type { DaemonStatus } from '../../../model/status/daemon-status.ts'
import { hasAddress } from '../../../model/status/notices.ts'
import { setPeerPublicIp } from '../../../model/status/setup-remedies.ts'
import type { SetupRole } from '../../../model/status/setup-role.ts'

type Rejection = Pick<DaemonStatus['offenders'][number], 'outerSource' | 'innerSource' | 'reason'>

const WITHOUT_CHECK =
  'If a port forwarder or NAT in front of this node rewrites the source address of every peer, as with rootless containers, run this node with --source-check off. Any host that can reach its UDP port can then send packets to pods.'

/** @param role given if `init` or `join` has made this node */
export function sourceRemedy(
  { outerSource, innerSource, reason }: Rejection,
  peers: DaemonStatus['peers'],
  role?: SetupRole,
): Remedy {
  const owner = peers.find((peer) => hasAddress(peer, innerSource))
  if (reason === 'inner-destination-foreign') {
    return `${outerSource} sends packets to addresses that this node neither owns nor forwards. Check ${outerSource} for an outdated lease or a wrong route.`
  }
  if (reason !== 'unknown-peer') {
    const allow = shellCommand('--source-allow', `${innerSource}/${innerSource.includes(':') ? 128 : 32}`)
    return `If ${outerSource} also owns ${innerSource}, or forwards packets for other hosts, run this node with ${allow} (or a wider CIDR). A route to those addresses through that peer also allows them.`
  }
  if (role !== undefined) return unknownPeerRemedy(outerSource, owner?.publicIp, role)
  const isIpv6 = outerSource.includes(':')
  const flag = isIpv6 ? '--public-ipv6' : '--public-ip'
  if (owner === undefined) {
    return `If ${outerSource} is a node, start its daemon with ${shellCommand(flag, outerSource)}, and with its local address as --iface. Otherwise, block ${outerSource} in the firewall.`
  }
  const own = (isIpv6 ? owner.publicIpv6 : null) ?? owner.publicIp
  return steps(
    `${innerSource} belongs to peer ${owner.publicIp}, so ${outerSource} may be that peer's address after NAT, or its second address.`,
    WITHOUT_CHECK,
    step(
      'Otherwise, find out where the peer gets this source address.',
      sh`flannelette why ${innerSource} ${placeholder('POD_IP')}`,
      owner.publicIp,
    ),
    `Correct the NAT rule or route, or start the peer's daemon with ${shellCommand(flag, outerSource, '--iface', own)}.`,
  )
}

/**
 * In a network of `init` the usual cause is a node that has moved while this one could not reach the store. A flag would pin
 * the old address, or open the tunnel to every host.
 * @param leased the address in the lease of the inner source; absent without such a lease
 */
function unknownPeerRemedy(outerSource: string, leased: string | undefined, role: SetupRole): Remedy {
  if (leased === undefined) {
    return steps(
      step(`Check whether ${outerSource} is a node of this network.`, sh`flannelette nodes`),
      step('If it is a node that was removed, stop it from sending.', sh`flannelette leave`, outerSource),
      `If you do not know the host, block ${outerSource} in the firewall.`,
    )
  }
  const follow =
    role === 'joined'
      ? step(
          `If the first host has moved from ${leased} to ${outerSource}, join it at its new address.`,
          sh`flannelette join ${outerSource}`,
        )
      : step(
          `If ${leased} has moved to ${outerSource}, find out why its lease still has the old address.`,
          sh`flannelette status`,
          outerSource,
        )
  return steps(follow, setPeerPublicIp(`If NAT gives that node the address ${outerSource}, publish this address.`))
}
