// Reads a pod to which packets were handed in vain: its route back, its sockets and its firewall.

import { familyOf } from '../../base/ip-family.ts'
import { sh, step, steps } from '../../base/remedy.ts'
import { run } from '../../host/command.ts'
import type { HostFault } from '../../host/faults/fault.ts'
import { globalAddresses, linkNamed, linkWithAddress } from '../../host/links.ts'
import { covers } from '../../host/routes/policy-rules.ts'
import { describeDecision } from '../../host/routes/route-lookup.ts'
import { readPodStack, shortPrefixFault } from '../why/inside-pod.ts'
import { routeBack } from '../why/kernel.ts'
import { nodeScope } from '../why/node-scope.ts'
import { type ImaginedPacket, replyTo } from '../why/packet.ts'
import { packetOf } from '../why/question.ts'
import type { Stack } from '../why/stack.ts'
import { explainPath, type WhyResult } from '../why/walk.ts'
import type { PacketEnds } from './observation.ts'
import type { FailurePlace } from './place.ts'

type PodPlace = FailurePlace & { readonly kind: 'pod' }

/** Resolves with a fault, or else with what `why` finds in the pod; with `null` if the pod cannot be read. */
export async function readPod(place: PodPlace, isClient: boolean): Promise<HostFault | WhyResult | null> {
  const { pod, node, packet } = place
  const stack = await readPodStack(pod, node.name)
  if (stack === null) return null
  const imagined = ({ source, destination }: PacketEnds) => {
    const port = destination.port === null ? {} : { [packet.message.kind === 'tcp' ? 'tcp' : 'udp']: +destination.port }
    return packetOf(source.host, destination.host, { ...port, sourcePort: Number(source.port) })
  }
  if (isClient)
    return explainPath(nodeScope(stack), imagined({ source: packet.destination, destination: packet.source }))
  const request = imagined(packet)
  const fault =
    (await shortPrefixFault(place.host, pod, stack, replyTo(request))) ??
    (await routeBackFault(stack, request, place)) ??
    (await backlogFault(request, pod.netns!))
  return fault ?? explainPath(nodeScope(stack), request)
}

async function routeBackFault(
  stack: Stack,
  request: ImaginedPacket,
  { pod, host }: PodPlace,
): Promise<HostFault | null> {
  const { source, destination } = request
  const device = pod.podLink!.ifname
  const decision = await routeBack(stack, request)
  const [hop] = decision.hops
  const isOnLink = (address: string) =>
    pod.addresses.some(({ local, prefixlen }) => covers(`${local}/${prefixlen}`, address))
  const nextHop = hop?.gateway ?? source
  if (hop?.device === device && (linkWithAddress(host, nextHop) !== undefined || isOnLink(source))) return null
  // A router or a link-local gateway on the same bridge may be intended.
  if (hop?.device === device && hop.gateway !== null) return null
  const gateway = globalAddresses(linkNamed(host, pod.port.master)).find(
    ({ local }) => familyOf(local) === familyOf(destination) && isOnLink(local),
  )
  const via = isOnLink(source) || gateway === undefined ? [] : ['via', gateway.local, 'onlink']
  const command = sh`nsenter ${`--net=${pod.netns}`} ip route replace ${source} ${via} dev ${device}`
  return {
    cause: `the response does not return to the node by ${device}: ${source} ${describeDecision(decision)}`,
    remedy: steps(
      'Correct the routes inside the pod.',
      decision.rule === null && step('Or, to fix only this client, add a route to the pod.', command),
    ),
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
