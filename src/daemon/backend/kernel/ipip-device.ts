// The kernel's ipip device. It is flannel's: one device for all peers, which sends each packet to the gateway of its route,
// with the TTL and DF of that packet.
import { formatAddress } from '../../../../dataplane/index.ts'
import type { VtepPlan } from '../node.ts'
import type { TunnelLink } from './tunnel-link.ts'

export const IPIP_LINK: TunnelLink = {
  properties(link, { underlayAddress }) {
    const { local, remote = 'any', ttl = 0, pmtudisc = false, link: lower = 'none' } = link.linkinfo?.info_data ?? {}
    return [
      ['local address', local, formatAddress(underlayAddress)],
      ['remote address', remote, 'any'],
      ['lower device', lower, 'none'],
      ['TTL', ttl === 0 ? 'inherit' : ttl, 'inherit'],
      ['DF on all packets', pmtudisc, false],
    ]
  },
  creationArguments: (local) => `mtu ${local.mtuBytes} ${ipipArguments(local)}`,
  moveArguments: ipipArguments,
  duplicate: (local) => `another ipip device already has the local address ${formatAddress(local.underlayAddress)}`,
}

/** The local address tells the device from `tunl0`, which the module creates. */
function ipipArguments({ underlayAddress }: VtepPlan): string {
  return `type ipip local ${formatAddress(underlayAddress)} nopmtudisc ttl inherit`
}
