// Relates the path of `why` to a real packet that a capture has seen.
//
// The packet has passed every step up to the last point at which it was seen. So the path records no drop and no doubt before
// that point, whatever the rules predict. The steps from there to the next capture point, where the packet was not seen, are
// marked `isNext`: one of them has lost the packet. A step that sends the packet astray takes effect only after the packet has
// left its node, so it counts among those steps if the packet was seen to leave.

import { linkNamed } from '../../host/links.ts'
import { hasPublicAddress } from '../../model/status/lease-status.ts'
import { nameOfNode } from '../../model/status/node-names.ts'
import { peerHolding, peerWithAddress } from './leases.ts'
import type { PacketPath } from './path.ts'
import type { Departure, Stack } from './stack.ts'

/** A capture sees a packet on each layer of a device: on a port and its bridge or bond, and on a VLAN and its parent. */
function isSeenAt({ sighting }: PacketPath, stack: Stack, device: string, direction: 'in' | 'out'): boolean {
  if (sighting?.direction !== direction || (stack.isInLab && stack.name !== sighting.node)) return false
  const layers = [sighting.device, linkNamed(stack, sighting.device)?.master]
  return [device, linkNamed(stack, device)?.link].some((name) => name != null && layers.includes(name))
}

/** Notes that a frame arrives at a bridge, before the bridge has checked it. */
export function enterPort(path: PacketPath, stack: Stack, device: string): void {
  const isOnPort = stack.podPorts.some(({ port }) => port.ifname === path.sighting?.device)
  if (isOnPort && isSeenAt(path, stack, device, 'in')) path.passSighting()
}

/** Notes that a packet, other than the outer one of a tunnel, enters the kernel of a stack. */
export function enterStack(path: PacketPath, stack: Stack, device: string): void {
  if (isSeenAt(path, stack, device, 'in')) path.passSighting()
  else if (stack.isInLab && stack.name !== path.sighting?.node && stack.pathNode.kind !== 'router') path.passNextPoint()
}

/** Notes that a stack hands a packet to a device. */
export function leaveStack(path: PacketPath, { stack, packet, link, nextHop }: Departure, isTunnel: boolean): void {
  if (packet.isOuter || !path.isBeforeSighting || !isSeenAt(path, stack, link.ifname, 'out')) return
  const holder = peerHolding(stack, packet.destination)
  const { dataplane, node } = stack.view?.status ?? {}
  const isInCloud = dataplane === 'cloud' && link.ifname === node?.underlayInterface
  const isRouted = holder !== undefined && (isTunnel || isInCloud || hasPublicAddress(holder, nextHop))
  const peer = isRouted ? holder : peerWithAddress(stack, packet.destination)
  path.passSighting({ nextHop, peer: peer && { publicIp: peer.publicIp, name: nameOfNode(peer) } })
}
