// Finds causes inside the pods at the ends of a connection: their routes, neighbours, sockets, firewall and MTU.

import { familyOf } from '../../base/ip-family.ts'
import { run } from '../../host/command.ts'
import type { HostFault } from '../../host/faults/fault.ts'
import { podsWithin } from '../../host/faults/pod-links.ts'
import { staleMacRemedy } from '../node/faults/peers.ts'
import { largerMtuFault } from '../node/faults/ports.ts'
import { podName, podRouteFault, readPodStack } from '../why/inside-pod.ts'
import { nodeScope } from '../why/node-scope.ts'
import { headerBytesOf, type ImaginedPacket, replyTo } from '../why/packet.ts'
import { packetOf } from '../why/question.ts'
import { explainPath, type WhyResult } from '../why/walk.ts'
import type { FailurePlace } from './place.ts'
import type { AssessedConnection, Cause } from './verdict.ts'

/** Resolves with a fault, or else with what `why` finds in the pod; with `null` if the pod cannot be read. */
export async function readPod(
  { pod, node, host, packet, isResponse }: FailurePlace & { readonly kind: 'pod' },
  isOpen: boolean,
): Promise<HostFault | WhyResult | null> {
  const stack = await readPodStack(pod, node.name)
  if (stack === null) return null
  const [client, server] = isResponse ? [packet.destination, packet.source] : [packet.source, packet.destination]
  const port = server.port === null ? {} : { [packet.message.kind === 'tcp' ? 'tcp' : 'udp']: Number(server.port) }
  const request = packetOf(client.host, server.host, { ...port, sourcePort: Number(client.port), isOpen })
  const fault = isResponse
    ? null
    : ((await podRouteFault(host, pod, stack, replyTo(request))) ?? (await backlogFault(request, pod.netns!)))
  return fault ?? explainPath(nodeScope(stack), request)
}

/** Explains frames that are seen on the node, which then does not accept them because of their destination MAC. */
export async function wrongMacCause(
  { packet, link, host, node }: FailurePlace,
  sender: string | undefined,
): Promise<Cause | null> {
  const [pod] = podsWithin(host, packet.source.host)
  const stack = pod && (await readPodStack(pod, node.name))
  const sent = { ...packetOf(packet.source.host, packet.destination.host, {}), state: 'established' } as const
  const fault = stack && (await podRouteFault(host, pod, stack, sent))
  if (fault) return { isCertain: true, where: `in ${podName(pod)}`, text: fault.cause, remedy: fault.remedy }
  if (!packet.isForOtherMac || link === undefined || link.master !== undefined) return null
  return {
    isCertain: true,
    where: `on ${sender ?? 'the sender'}`,
    text: `the frames are not addressed to ${link.address}, the MAC of ${link.ifname} on ${node.name}`,
    remedy: staleMacRemedy(node.name, sender),
  }
}

/** A bridge, a container or a virtual machine inside a pod does not learn the MTU of the pod. */
export function announcedMtuCause(
  { outcome, client, server, endpoint, data }: AssessedConnection,
  { host, link }: FailurePlace,
): Cause | null {
  if (outcome !== 'stalled-on-large-packets' || !data?.mssBytes) return null
  const announcedBytes = data.mssBytes + headerBytesOf({ family: familyOf(client.host), protocol: 'tcp' })
  const pods = [client, endpoint ?? server].flatMap((end) => podsWithin(host, end.host))
  const pod = pods.find(({ port }) => port.mtu < announcedBytes)
  if (pod === undefined) {
    const fault = pods[0] && link && link.mtu < announcedBytes && largerMtuFault(pods[0], link)
    return fault ? { isCertain: true, where: `in ${podName(pods[0]!)}`, text: fault.cause, remedy: fault.remedy } : null
  }
  const { mtu } = pod.port
  return {
    isCertain: true,
    where: `in ${podName(pod)}`,
    text: `the handshake announces an MTU of at least ${announcedBytes} (MSS ${data.mssBytes}), but the link of the pod has ${mtu}`,
    remedy: `Set the MTU to ${mtu} in the pod, and in any container or virtual machine that runs inside it. For Docker in a pod, start dockerd with --mtu ${mtu}, and give its networks com.docker.network.driver.mtu=${mtu}.`,
  }
}

/** The kernel drops SYNs while more connections wait to be accepted than the backlog allows. */
async function backlogFault(
  { protocol, destinationPort }: ImaginedPacket,
  namespace: string,
): Promise<HostFault | null> {
  if (protocol !== 'tcp') return null
  const listing = await run(['ss', '-Hlnt', `sport = :${destinationPort}`], { namespace })
  for (const [, waiting, backlog] of listing.matchAll(/^LISTEN +(\d+) +(\d+)/gm)) {
    if (Number(waiting) <= Number(backlog)) continue
    return {
      cause: `the listen backlog of port ${destinationPort} is full: ${waiting} connections wait for the server to accept them`,
      remedy: 'If the server hangs, restart it. If it is only busy, raise its listen backlog.',
    }
  }
  return null
}
