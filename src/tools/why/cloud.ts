// What a node with `aws-vpc` or `gce` knows against a packet that it gives to the cloud. Only the daemon reads the cloud.
import { withNetworkSet } from '../../config/network-set-remedy.ts'
import type { PeerView } from '../node/node-view.ts'
import { isInOwnSubnet } from './leases.ts'
import type { PacketPath } from './path.ts'
import type { Departure } from './position.ts'

export function leavesForCloud({ stack, link }: Departure): boolean {
  const status = stack.view?.status
  return status?.dataplane === 'cloud' && link.ifname === status.node?.underlayInterface
}

/** @param holder the peer whose subnet has the destination */
export function checkCloudRoutes(path: PacketPath, { stack, packet }: Departure, holder: PeerView | undefined): void {
  const record = path.at(stack.name, 'cloud')
  const advice = (remedy?: string | null) => (remedy ? { remedy } : {})
  if (holder !== undefined && packet.family === 'ipv6') {
    record.mayDrop('the daemons write no IPv6 routes into the cloud', {
      remedy: withNetworkSet('add them, or use Backend.Type "vxlan"', 'Backend.Type=vxlan'),
    })
    return
  }
  const pending = holder?.ways?.find(({ way }) => way === 'none')
  if (pending !== undefined) record.mayDrop(`${pending.subnet} is pending: ${pending.why}`, advice(pending.remedy))
  // The cloud checks the source of such a packet, and routes its reply by this node's route.
  if (!isInOwnSubnet(stack, packet.source)) return
  for (const { about, severity, message, remedy } of stack.view?.status?.conditions ?? []) {
    if (about === 'cloud' && severity === 'not-ready') record.mayDrop(message, advice(remedy))
  }
}
