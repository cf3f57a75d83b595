// The packets that a firewall must pass for multicast between hosts. The relay and `why` evaluate the same flows.
import { formatAddress, formatPrefix, type Prefix, prefixBehind } from '../../dataplane/index.ts'
import { RELAY_PORT } from '../../dataplane/internal.ts'
import { type Flow, POD_PORT } from './flows.ts'

const UDP = { family: 'ipv4', protocol: 'udp', hasReversePath: true } as const

/**
 * Returns the datagrams to and from the relay of a peer, by default that of the next subnet. Both relays keep sending between
 * the same ports, so what arrives belongs to a tracked connection, and most firewalls need no rule for it.
 */
export function relayFlows(network: Prefix, subnet: Prefix, device: string, peerSubnet = prefixBehind(subnet)): Flow[] {
  const own = formatAddress(subnet.address)
  const peer = formatAddress(peerSubnet.address)
  const datagram = { ...UDP, sourcePort: RELAY_PORT, destinationPort: RELAY_PORT }
  const packets: Flow['packet'][] = [
    { ...datagram, direction: 'output', state: 'new', source: own, destination: peer, outputDevice: device },
    { ...datagram, direction: 'input', state: 'established', source: peer, destination: own, inputDevice: device },
  ]
  return packets.map((packet) => ({ kind: 'multicast', network: formatPrefix(network), packet }))
}

/** Returns the packet from a pod to a group, as br_netfilter shows it to the firewall. */
export function groupFlow(network: string, bridge: string, source: string, destination: string, port?: number): Flow {
  const ports = { sourcePort: POD_PORT, destinationPort: port ?? POD_PORT, hasSamplePorts: port === undefined }
  const path = { direction: 'forward', state: 'new', inputDevice: bridge, outputDevice: bridge } as const
  return { kind: 'multicast', network, packet: { ...UDP, ...path, ...ports, source, destination } }
}
