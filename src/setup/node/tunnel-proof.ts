// Proves after `join` that a packet passes through the tunnel. A node is ready without that: it has only talked to the store.

import { inOneLine } from '../../base/errors.ts'
import { poll, type Waiter } from '../../base/poll.ts'
import { FIRST_HOST, type Remedy, sh, step, steps } from '../../base/remedy.ts'
import { namedFew } from '../../base/text.ts'
import { type RouteInfo, showJson } from '../../host/ip.ts'
import { tunnelTransport } from '../../host/tunnel-transport.ts'
import type { DaemonStatus, PeerStatus } from '../../model/status/daemon-status.ts'
import { isHidden, missingHubAdvice } from '../../model/status/hub.ts'
import { addressAndName } from '../../model/status/node-names.ts'
import { checkPaths } from '../../tools/doctor/ping/check-paths.ts'
import { networkProbes, type Probes, readPathOrigin } from '../../tools/doctor/ping/network.ts'
import type { StepResult } from '../../tools/doctor/ping/step-verdict.ts'
import type { NodeView } from '../../tools/node/node-view.ts'
import { type Path, type PathOrigin, pathsTo } from '../../tools/node/path.ts'

export interface TunnelProof {
  /** `unproven`: the backend has no tunnel, or the probe could not be sent. */
  readonly outcome: 'passes' | 'fails' | 'no-peer' | 'unproven'
  /** The peer that has answered, else the first one that was tried. */
  readonly peer: string | null
  /** With its remedy; `null` if a packet passes or there is no peer. */
  readonly cause: Remedy | null
}

/** Peers that are probed at the same time. One that is switched off must not look like a fault of this host. */
const MAX_PEERS = 3
/** Each unanswered round takes a second. The peer must first read the new lease, and WireGuard repeats a lost handshake after 5 s. */
const MAX_ROUNDS = 12
/** The daemon gives a first handshake 10 s, and reads the kernel's device every 5 s. */
const HANDSHAKE_LIMIT_MS = 20_000

export interface ProofTools {
  readonly local: PathOrigin
  readonly probes: Probes
  /** Resolves with the router by which this host reaches an address; `null` on the same link. */
  readonly gatewayTo: (address: string) => Promise<string | null>
  readonly signal: AbortSignal
}

/** Never rejects: the host has joined, whatever the probe finds. */
export async function proveTunnel(
  status: DaemonStatus,
  stateDirectory: string,
  signal: AbortSignal,
): Promise<TunnelProof> {
  const view = { stateDirectory, status, statusProblem: null, alive: true, peers: status.peers }
  try {
    const local = await readPathOrigin(status)
    if (local === null || status.node?.device === '')
      return { outcome: 'unproven', peer: null, cause: 'the backend has no tunnel' }
    return await probePeers(view, { local, probes: networkProbes(view), gatewayTo, signal })
  } catch (error) {
    return { outcome: 'unproven', peer: null, cause: inOneLine(error) }
  }
}

export async function probePeers(
  view: NodeView & { readonly status: DaemonStatus },
  tools: ProofTools,
): Promise<TunnelProof> {
  const { peers, store } = view.status
  // A host of the store has just answered, so it is up.
  const runsStore = ({ publicIp }: PeerStatus) => Number(store.name.includes(`/${publicIp}:`))
  const chosen = peers.toSorted((first, second) => runsStore(second) - runsStore(first)).slice(0, MAX_PEERS)
  const [first] = chosen
  if (first === undefined) return { outcome: 'no-peer', peer: null, cause: null }
  for (let round = 0; round < MAX_ROUNDS; round++) {
    const responses = await Promise.all(chosen.map((peer) => isAnswering(peer, tools)))
    const answering = chosen.find((_, index) => responses[index])
    if (answering !== undefined) return { outcome: 'passes', peer: addressAndName(answering), cause: null }
    tools.signal.throwIfAborted()
  }
  const cause = await findCause(first, view, tools)
  return { outcome: cause === null ? 'passes' : 'fails', peer: addressAndName(first), cause }
}

/**
 * A proof needs only one peer. This resolves with a warning about those that this node does not reach for lack of a hub, and
 * with `null` if there are none. It waits for the daemon's result only while such a peer has made no handshake.
 */
export async function findPeersBehindNat(
  askView: () => Promise<NodeView>,
  { clock, signal }: Waiter,
): Promise<Remedy | null> {
  const isDecided = (view: NodeView) => hiddenPeers(view).length === 0 || !isShakingHands(view)
  // The host has joined, so an interruption only cuts this wait short.
  const view = await poll({ clock }, HANDSHAKE_LIMIT_MS, askView, (read) => isDecided(read) || signal?.aborted === true)
  const { status } = view
  if (status === null || isShakingHands(view)) return null
  const unreached = hiddenPeers(view).filter((peer) => missingHubAdvice(peer, status) !== undefined)
  if (unreached[0] === undefined) return null
  const message = `this node does not reach ${namedFew(unreached.map(addressAndName))}`
  return steps(message, missingHubAdvice(unreached[0], status)!)
}

/** Returns the peers that may need a hub: they and this node are behind NAT, and the network has none. */
function hiddenPeers({ status, peers }: NodeView) {
  if (status?.wireguard === undefined || status.wireguard.hub !== undefined || status.lease === null) return []
  if (!isHidden(status.lease.publicIp) || peers.every((peer) => isHidden(peer.publicIp))) return []
  const twins = status.leftOut.filter(({ reason }) => reason === 'own-address')
  return [...peers, ...twins].filter((peer) => isHidden(peer.publicIp))
}

function isShakingHands({ peers }: NodeView): boolean {
  return peers.some((peer) => peer.state === 'sending')
}

/** Resolves with whether the peer answers in every family. */
async function isAnswering(peer: PeerStatus, { local, probes, signal }: ProofTools): Promise<boolean> {
  const ask = ({ respondingIp }: Path) => probes.echo(respondingIp, { count: 1, signal })
  const results = await Promise.all(pathsTo(peer, local).map(ask))
  return results.every(({ received }) => received > 0)
}

/** Takes the steps of `flannelette ping` up to the first that fails; resolves with `null` if the tunnel works now. */
async function findCause(peer: PeerStatus, view: NodeView, tools: ProofTools): Promise<Remedy | null> {
  const { local, probes, signal } = tools
  let failed: StepResult | undefined
  for await (const step of checkPaths({ kind: 'peer', lease: peer }, view, { count: 2, local, probes, signal })) {
    if (step.name === 'sizes') break
    if (step.verdict === 'bad') failed ??= step
  }
  if (failed === undefined) return null
  if (failed.loss !== undefined) return steps(failed.text, failed.next)
  const isExplained = failed.name !== 'vtep' || failed.obstacle !== undefined
  if (isExplained || local.backend.nextHop === 'key') return steps(failed.text, failed.next)
  return silenceCause(peer, view, tools)
}

/** The peer's host is up and no rule of this host is in the way. NAT and a firewall look the same from here. */
async function silenceCause({ publicIp }: PeerStatus, { status }: NodeView, tools: ProofTools): Promise<Remedy> {
  const transport = tunnelTransport(tools.local.backend, tools.local.port).name
  const firewall = `a firewall on that host or on the path drops ${transport}`
  const checkPeer = step('Check the firewall of the peer.', sh`flannelette doctor`, publicIp)
  const gateway = await tools.gatewayTo(publicIp)
  const own = status?.lease?.publicIp ?? ''
  if (gateway === null) return steps(firewall, checkPeer)
  if (own !== status?.node?.underlayAddress)
    return steps(`NAT does not forward ${transport} from ${own} to this host, or ${firewall}`, checkPeer)
  const nat = `this host is behind NAT at or beyond ${gateway}, so peers cannot send to its address ${own}`
  const passNat = steps(
    step(
      'If this host is behind NAT, switch the network to WireGuard.',
      sh`flannelette network set Backend.Type=wireguard`,
      FIRST_HOST,
    ),
    `Or forward ${transport} to this host, and repeat join with --public-ip set to the public address of the NAT.`,
  )
  if (isHidden(own)) return steps(`probably ${nat}`, passNat, `Without NAT, ${firewall}.`, checkPeer)
  return steps(`${firewall}, or ${nat}`, checkPeer, passNat)
}

async function gatewayTo(address: string): Promise<string | null> {
  const [route] = await showJson<RouteInfo>('ip', ['route', 'get', address])
  return route?.gateway ?? null
}
