// Faults that keep the multicast of a pod from the relay, or from the pods that should get it.
import { ipv4, udp } from '../../dataplane/index.ts'
import { type Command, placeholder, type Remedy, sh, step, steps } from '../base/remedy.ts'
import { namedFew } from '../base/text.ts'
import type { HostFault } from '../host/faults/fault.ts'
import { type AddressedPod, podsWithin } from '../host/faults/pod-links.ts'
import { MULTICAST } from '../host/firewall/rules.ts'
import { POD_PORT } from '../host/flows.ts'
import type { HostSnapshot } from '../host/snapshot.ts'
import { findListeners, readGroupDevice } from './pod-groups.ts'
import { RELAY_OVERHEAD_BYTES } from './relay/forwarder.ts'
import { MAX_GROUPS } from './relay/relay-message.ts'

interface GroupPacket {
  readonly source: string
  readonly destination: string
  readonly destinationPort?: number | undefined
}

export function podLabel({ name, address }: AddressedPod): string {
  return name === undefined ? address.local : `${name} (${address.local})`
}

/** Resolves with the pods of a subnet that listen to the packet's group. The sender, which often does, is left out. */
export function findOtherListeners(
  host: Pick<HostSnapshot, 'podPorts'>,
  subnet: string,
  { source, destination }: GroupPacket,
): Promise<AddressedPod[]> {
  const pods = podsWithin(host, subnet).filter(({ address }) => address.local !== source)
  return findListeners(pods, destination)
}

/** Returns the command of `why` for another host, which does not know the pod by its name. */
export function groupQuestion({ source, destination, destinationPort }: GroupPacket): Command {
  const port = destinationPort === POD_PORT ? [] : ['--udp', String(destinationPort)]
  return sh`flannelette why ${[source, destination, ...port]}`
}

export function silentRelayRemedy(packet: GroupPacket, host = 'the other host'): Remedy {
  return steps(
    step('Start a multicast relay.', sh`flannelette multicast`, host),
    step('If a relay already runs, find out what happens to the packet.', groupQuestion(packet), host),
    step('Or check the path to that host.', sh`flannelette ping ${placeholder('NODE')}`),
  )
}

/** Resolves with `null` if the pod routes the group to its bridge, or cannot be read. */
export async function readGroupRouteFault(pod: AddressedPod | undefined, group: string): Promise<HostFault | null> {
  if (pod?.netns === undefined || pod.podLink === undefined) return null
  const { ifname } = pod.podLink
  const device = await readGroupDevice(pod.netns, group)
  if (device === ifname) return null
  const route = device === undefined ? `has no route for ${group}` : `routes ${group} through ${device}`
  return {
    cause: `the pod ${podLabel(pod)} ${route}, so only a program that selects ${ifname} itself reaches the bridge`,
    remedy: step(
      'Add a route for the group in the pod.',
      sh`nsenter ${`--net=${pod.netns}`} ip route replace ${group} dev ${ifname}`,
    ),
  }
}

/**
 * For a group that no relay has learned.
 * @param where continues "no pod"
 * @param listeners the pods that have joined it all the same
 * @param fullHosts those at the limit of groups
 */
export function unknownGroupFault(
  group: string,
  where: string,
  listeners: readonly string[],
  fullHosts: readonly string[],
): HostFault {
  const absent = `no pod ${where} listens to ${group}`
  if (fullHosts.length > 0) {
    const cause = `either ${absent}, or the group is past the limit of ${MAX_GROUPS} groups on ${namedFew(fullHosts)}`
    return { cause, remedy: `Use fewer multicast groups on ${namedFew(fullHosts)}.` }
  }
  if (listeners.length === 0) {
    return {
      cause: absent,
      remedy: 'Start the program that listens to the group. If it already runs, repeat this command on its host.',
    }
  }
  return {
    cause: `the relay gets no IGMP report from ${namedFew(listeners)}, where a program listens to ${group}`,
    remedy: `Allow ${MULTICAST.ipv4} with all protocols in the egress policy of that pod. Also allow IGMP in both directions in the pod's firewall.`,
  }
}

/** Returns `null` if the relay's datagram with a packet of that size fits the tunnel. */
export function relayFragmentsFault(sizeBytes: number, tunnelMtu: number): HostFault | null {
  const wholeBytes = tunnelMtu - RELAY_OVERHEAD_BYTES
  if (sizeBytes <= wholeBytes) return null
  const payloadBytes = wholeBytes - ipv4.HEADER_LEN - udp.HEADER_LEN
  return {
    cause: `the relay must fragment a packet above ${wholeBytes} bytes, which is ${payloadBytes} bytes of UDP payload`,
    remedy:
      'Send smaller datagrams. If fragments are lost, the others can fill the reassembly memory of the receiving host.',
  }
}
