// What a host can tell about a pod behind one of its bridges.
import { sh, step } from '../../base/remedy.ts'
import { linkOperand } from '../../base/shell-command.ts'
import { duplicateAddressFault, peerPodAddressFault } from '../../host/faults/devices.ts'
import { missingOwnMacFault, wrongPortFault } from '../../host/faults/neighbours.ts'
import { type AddressedPod, missingGatewayFault, podsWithin } from '../../host/faults/pod-links.ts'
import { ownerOf } from '../../host/firewall/remedy/owners.ts'
import { describeRule } from '../../host/firewall/verdict/ruleset.ts'
import type { LinkInfo } from '../../host/ip.ts'
import { globalAddresses, linkNamed, linkWithAddress } from '../../host/links.ts'
import { isBridge } from '../../host/pod-bridge.ts'
import { covers } from '../../host/routes/policy-rules.ts'
import { absentPodFault, addressTwiceFault } from '../node/faults/pod-addresses.ts'
import { portFault } from '../node/faults/ports.ts'
import { lossyHooks } from './devices.ts'
import { passFirewall } from './firewall.ts'
import { bridgeFaultFor, isInOwnSubnet, peerHolding } from './leases.ts'
import { addressValue, type ImaginedPacket } from './packet.ts'
import type { PacketPath } from './path.ts'
import type { Departure, Stack } from './stack.ts'

/** Returns `undefined` unless a pod of this host is known to have the address. */
export function podWith(stack: Stack, address: string): AddressedPod | undefined {
  return isInOwnSubnet(stack, address) ? podsWithin(stack, address)[0] : undefined
}

/** Checks the veth pair of the pod with this address, if it is a pod of this host. */
export function checkPodPort(path: PacketPath, stack: Stack, address: string): void {
  const pod = podWith(stack, address)
  const fault = pod && portFault(pod.port, pod.address, stack.links)
  if (!fault) return
  // On a single node the path begins at the routes, which have no part in this fault.
  const { hopList } = path
  if (hopList.followed.stops.length === 0) hopList.reach({ place: 'bridge', host: stack.pathNode.host })
  const ofBridge = pod.port.master === undefined ? bridgeFaultFor(stack, address) : undefined
  path.at(stack.name, 'bridge', 'link-down').fault('drop', ofBridge ?? { ...fault, device: pod.port.ifname })
}

/** Follows a frame through the bridge port of its source or its destination, if that is a pod of this host. */
export function passPodPort(
  path: PacketPath,
  stack: Stack,
  packet: ImaginedPacket,
  end: 'source' | 'destination',
): void {
  const pod = podWith(stack, packet[end])
  if (pod === undefined) return
  path.at(stack.name, 'address').fault('mayDivert', addressTwiceFault(stack, packet[end]))
  checkPodPort(path, stack, packet[end])
  const { ifname: device, linkinfo, master } = pod.port
  const record = path.at(stack.name, 'bridge', 'link-down')
  const { state = 'forwarding', locked } = linkinfo?.info_slave_data ?? {}
  if (state !== 'forwarding') {
    const remedy = 'Wait until the spanning tree protocol (STP) puts the port into the forwarding state.'
    record.mayDrop(`the port ${device} of ${master} is ${state}`, { device, remedy })
  }
  const unlock = step('Unlock the port.', sh`bridge link set dev ${device} locked off`)
  if (locked) record.suspect(`the port ${device} of ${master} is locked`, { device, remedy: unlock })
  if (linkNamed(stack, master)?.linkinfo?.info_data?.vlan_filtering) {
    const remedy = step('Check that the ports of the bridge are in the same VLAN.', sh`bridge vlan show`)
    record.suspect(`${master} filters VLANs, which are not read`, { device, remedy })
  }
  // The bandwidth plugin and network policies attach such hooks to healthy pods.
  for (const fault of lossyHooks(stack, pod.port)) record.fault('suspect', fault)
  if (end === 'destination') record.fault('mayDrop', wrongPortFault(stack, pod))
  checkPortMtu(path, stack, pod, packet)
  const hook = end === 'source' ? 'ingress' : 'egress'
  const chains = stack.ruleset.chains.filter((chain) => chain.hook === hook && chain.devices?.includes(device))
  if (chains.length === 0) return
  const ofPort = { ...stack, ruleset: { ...stack.ruleset, chains } }
  passFirewall(path, ofPort, { ...packet, direction: 'forward', inputDevice: device, outputDevice: device })
}

/** A veth or a bridge passes frames that exceed the MTU by a VLAN tag (is_skb_forwardable). */
export const VLAN_TAG_BYTES = 4

/** A pod sends no packet that exceeds its own MTU, and br_netfilter may fragment a packet for the port. */
function checkPortMtu(path: PacketPath, stack: Stack, { port, podLink }: AddressedPod, packet: ImaginedPacket): void {
  const { ifname: device, mtu } = port
  if (podLink === undefined || podLink.mtu <= mtu || packet.sizeBytes <= mtu + VLAN_TAG_BYTES) return
  const text = `the veth ${device} has MTU ${mtu} and its pod ${podLink.mtu}`
  const remedy = step(
    'Give the veth the same MTU as the pod.',
    sh`ip link set ${linkOperand(device)} mtu ${podLink.mtu}`,
  )
  path.at(stack.name, 'bridge').mayDrop(text, { device, remedy })
}

/** A bridge passes no frame between two isolated ports. */
export function checkIsolation(path: PacketPath, stack: Stack, { source, destination }: ImaginedPacket): void {
  const [from, to] = [source, destination].map((address) => podWith(stack, address)?.port)
  if (from === to || !from?.linkinfo?.info_slave_data?.isolated || !to?.linkinfo?.info_slave_data?.isolated) return
  const remedy = step(
    'Unless the pods are isolated on purpose, turn port isolation off.',
    sh`bridge link set dev ${from.ifname} isolated off`,
  )
  const text = `the ports ${from.ifname} and ${to.ifname} are isolated`
  path.at(stack.name, 'bridge', 'link-down').drop(text, { device: from.ifname, remedy })
}

/** Checks that the frames of a pod to its gateway reach this host. */
export async function checkPodGateway(path: PacketPath, stack: Stack, packet: ImaginedPacket): Promise<void> {
  const pod = podWith(stack, packet.source)
  const bridge = linkNamed(stack, pod?.port.master)
  if (pod === undefined || bridge === undefined) return
  const record = path.at(stack.name, 'bridge')
  for (const gateway of await stack.gatewaysOf(pod)) {
    record.fault(gateway === packet.destination ? 'drop' : 'suspect', missingGatewayFault(stack, pod, gateway))
  }
  record.fault('suspect', missingOwnMacFault(stack, bridge))
}

/** Checks that the host does not have the address of a pod. The question may also mean the host, so no drop is certain. */
export function checkPodAddress(path: PacketPath, stack: Stack, address: string): void {
  const holder = linkWithAddress(stack, address)
  if (holder === undefined) return
  const record = path.at(stack.name, 'address')
  if (podWith(stack, address) !== undefined)
    record.fault('mayDivert', duplicateAddressFault(address, 'a pod', holder.ifname))
  else if (peerHolding(stack, address) !== undefined) record.fault('warn', peerPodAddressFault(address, holder))
}

function isBroadcastOn(link: LinkInfo, address: string): boolean {
  return globalAddresses(link).some(({ family, local, prefixlen }) => {
    const size = 2 ** (32 - prefixlen)
    return (
      family === 'inet' && covers(`${local}/${prefixlen}`, address) && Number(addressValue(address)) % size === size - 1
    )
  })
}

/** Checks that a pod has the address to which a request goes. */
export function checkPodExists(path: PacketPath, { stack, link, packet, nextHop }: Departure): void {
  const isForPod = packet.state === 'new' && isBridge(link) && !isBroadcastOn(link, nextHop)
  const fault = isForPod ? absentPodFault(stack, nextHop) : null
  if (fault === null) return
  const rule = path.destinationRule
  let { remedy } = fault
  // kube-proxy would write its rule again.
  if (rule && ownerOf(rule)?.name === 'kube-proxy')
    remedy = 'Check the endpoints of the Service, and check that kube-proxy is running on this node.'
  else if (rule)
    remedy = `Start the pod again, and update the NAT rule with the pod's current address. If the pod is gone for good, delete the rule: ${describeRule(rule)}`
  path.at(stack.name, 'bridge', 'no-neighbour').fault('drop', { ...fault, remedy })
}
