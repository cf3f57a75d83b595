// Reads the network stack inside a pod of this node, whose routes and rules the node's own stack does not show.

import type { Diagnosis } from '../../base/diagnosis.ts'
import { prefixed, sh, step, steps } from '../../base/remedy.ts'
import { sanitize } from '../../base/text.ts'
import type { HostFault } from '../../host/faults/fault.ts'
import { globalAddresses, linkNamed, neighbourEntry } from '../../host/links.ts'
import type { PodPort } from '../../host/pod-ports.ts'
import { covers } from '../../host/routes/policy-rules.ts'
import { EMPTY_HOST, type HostSnapshot, readHost } from '../../host/snapshot.ts'
import { nodeScope } from './node-scope.ts'
import type { ImaginedPacket } from './packet.ts'
import { podWith } from './pods.ts'
import { type Stack, stackOf } from './stack.ts'
import { explainPath } from './walk.ts'

export function podName({ name, port }: PodPort): string {
  return `the pod ${sanitize(name ?? `behind ${port.ifname}`)}`
}

/** Resolves with `null` if the pod cannot be read, or passes its frames on to a virtual machine. */
export async function readPodStack({ netns, podLink }: PodPort, hostName: string): Promise<Stack | null> {
  if (netns === undefined || podLink?.master !== undefined) return null
  const where = { namespace: netns }
  const host = await readHost(['links', 'routes', 'rules', 'neighbours', 'ruleset', 'settings'], where)
  const pathNode = { kind: 'pod', name: 'pod', host: hostName } as const
  return stackOf({ name: 'pod', pathNode, view: null }, { ...EMPTY_HOST, ...host }, where)
}

/** Returns the fault of a pod whose prefix is so short that it has asked its bridge for the MAC of a remote address. */
export async function shortPrefixFault(
  host: Pick<HostSnapshot, 'links'>,
  pod: PodPort,
  inside: Stack,
  sent: ImaginedPacket,
): Promise<HostFault | null> {
  const { source, destination } = sent
  const device = pod.podLink!.ifname
  const isIn = (address: string, { local, prefixlen }: PodPort['addresses'][number]) =>
    covers(`${local}/${prefixlen}`, address)
  const own = pod.addresses.find((address) => address.local === source && isIn(destination, address))
  const onBridge = globalAddresses(linkNamed(host, pod.port.master))
  const gateway = onBridge.find((address) => isIn(source, address))
  if (own === undefined || gateway === undefined || onBridge.some((address) => isIn(destination, address))) return null
  // A node with proxy ARP answers for remote addresses.
  const entry = neighbourEntry(inside, device, destination)
  if (entry === undefined || entry.lladdr !== undefined) return null
  const [hop] = (await inside.kernel.route({ packet: { ...sent, direction: 'output' } })).hops
  if (hop?.device !== device || hop.gateway !== null) return null
  const route = ['ip', 'route', 'replace', destination, 'via', gateway.local, 'dev', device]
  return {
    cause: `its address ${source}/${own.prefixlen} covers ${destination}, so it skips its gateway, and finds no MAC for that address`,
    remedy: steps(
      `Give the pod's address the prefix length /${gateway.prefixlen}, which ${pod.port.master} has.`,
      step(
        `Or, to fix only the traffic to ${destination}, add a route to the pod.`,
        sh`nsenter ${`--net=${pod.netns}`} ${route}`,
      ),
    ),
  }
}

/** Resolves with `null` unless a pod of this node sends the packet, and drops it or its reply itself, or has a rule that may. */
export async function diagnoseSender(node: Stack, packet: ImaginedPacket): Promise<Diagnosis | null> {
  const pod = podWith(node, packet.source)
  const stack = pod && (await readPodStack(pod, node.name))
  if (!pod || !stack) return null
  const { verdict, obstacle } = await explainPath(nodeScope(stack), packet)
  if (verdict === 'unknown' && obstacle!.step === 'firewall') {
    const sentence = `Not on this host itself, but perhaps in ${podName(pod)}: ${obstacle!.text}.`
    return { sign: '?', sentence, next: 'Check that rule inside the pod, and any proxy that the rule redirects to.' }
  }
  const fault =
    verdict === 'no'
      ? { cause: obstacle!.text, remedy: obstacle!.remedy }
      : await shortPrefixFault(node, pod, stack, packet)
  if (fault === null) return null
  const sentence = `Not on this host itself, but in ${podName(pod)}: ${fault.cause}.`
  return { sign: '!', sentence, next: fault.remedy ? prefixed('In that pod, ', fault.remedy) : null }
}
