// The names of nodes in a status: that of the Kubernetes Node, or the one that the host has published.
import { usageError } from '../../base/errors.ts'
import { sanitize } from '../../base/text.ts'
import type { LeaseStatus } from './lease-status.ts'

export type NodeNaming = Pick<LeaseStatus, 'publicIp' | 'nodeName' | 'hostName'>

/** Addresses that a message lists. */
const MAX_LISTED = 8

export function nameOfNode({ nodeName, hostName }: NodeNaming): string | undefined {
  return nodeName ?? hostName
}

/** `192.0.2.2 (db1)`, or the address alone. */
export function addressAndName(node: NodeNaming): string {
  const name = nameOfNode(node)
  return name === undefined ? node.publicIp : `${node.publicIp} (${name})`
}

/** Returns a function that gives each of the nodes its name, or its address if it has none or shares it. */
export function uniqueNames(nodes: readonly NodeNaming[]): (node: NodeNaming) => string {
  const counts = new Map<string | undefined, number>()
  for (const name of nodes.map(nameOfNode)) counts.set(name, (counts.get(name) ?? 0) + 1)
  return (node) => {
    const name = nameOfNode(node)
    return name !== undefined && counts.get(name) === 1 ? name : node.publicIp
  }
}

/** Finds nodes by their name, or else by the first label of that. Case does not count, as in DNS. */
export function nodesNamed<T extends NodeNaming>(word: string, nodes: readonly T[]): T[] {
  const wanted = word.toLowerCase()
  const nameOf = (node: T) => nameOfNode(node)?.toLowerCase()
  const exact = nodes.filter((node) => nameOf(node) === wanted)
  return exact.length > 0 ? exact : nodes.filter((node) => nameOf(node)?.split('.')[0] === wanted)
}

/** As {@link nodesNamed}. @throws FlanneletteError `usage` if several hosts have the name */
export function nodeNamed<T extends NodeNaming>(word: string, nodes: readonly T[]): T | undefined {
  const found = nodesNamed(word, nodes)
  // A host can have several leases.
  const addresses = [...new Set(found.map(({ publicIp }) => publicIp))]
  if (addresses.length <= 1) return found[0]
  const listed = addresses.slice(0, MAX_LISTED).join(', ') + (addresses.length > MAX_LISTED ? ', …' : '')
  throw usageError(
    `${addresses.length} nodes have the name "${sanitize(word)}"`,
    `Use the node's address instead: ${listed}.`,
  )
}
