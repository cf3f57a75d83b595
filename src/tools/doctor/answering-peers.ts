// Doctor reads the status before it sends its probes. The daemon calls a peer silent after any packets without an
// answer, such as those of a one-way flow or to a pod that is gone. A peer that has answered a probe since is not silent.
import type { Facts } from './facts.ts'
import type { PeerView } from './node-view.ts'

/** Returns the facts, in which the answers to doctor's probes count as the latest packets of their peers. */
export function withProbeAnswers(facts: Facts): Facts {
  const answers = answersBySubnet(facts)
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
  return [...answersBySubnet(facts).values()].includes(true)
}

/** Returns whether the probes along the path to each subnet were answered. A subnet without probes is absent. */
function answersBySubnet({ largePackets, peerMatrix }: Facts): Map<string, boolean> {
  const answers = new Map<string, boolean>()
  for (const { subnet, smallPasses } of largePackets?.readable ? largePackets.value : [])
    answers.set(subnet, smallPasses)
  for (const { subnet, vtepMs, ipv6Tunnel } of peerMatrix?.rows ?? []) {
    answers.set(subnet, vtepMs !== null)
    if (ipv6Tunnel !== undefined) answers.set(ipv6Tunnel.subnet, ipv6Tunnel.vtepMs !== null)
  }
  return answers
}
