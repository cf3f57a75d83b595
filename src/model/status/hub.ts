// The hub of a WireGuard network in a status: which node it is, which peers are reached through it, and which would need one.

import { containsAddress, parseIpAddress, parseIpPrefix } from '../../../dataplane/index.ts'
import { placeholder, type Remedy, sh, step, steps } from '../../base/remedy.ts'
import { nameOperand } from '../../base/shell-command.ts'
import { withNetworkSet } from '../../config/network-set-remedy.ts'
import type { DaemonStatus, PeerStatus } from './daemon-status.ts'
import { hasPublicAddress, type LeaseStatus } from './lease-status.ts'
import { nodesNamed, uniqueNames } from './node-names.ts'
import { isSilent } from './peer-watch.ts'

type Peer = Pick<LeaseStatus, 'publicIp'> & Partial<Pick<PeerStatus, 'sessions' | 'state'>> & { reason?: string }

/** Addresses that NAT usually hides: RFC 1918 and RFC 6598. */
const HIDDEN_PREFIXES = ['10.0.0.0/8', '172.16.0.0/12', '192.168.0.0/16', '100.64.0.0/10'].map(
  (text) => parseIpPrefix(text)!,
)

export function isHidden(address: string): boolean {
  return HIDDEN_PREFIXES.some((prefix) => containsAddress(prefix, parseIpAddress(address) ?? 0))
}

/** Returns the nodes that a value of `Backend.Hub` fits. The network has a hub only if there is exactly one. */
export function hubCandidates<T extends LeaseStatus>(word: string, nodes: readonly T[]): T[] {
  return [...nodes.filter((node) => hasPublicAddress(node, word)), ...nodesNamed(word, nodes)]
}

/** Returns whether the node of this status is the hub. */
export function isHub(status: DaemonStatus | null | undefined, peers: readonly LeaseStatus[]): boolean {
  const word = status?.wireguard?.hub
  if (word === undefined || status?.lease == null) return false
  const candidates = hubCandidates(word, [status.lease, ...peers])
  return candidates.length === 1 && candidates[0] === status.lease
}

/** Returns the name of the hub if packets to the peer pass it, in any address family. */
export function hubNameOf({ sessions }: Pick<Peer, 'sessions'>): string | undefined {
  return sessions?.find(({ through }) => through !== undefined)?.through?.name
}

/** The steps for a peer that does not answer through the hub. */
export function silentThroughHubRemedy(hub: string): Remedy {
  return steps(
    step('Check that the hub answers.', sh`flannelette ping ${nameOperand(hub)}`),
    step('If the hub answers, look for a fault on it.', sh`flannelette doctor`, hub),
    'Then run the same command on the peer, which needs flannelette 0.10.0 or newer.',
  )
}

/**
 * Returns cause and remedy for a peer that has never made a handshake, if the network has no hub, both nodes have private
 * addresses, and either these are the same or a node with a public address answers. Otherwise `undefined`.
 */
export function missingHubAdvice(peer: Peer, status: DaemonStatus | null): Remedy | undefined {
  if (status?.wireguard === undefined || status.wireguard.hub !== undefined || status.lease === null) return undefined
  if (hasHandshake(peer) || !isHidden(peer.publicIp) || !isHidden(status.lease.publicIp)) return undefined
  if (peer.reason !== undefined && peer.reason !== 'own-address') return undefined
  const isTwin = peer.publicIp === status.lease.publicIp
  const server = status.peers.find((node) => !isHidden(node.publicIp) && hasHandshake(node) && !isSilent(node))
  if (server === undefined && !isTwin) return undefined
  const name = server && uniqueNames([status.lease, ...status.peers])(server)
  const cause = isTwin
    ? 'If that peer is on a different private network that uses the same address, both hosts are behind NAT.'
    : `The peer's private address has never answered, but the public address of ${name} does. Unless the peer is down, both hosts are behind NAT.`
  const remedy = `Make ${name ?? 'a node with a public address'} the hub. A hub can read the traffic that it forwards.`
  return withNetworkSet(
    steps(cause, remedy),
    name === undefined ? sh`Backend.Hub=${placeholder('NODE')}` : `Backend.Hub=${name}`,
  )
}

/** A peer with the address of this node has no direct path, and the daemon takes up to 20 s to turn to the hub. */
export function awaitsHub({ publicIp }: Pick<Peer, 'publicIp'>, status: DaemonStatus | null): boolean {
  return status?.wireguard?.hub !== undefined && publicIp === status.lease?.publicIp
}

function hasHandshake({ sessions = [] }: Peer): boolean {
  return sessions.some(({ lastHandshake }) => lastHandshake !== null)
}
