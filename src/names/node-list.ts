// Keeps the stored list of nodes current. The daemon's status shows when a node or its name has changed. Only the store knows
// the invitations, so the list itself comes from `flannelette nodes`.

import { holdsAlready, writeFileAtomically } from '../base/atomic-file.ts'
import { orNull } from '../base/or-null.ts'
import { withOwnProgram } from '../base/own-program.ts'
import { jsonText } from '../base/text.ts'
import { run } from '../host/command.ts'
import type { DaemonStatus } from '../model/status/daemon-status.ts'
import { nameOfNode } from '../model/status/node-names.ts'
import { type NamedNode, NODES_FILE } from './name-files.ts'
import { dnsLabel } from './name-plan.ts'

const LIST_LIMIT = { timeoutMs: 60_000 }

/** The fields that are read of `nodes --json`. */
interface PrintedNode {
  readonly name: string | null
  /** `null` for an unused invitation, and for a host whose lease has expired. */
  readonly address: string | null
  readonly subnet: string
  readonly isThisHost: boolean
  readonly hasInvitation: boolean
}

export type KnownPeers = Pick<DaemonStatus, 'peers' | 'leftOut'>

/**
 * Returns a text that differs whenever the list must be read again. The list may have been read while a peer was away for a moment,
 * so the same peers in a later table count as a change. Each process of the daemon numbers its tables anew.
 */
export function nodesSignature({ pid, generation, lease, peers, leftOut }: DaemonStatus): string {
  const nodes = [...(lease === null ? [] : [lease]), ...peers, ...leftOut]
  return [pid, generation, ...nodes.map((node) => `${node.subnet} ${node.publicIp} ${nameOfNode(node)}`)].join()
}

/** Resolves with the nodes of the store, and stores them. @throws FlanneletteError `host-command` */
export async function refreshNodes(stateDirectory: string, last: readonly NamedNode[]): Promise<NamedNode[]> {
  const listing = await run(
    withOwnProgram(['flannelette', 'nodes', '--json', '--state-dir', stateDirectory]),
    LIST_LIMIT,
  )
  const nodes = namedNodes(JSON.parse(listing).nodes, last)
  const text = jsonText(nodes)
  // A host with a full disk must still ask a new node before it takes a name.
  if (!holdsAlready(NODES_FILE, text))
    orNull(() => writeFileAtomically(NODES_FILE, text, { mode: 0o644, durable: true }))
  return nodes
}

/**
 * A node that has yet to join a new store has no name there, and keeps its last one unless another node has it now. A host without
 * a lease stays in the list, because it keeps the shared names of its containers.
 */
export function namedNodes(listed: readonly PrintedNode[], last: readonly NamedNode[]): NamedNode[] {
  const labelOf = (name: string) => dnsLabel(name.split('.')[0]!)
  const joined = listed.filter(({ address }) => address !== null)
  const taken = new Set(joined.map(({ name }) => labelOf(name ?? '')))
  return listed.map(({ name, address: publicIp, subnet, isThisHost, hasInvitation }) => {
    const address = firstAddressOf(subnet)
    const known = name ?? last.find((node) => node.address === address && !taken.has(node.name))?.name
    return { name: publicIp === null ? null : labelOf(known ?? ''), address, isThisHost, hasInvitation }
  })
}

/**
 * Returns the addresses of the name servers that the daemon cannot reach. A host has no route if the daemon leaves it out, or if it
 * has no lease, and so no name in the list. Its absence from the status proves nothing, because a daemon that starts lists no peers
 * yet. The list may be older than the status, so a peer of the status always has a route.
 */
export function hostsWithoutRoute(nodes: readonly NamedNode[], { peers, leftOut }: KnownPeers): Set<string> {
  const routed = new Set(peers.map(({ subnet }) => firstAddressOf(subnet)))
  const nameless = nodes.filter(({ name }) => name === null).map(({ address }) => address)
  const suspects = [...nameless, ...leftOut.map(({ subnet }) => firstAddressOf(subnet))]
  return new Set(suspects.filter((address) => !routed.has(address)))
}

function firstAddressOf(subnet: string): string {
  return subnet.split('/')[0]!
}
