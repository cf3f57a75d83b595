// Resolves the ends of a question on a node: an address, the name of a node, or that of a local pod or container.
import { usageError } from '../../base/errors.ts'
import { namedFew, sanitize } from '../../base/text.ts'
import type { PodPort } from '../../host/pod-ports.ts'
import { covers } from '../../host/routes/policy-rules.ts'
import { nodeNamed } from '../../model/status/node-names.ts'
import type { NodeView } from '../node/node-view.ts'

type NamedPod = Pick<PodPort, 'name' | 'addresses'>

/** Returns the public address of the node with this name. @throws FlanneletteError `usage` if several have it */
export function addressOfNode(word: string, { status, peers }: NodeView, isIpv6: boolean): string | undefined {
  const node = nodeNamed(word, [...(status?.lease ? [status.lease] : []), ...peers])
  return node && ((isIpv6 && node.publicIpv6) || node.publicIp)
}

/**
 * The namespace of a pod may be left out. Of a container in several networks, the address in `subnets` counts.
 * @throws FlanneletteError `usage`
 */
export function addressOfPod(
  word: string,
  pods: readonly NamedPod[],
  subnets: readonly string[],
  isIpv6: boolean,
): string {
  const exact = pods.filter(({ name }) => name === word)
  const found = exact.length > 0 ? exact : pods.filter(({ name }) => name?.endsWith(`/${word}`))
  if (found.length === 0) {
    const known = namesOf(pods).length === 0 ? '' : `; this node has ${namedFew(namesOf(pods))}`
    const remedy = `give an address, the name of a node, or the name of a pod or container of this node${known}`
    throw usageError(`"${sanitize(word)}" is not an address or a known name`, remedy)
  }
  const names = namesOf(found)
  if (names.length > 1)
    throw usageError(`${names.length} pods have the name "${word}"`, `give one of ${namedFew(names)}`)
  const all = found.flatMap(({ addresses }) => addresses)
  const wanted = isIpv6 || all.every(({ family }) => family === 'inet6') ? 'inet6' : 'inet'
  const addresses = all.filter(({ family }) => family === wanted).map(({ local }) => local)
  const address = addresses.find((local) => subnets.some((subnet) => covers(subnet, local))) ?? addresses[0]
  if (address !== undefined) return address
  const message = `${names[0]} has no ${isIpv6 ? 'IPv6 ' : ''}address that can be read`
  throw usageError(message, 'give its address, or run flannelette doctor as root on the host')
}

function namesOf(pods: readonly NamedPod[]): string[] {
  return [...new Set(pods.flatMap(({ name }) => name ?? []))]
}
