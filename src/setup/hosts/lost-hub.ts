// Warns when a command leaves a WireGuard network without the node that `Backend.Hub` names.
import { orNull } from '../../base/or-null.ts'
import { placeholder, type Remedy, sh, step } from '../../base/remedy.ts'
import { decodeBackend } from '../../config/decode-backend.ts'
import { parseNetworkConfig } from '../../config/network-config.ts'
import { isVacant } from '../../model/lease/vacant-lease.ts'
import { hubCandidates } from '../../model/status/hub.ts'
import { leaseStatus } from '../../model/status/lease-status.ts'
import { type ListedNode, nodeAddress, nodeInWords } from '../node-list.ts'

const CUT_OFF = 'Nodes behind different NATs cannot reach each other without a hub.'

function hubOf(rawConfig: string): string | undefined {
  return orNull(() => decodeBackend(parseNetworkConfig(rawConfig)))?.wireguard?.hub
}

function nodesThatFit(hub: string, nodes: readonly ListedNode[]): ListedNode[] {
  const named = nodes
    .filter(({ lease }) => !isVacant(lease))
    .map((node) => ({ ...leaseStatus(node.lease), ...(node.name !== null && { hostName: node.name }), node }))
  return hubCandidates(hub, named).map(({ node }) => node)
}

/** Returns `null` unless the removal of the node leaves the network without a hub. */
export function hubRemovalWarning(rawConfig: string, node: ListedNode, nodes: readonly ListedNode[]): Remedy | null {
  const hub = hubOf(rawConfig)
  const fitting = hub === undefined ? [] : nodesThatFit(hub, nodes)
  if (fitting.length !== 1 || fitting[0] !== node) return null
  return step(
    `${nodeInWords(node)} is the hub of the network. ${CUT_OFF} Make another node with a public address the hub.`,
    sh`flannelette network set Backend.Hub=${placeholder('NODE')}`,
  )
}

export interface FirstHost {
  /** The first subnet, the name and the public address of this host's node. */
  readonly subnet: string
  readonly name: string
  readonly address: string
  /** The address that the store had before this command. */
  readonly formerAddress: string
}

/** For a first host that has taken over a store. Returns `null` unless the hub is unknown, or is the host that was replaced. */
export function replacedHubWarning(rawConfig: string, own: FirstHost, listed: readonly ListedNode[]): Remedy | null {
  const hub = hubOf(rawConfig)
  if (hub === undefined) return null
  // The node may not have published its name yet.
  const nodes = listed.map((node) =>
    leaseStatus(node.lease).subnet === own.subnet ? { ...node, name: own.name } : node,
  )
  const [node, ...others] = nodesThatFit(hub, nodes)
  const isReplaced = node !== undefined && own.formerAddress !== own.address && nodeAddress(node) === own.formerAddress
  if (node !== undefined && others.length === 0 && !isReplaced) return null
  let fault = `the hub ${hub} is the first host that this host replaces`
  if (node === undefined) fault = `no node has the name or the address of the hub ${hub}`
  if (others.length > 0) fault = `several nodes have the name of the hub ${hub}`
  return step(
    `${fault}. ${CUT_OFF} If all nodes can reach this host, make it the hub.`,
    sh`flannelette network set ${`Backend.Hub=${own.address}`}`,
  )
}
