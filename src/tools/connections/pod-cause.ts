// Reads a pod to which packets were handed in vain: its route back, its sockets and its firewall.

import { run } from '../../host/command.ts'
import type { HostFault } from '../../host/faults/fault.ts'
import { podRouteFault, readPodStack } from '../why/inside-pod.ts'
import { nodeScope } from '../why/node-scope.ts'
import { type ImaginedPacket, replyTo } from '../why/packet.ts'
import { packetOf } from '../why/question.ts'
import { explainPath, type WhyResult } from '../why/walk.ts'
import type { FailurePlace } from './place.ts'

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
    : ((await podRouteFault(host, pod, stack, replyTo(request), false)) ?? (await backlogFault(request, pod.netns!)))
  return fault ?? explainPath(nodeScope(stack), request)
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
