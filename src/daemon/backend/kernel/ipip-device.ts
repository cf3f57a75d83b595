// The properties of the kernel's ipip device. It is flannel's: one device for all peers, which sends each packet to the gateway
// of its route, with the TTL and DF of that packet.
import { formatAddress } from '../../../../dataplane/index.ts'
import type { LinkInfo } from '../../../host/ip.ts'
import type { VtepPlan } from '../node.ts'

/** Kind and options for `ip link`. The local address tells the device from `tunl0`, which the module creates. */
export function ipipArguments({ underlayAddress }: Pick<VtepPlan, 'underlayAddress'>): string {
  return `type ipip local ${formatAddress(underlayAddress)} nopmtudisc ttl inherit`
}

/** Each property of an ipip device that decides its packets: its name, its value, and the wanted value. */
export function ipipProperties(link: LinkInfo, { underlayAddress }: VtepPlan): [string, unknown, unknown][] {
  const { local, remote = 'any', ttl = 0, pmtudisc = false, link: lower = 'none' } = link.linkinfo?.info_data ?? {}
  return [
    ['local address', local, formatAddress(underlayAddress)],
    ['remote address', remote, 'any'],
    ['lower device', lower, 'none'],
    ['TTL', ttl === 0 ? 'inherit' : ttl, 'inherit'],
    ['DF on all packets', pmtudisc, false],
  ]
}
