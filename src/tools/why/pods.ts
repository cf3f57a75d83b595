import { podAddressIn, portFault } from '../../host/pod-ports.ts'
import { isInOwnSubnet } from './leases.ts'
import type { PacketPath } from './path.ts'
import type { Departure } from './position.ts'
import type { Stack } from './stack.ts'

/** Checks the veth pair of the pod with this address, if it is a pod of this host. */
export function checkPodPort(path: PacketPath, stack: Stack, address: string): void {
  if (!isInOwnSubnet(stack, address)) return
  for (const pod of stack.podPorts) {
    const podAddress = podAddressIn(address, pod)
    const fault = podAddress && portFault(pod.port, podAddress, stack.links)
    if (fault) path.at(stack.name, 'bridge', 'link-down').drop(fault.cause, { remedy: fault.remedy })
  }
}

/** Checks that a pod has the address to which NAT sends a request. That is known only if all ports of the bridge can be read. */
export function checkEndpointExists(path: PacketPath, { stack, link, packet, nextHop }: Departure): void {
  const isEndpoint = path.translations.some(({ before }) => before.destination !== packet.destination)
  if (packet.state !== 'new' || !isEndpoint || link.linkinfo?.info_kind !== 'bridge') return
  const pods = stack.podPorts
  const podLinks = stack.links
    .filter(({ master }) => master === link.ifname)
    .map((port) => pods.find((pod) => pod.port === port)?.podLink)
  // A pod with a virtual machine passes its frames on to a bridge inside.
  if (podLinks.some((podLink) => podLink === undefined || podLink.master !== undefined)) return
  if (podLinks.some((podLink) => podLink?.addr_info?.some(({ local }) => local === nextHop))) return
  path.at(stack.name, 'bridge', 'no-neighbour').drop(`no pod on ${link.ifname} has the address ${nextHop}`, {
    remedy: 'start that pod, or remove the endpoint from the rule that translates the destination',
  })
}
