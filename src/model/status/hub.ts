// The hub of a WireGuard network in a status: which node it is, which peers are reached through it, and which would need one.

import { containsAddress, parseIpAddress, parseIpPrefix } from '../../../dataplane/index.ts'
import { type Remedy, sh, step, steps } from '../../base/remedy.ts'
import { nameOperand } from '../../base/shell-command.ts'
import { DEFAULT_KEEPALIVE_SECONDS } from '../../config/backends/wireguard.ts'
import { withNetworkSet } from '../../config/network-set-remedy.ts'
import type { DaemonStatus, PeerStatus } from './daemon-status.ts'
import { hasPublicAddress, type LeaseStatus } from './lease-status.ts'
import { type NodeNaming, nameOfNode, nodesNamed, uniqueNames } from './node-names.ts'
import { isSilent } from './peer-watch.ts'
import { setHub } from './setup-remedies.ts'
import type { SessionStatus } from './wireguard-status.ts'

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
    'Then run the same command on the peer.',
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
  const remedy = `If both hosts are behind NAT, make ${name ?? 'a node with a public address'} the hub. A hub can read the traffic that it forwards.`
  return steps(cause, setHub(remedy, name, status.setupRole))
}

/** A peer with the address of this node has no direct path, and the daemon takes up to 20 s to turn to the hub. */
export function awaitsHub({ publicIp }: Pick<Peer, 'publicIp'>, status: DaemonStatus | null): boolean {
  return status?.wireguard?.hub !== undefined && publicIp === status.lease?.publicIp
}

/** Says why a peer for which `awaitsHub` holds is out of reach. */
export function awaitedHubCause(publicIp: string): string {
  return `the peer has the same address as this host, ${publicIp}, so it can be reached only through the hub`
}

/** Returns whether the peer's messages come from a NAT, or pass the hub, so that the private address in its lease leads nowhere. */
export function isBehindOtherNat(peer: Peer): boolean {
  const isTranslated = ({ heardFrom, through }: SessionStatus) =>
    through !== undefined || (heardFrom !== undefined && !heardFrom.startsWith(`${peer.publicIp}:`))
  return isHidden(peer.publicIp) && (peer.sessions ?? []).some(isTranslated)
}

/** Returns the steps for a `Backend.Hub` that fits no node or several. They name a new hub if only one node has a public address. */
export function unknownHubRemedy(status: DaemonStatus): Remedy | undefined {
  const fault = status.conditions.find(({ code }) => code === 'hub-unknown')
  if (fault === undefined) return undefined
  if (!status.store.reachable) {
    const ofStore = status.conditions.find(({ about }) => about === 'store')?.remedy
    return steps('This node looks up the hub in the store, so make the store reachable first.', ofStore)
  }
  const nodes = [...(status.lease === null ? [] : [status.lease]), ...status.peers]
  const answering = [
    ...(status.lease === null ? [] : [status.lease]),
    ...status.peers.filter((peer) => !isSilent(peer)),
  ]
  const [server, ...others] = answering.filter(({ publicIp }) => !isHidden(publicIp))
  if (server === undefined || others.length > 0) return fault.remedy ?? ''
  const name = uniqueNames(nodes)(server)
  const sentence = `If the hub was renamed, replaced or removed, make ${name} the hub, which has a public address. A hub can read the traffic that it forwards.`
  return steps('If the hub is only switched off, start it.', setHub(sentence, name, status.setupRole))
}

/** A session ends 180 s after its handshake, and both ends then need up to a keepalive and a handshake to notice. */
const SWITCH_TO_HUB = steps(
  'The direct path to that peer does not work. Both nodes turn to the hub by themselves: within 20 seconds after a start, and within 4 minutes after the path was lost.',
  step('Then check that the peer is listed with the hub.', sh`flannelette nodes`),
)

/**
 * Returns cause and remedy for a silent WireGuard peer on the direct path, if NAT or the hub explains the silence. No probe of
 * its private address could tell more. Otherwise `undefined`.
 */
export function silentPeerAdvice(peer: Peer & NodeNaming, status: DaemonStatus | null): Remedy | undefined {
  if (status?.wireguard === undefined || status.lease === null || hubNameOf(peer) !== undefined) return undefined
  const { hub, keepaliveSeconds } = status.wireguard
  if (!isHidden(peer.publicIp) && hub === undefined) return undefined
  const checkPeer = step(
    'If the peer stays silent, check that it is switched on and online, and look for a fault on it.',
    sh`flannelette doctor`,
    nameOfNode(peer) ?? 'the peer',
  )
  const isInHome = isHidden(status.lease.publicIp)
  if (hub === undefined) {
    const advice = missingHubAdvice(peer, status)
    if (advice !== undefined) return advice
  } else if (isInHome || hubCandidates(hub, [status.lease]).length === 0) {
    const ofUnknownHub = unknownHubRemedy(status)
    if (ofUnknownHub !== undefined && isInHome && isHidden(peer.publicIp)) {
      return steps(`This node has no direct path to that peer, and does not find the hub ${hub}.`, ofUnknownHub)
    }
    const [hubNode] = hubCandidates(hub, status.peers)
    const mayUseHub = hubNode !== undefined && hubNode.publicIp !== peer.publicIp && !isSilent(hubNode)
    if (ofUnknownHub === undefined && (mayUseHub || awaitsHub(peer, status))) return steps(SWITCH_TO_HUB, checkPeer)
  }
  const isBehindNat = isBehindOtherNat(peer) || (isHidden(peer.publicIp) && !isInHome && !hasHandshake(peer))
  if (!isBehindNat) return undefined
  return steps(
    `The peer seems to be behind NAT, so this host cannot reach its private address ${peer.publicIp}, and the peer must send first.`,
    keepaliveSeconds > 0
      ? 'A running peer does that by itself, within 3 minutes after a change of its address.'
      : withNetworkSet(
          'Let idle peers send keepalives.',
          `Backend.PersistentKeepaliveInterval=${DEFAULT_KEEPALIVE_SECONDS}`,
        ),
    checkPeer,
  )
}

function hasHandshake({ sessions = [] }: Peer): boolean {
  return sessions.some(({ lastHandshake }) => lastHandshake !== null)
}
