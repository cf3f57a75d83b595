// What a node with `aws-vpc` or `gce` knows against a packet that it gives to the cloud. Only the daemon reads the cloud.
import { withNetworkSet } from '../../config/network-set-advice.ts'
import type { PeerView } from '../doctor/node-view.ts'
import type { Course } from './course.ts'
import { isInOwnSubnet } from './leases.ts'
import type { Departure } from './position.ts'

export function leavesForCloud({ stack, link }: Departure): boolean {
  const status = stack.view?.status
  return status?.dataplane === 'cloud' && link.ifname === status.node?.underlayInterface
}

/** @param holder the peer whose subnet has the destination */
export function checkCloudRoutes(course: Course, { stack, packet }: Departure, holder: PeerView | undefined): void {
  const record = course.at(stack.name, 'cloud')
  const advice = (remedy?: string | null) => (remedy ? { remedy } : {})
  if (holder !== undefined && packet.family === 'ipv6') {
    record.mayStop('the daemons write no IPv6 routes into the cloud', {
      remedy: withNetworkSet('add them, or use Backend.Type "vxlan"', 'Backend.Type=vxlan'),
    })
    return
  }
  const pending = holder?.ways?.find(({ way }) => way === 'none')
  if (pending !== undefined) record.mayStop(`${pending.subnet} is pending: ${pending.why}`, advice(pending.remedy))
  // The cloud checks the source of such a packet, and routes its reply by this node's route.
  if (!isInOwnSubnet(stack, packet.source)) return
  for (const { about, severity, message, remedy } of stack.view?.status?.conditions ?? []) {
    if (about === 'cloud' && severity === 'not-ready') record.mayStop(message, advice(remedy))
  }
}
