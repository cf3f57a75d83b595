// Reports the peers that only a share of the packets, or only some flows, reach.

import { addressAndName } from '../../../model/status/node-names.ts'
import { error, type Finding, note, oneForAllPeers, type PeerFinding, warning } from '../../node/finding.ts'
import { probedTunnels } from '../answering-peers.ts'
import type { Facts } from '../facts.ts'
import { describeLoss, isSevereLoss, lossAdvice } from '../ping/loss.ts'
import type { PacketLoss } from '../ping/outcome.ts'
import { PEERS_ASKED } from '../ping/peer-survey.ts'

export function packetLoss(facts: Facts): Finding[] {
  const findings = probedTunnels(facts).flatMap(({ publicIp, direct, loss }): PeerFinding[] => {
    if (loss === undefined) return []
    const peer = facts.view.peers.find((candidate) => candidate.publicIp === publicIp)
    const message = describeLoss(loss, peer === undefined ? publicIp : addressAndName(peer))
    const finding = findingFor(loss, message, lossAdvice(loss, { kind: direct ? 'route' : 'tunnel', publicIp }))
    return [{ key: `${loss.kind} ${finding.severity}`, peer: `${publicIp} (${loss.lost} of ${loss.sent})`, finding }]
  })
  return [...oneForAllPeers(findings), ...unprobedPeers(facts)]
}

/** A healthy host may still have a broken path to a peer that was left out. */
function unprobedPeers({ survey, view: { peers } }: Facts): Finding[] {
  if (!survey?.isBrief || survey.reports.length === 0 || peers.length <= PEERS_ASKED) return []
  const message = `only ${PEERS_ASKED} of ${peers.length} peers were probed`
  return [{ ...note(message, 'add --peers to probe all'), isAlwaysShown: true }]
}

function findingFor(loss: PacketLoss, message: string, remedy: string): Finding {
  if (loss.kind === 'icmp-filtered') return { ...note(message, remedy), isAlwaysShown: true }
  return isSevereLoss(loss) ? error(message, remedy) : warning(message, remedy)
}
