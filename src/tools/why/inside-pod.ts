// Reads the network stack inside a pod of this node, whose routes and rules the node's own stack does not show.
import type { Diagnosis } from '../../base/diagnosis.ts'
import { sanitize } from '../../base/text.ts'
import type { PodPort } from '../../host/pod-ports.ts'
import { EMPTY_HOST, readHost } from '../../host/snapshot.ts'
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

/** Resolves with `null` unless a pod of this node sends the packet, and is certain to drop it or its reply itself. */
export async function diagnoseSender(node: Stack, packet: ImaginedPacket): Promise<Diagnosis | null> {
  const pod = podWith(node, packet.source)
  const stack = pod && (await readPodStack(pod, node.name))
  if (!pod || !stack) return null
  const { verdict, obstacle } = await explainPath(nodeScope(stack), packet)
  if (verdict !== 'no') return null
  const sentence = `Not on this host itself, but in ${podName(pod)}: ${obstacle!.text}.`
  return { sign: '!', sentence, next: obstacle!.remedy ? `in that pod, ${obstacle!.remedy}` : null }
}
