// Doctor reads the status before it sends its probes. The daemon calls a peer silent after any packets without an
// answer, such as those of a one-way flow or to a pod that is gone. A peer that has answered a probe since is not silent.
import type { Facts } from './facts.ts'
import type { PeerView } from './node-view.ts'

/** Returns the facts, in which the answers to doctor's probes count as the latest packets of their peers. */
export function withProbeAnswers(facts: Facts): Facts {
  const answers = answersBy('subnet', facts)
  const lastReceived = new Date(facts.now).toISOString()
  const peers = facts.view.peers.map((peer): PeerView => {
    const ofPaths = [answers.get(peer.subnet), answers.get(peer.ipv6Subnet ?? peer.subnet)]
    const hasAnswered = ofPaths.includes(true) && !ofPaths.includes(false)
    if (!hasAnswered || peer.state === 'pending') return peer
    return { ...peer, state: 'active', ...(peer.traffic && { traffic: { ...peer.traffic, lastReceived } }) }
  })
  return { ...facts, view: { ...facts.view, peers } }
}

export function hasAnsweredProbe(facts: Facts): boolean {
  return [...answersBy('subnet', facts).values()].includes(true)
}

/** Returns whether the probes along each path were answered, by its subnet or its host. A path without probes is absent. */
export function answersBy(key: 'subnet' | 'publicIp', { largePackets, peerMatrix }: Facts): Map<string, boolean> {
  const answers = new Map<string, boolean>()
  for (const probe of largePackets?.readable ? largePackets.value : []) answers.set(probe[key], probe.smallPasses)
  for (const row of peerMatrix?.rows ?? []) {
    answers.set(row[key], row.vtepMs !== null)
    if (row.ipv6Tunnel !== undefined) answers.set(row.ipv6Tunnel[key], row.ipv6Tunnel.vtepMs !== null)
  }
  return answers
}
