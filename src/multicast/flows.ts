// The packets that a firewall must pass for multicast between hosts. The relay and `why` evaluate the same flows.
import { formatAddress, formatPrefix, type Prefix, parseIpAddress, prefixBehind } from '../../dataplane/index.ts'
import { MULTICAST } from '../host/firewall/rules.ts'
import { type Flow, POD_PORT } from '../host/flows.ts'
import { covers } from '../host/routes/policy-rules.ts'
import { RELAY_PORT } from './relay/relay-message.ts'

const UDP = { family: 'ipv4', protocol: 'udp', hasReversePath: true } as const

export function isGroup(word: string): boolean {
  return parseIpAddress(word) !== null && (covers(MULTICAST.ipv4, word) || covers(MULTICAST.ipv6, word))
}

/** Returns what the relay of one subnet sends to that of another. */
export function relayDatagram(from: Prefix, to: Prefix) {
  const ends = { source: formatAddress(from.address), destination: formatAddress(to.address) }
  return { family: 'ipv4', protocol: 'udp', sourcePort: RELAY_PORT, destinationPort: RELAY_PORT, ...ends } as const
}

/**
 * Returns the datagrams to and from the relay of a peer, by default that of the next subnet. Both relays keep sending between
 * the same ports, so what arrives belongs to a tracked connection, and most firewalls need no rule for it.
 */
export function relayFlows(network: Prefix, subnet: Prefix, device: string, peerSubnet = prefixBehind(subnet)): Flow[] {
  const packets: Flow['packet'][] = [
    { ...UDP, ...relayDatagram(subnet, peerSubnet), direction: 'output', state: 'new', outputDevice: device },
    { ...UDP, ...relayDatagram(peerSubnet, subnet), direction: 'input', state: 'established', inputDevice: device },
  ]
  return packets.map((packet) => ({ kind: 'multicast', network: formatPrefix(network), packet }))
}

/** Returns the packet from a pod to a group, as br_netfilter shows it to the firewall. */
export function groupFlow(network: string, bridge: string, source: string, destination: string, port?: number): Flow {
  const ports = { sourcePort: POD_PORT, destinationPort: port ?? POD_PORT, hasSamplePorts: port === undefined }
  const path = { direction: 'forward', state: 'new', inputDevice: bridge, outputDevice: bridge } as const
  return { kind: 'multicast', network, packet: { ...UDP, ...path, ...ports, source, destination } }
}
