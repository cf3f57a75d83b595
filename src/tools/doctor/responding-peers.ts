// Doctor reads the status before it sends its probes. The daemon may call a peer silent after a one-way flow, if it
// sends no keepalives. A peer that has answered a probe since is not silent.

import type { PeerView } from '../node/node-view.ts'
import type { Facts } from './facts.ts'
import { type TunnelRow, tunnelRows } from './ping/peer-matrix.ts'
import type { PodSide } from './ping/ping-run.ts'

export function withProbeResponses(facts: Facts): Facts {
  const responses = answersBy('subnet', facts)
  const lastReceived = new Date(facts.now).toISOString()
  const peers = facts.view.peers.map((peer): PeerView => {
    const ofPaths = [responses.get(peer.subnet), responses.get(peer.ipv6Subnet ?? peer.subnet)]
    const hasAnswered = ofPaths.includes(true) && !ofPaths.includes(false)
    if (!hasAnswered || peer.state === 'pending') return peer
    return { ...peer, state: 'active', ...(peer.traffic && { traffic: { ...peer.traffic, lastReceived } }) }
  })
  return { ...facts, view: { ...facts.view, peers } }
}

export function silentPeers(facts: Facts): PeerView[] {
  const responses = answersBy('publicIp', facts)
  return facts.view.peers.filter(({ publicIp }) => responses.get(publicIp) === false)
}

export function hasAnsweredProbe(facts: Facts): boolean {
  return [...answersBy('subnet', facts).values()].includes(true)
}

/** Returns whether the probes along each path were answered, by its subnet or its host. A path without probes is absent. */
export function answersBy(key: 'subnet' | 'publicIp', facts: Facts): Map<string, boolean> {
  return new Map(probedTunnels(facts).map((probe) => [probe[key], probe.vtepMs !== null || probe.loss !== undefined]))
}

/** Returns the tunnels and direct routes that this run has probed. */
export function probedTunnels({ survey }: Facts): TunnelRow[] {
  return (survey?.reports ?? []).flatMap(({ row }) => tunnelRows(row))
}

export function probedPodSides({ survey }: Facts): PodSide[] {
  return (survey?.reports ?? []).flatMap(({ podSides }) => podSides)
}
