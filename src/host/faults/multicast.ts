// Faults that keep the multicast of a pod from the relay, or from the pods that should get it.
import { ipv4, udp } from '../../../dataplane/index.ts'
import { MAX_GROUPS, RELAY_OVERHEAD_BYTES } from '../../../dataplane/internal.ts'
import { shellCommand } from '../../base/shell-command.ts'
import { namedFew } from '../../base/text.ts'
import { MULTICAST } from '../firewall/rules.ts'
import { POD_PORT } from '../flows.ts'
import { findListeners, readGroupDevice } from '../pod-groups.ts'
import type { HostSnapshot } from '../snapshot.ts'
import type { HostFault } from './fault.ts'
import { type AddressedPod, podsWithin } from './pod-links.ts'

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
export function groupQuestion({ source, destination, destinationPort }: GroupPacket): string {
  const port = destinationPort === POD_PORT ? [] : ['--udp', String(destinationPort)]
  return shellCommand('flannelette', 'why', source, destination, ...port)
}

export function silentRelayRemedy(packet: GroupPacket): string {
  return `start a relay there with flannelette multicast; if it runs, ask there with ${groupQuestion(packet)}, or check the path with flannelette ping`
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
    remedy: `give the pod that route: ${shellCommand('nsenter', `--net=${pod.netns}`, 'ip', 'route', 'replace', group, 'dev', ifname)}`,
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
    return { cause, remedy: 'use fewer groups there' }
  }
  if (listeners.length === 0) {
    return { cause: absent, remedy: 'start the program that listens; if it runs, ask the same on its host' }
  }
  return {
    cause: `the relay gets no IGMP report from ${namedFew(listeners)}, where a program listens to ${group}`,
    remedy: `the egress policy of that pod must allow ${MULTICAST.ipv4} with all protocols, and its firewall must let IGMP in and out`,
  }
}

/** Returns `null` if the relay's datagram with a packet of that size fits the tunnel. */
export function relayFragmentsFault(sizeBytes: number, tunnelMtu: number): HostFault | null {
  const wholeBytes = tunnelMtu - RELAY_OVERHEAD_BYTES
  if (sizeBytes <= wholeBytes) return null
  const payloadBytes = wholeBytes - ipv4.HEADER_LEN - udp.HEADER_LEN
  return {
    cause: `the relay must fragment a packet above ${wholeBytes} bytes, which is ${payloadBytes} bytes of UDP payload`,
    remedy: 'send smaller datagrams: lost fragments can fill the memory for reassembly on the receiving host',
  }
}
