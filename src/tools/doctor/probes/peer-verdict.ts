// Joins the verdict on a connection to a peer's own address with what the steps of ping have found on that path. One response
// of the peer shows neither loss, nor an MTU black hole, nor that it forwards packets to its pods. Pure.
import { shellCommand } from '../../../base/shell-command.ts'
import { askPeerRemedy, type Path } from '../../node/path.ts'
import type { PeerForwarding } from '../ping/forwarding.ts'
import { describeLoss, isSevereLoss, lossRemedy } from '../ping/loss.ts'
import { isBlackHole, tunnelRows } from '../ping/peer-matrix.ts'
import type { PeerReport, PeerSurvey } from '../ping/peer-survey.ts'
import { fails, notChecked, type ProbeVerdict, unknown } from './connection-row.ts'
import type { TriedConnection } from './verdict.ts'

const IF_PODS = 'if it has pods, run doctor there'

function reportOf(path: Path, survey: PeerSurvey | null): PeerReport | undefined {
  return survey?.reports.find(({ row }) => row.subnet === (path.beside ?? path).subnet)
}

export function forwardingAlong(path: Path, survey: PeerSurvey | null): PeerForwarding | null {
  return reportOf(path, survey)?.podSides.find((side) => side.path.subnet === path.subnet)?.forwarding ?? null
}

/** A cause on this host stands. */
export function withPeerSurvey(verdict: ProbeVerdict, tried: TriedConnection, survey: PeerSurvey | null): ProbeVerdict {
  const { peer } = tried
  const { result, fault } = verdict
  if (peer === undefined || result === 'denied' || result === 'not-checked' || fault?.isCauseKnown) return verdict
  if (peer.isPending) return verdict
  const report = reportOf(peer, survey)
  if (fault !== undefined) {
    const step = report?.steps.find(({ name, verdict }) => name === `vtep${peer.suffix}` && verdict === 'bad')
    return { ...verdict, fault: { ...fault, remedy: step?.next ?? askPeerRemedy(peer) } }
  }
  const forwarding = forwardingAlong(peer, survey)
  if (forwarding?.result === 'blocked') return failsOnPath(forwarding.text, askPeerRemedy(peer))
  return (report && partialFailure(peer, report)) ?? beyondPeer(verdict, tried, forwarding)
}

/** The checks of peers report the fault with its severity. */
function failsOnPath(reason: string, remedy: string): ProbeVerdict {
  return fails(reason, remedy, { severity: 'warning', isCauseKnown: false })
}

function partialFailure(path: Path, report: PeerReport): ProbeVerdict | null {
  const row = tunnelRows(report.row).find(({ subnet }) => subnet === path.subnet) ?? report.row
  if (isBlackHole(row)) return failsOnPath('large packets are lost', shellCommand('flannelette', 'ping', path.publicIp))
  if (row.loss === undefined || row.loss.kind === 'icmp-filtered') return null
  const reason = describeLoss(row.loss, 'the peer')
  return isSevereLoss(row.loss) ? failsOnPath(reason, lossRemedy(row.loss, path)) : unknown(reason)
}

function beyondPeer(verdict: ProbeVerdict, tried: TriedConnection, forwarding: PeerForwarding | null): ProbeVerdict {
  const { client, reachesPod, reachesPeer } = tried
  const isPeerReached = verdict.result === 'works' || reachesPeer === 'tcp'
  if (reachesPod || !isPeerReached) return verdict
  // The row of the host is there to test the tunnel before the first pod.
  if (client === undefined) return { result: 'works', reason: 'as far as the peer itself' }
  if (forwarding === null) return notChecked(`the peer is reached, but no bridge was found there; ${IF_PODS}`)
  const { result, text } = forwarding
  const advice = askPeerRemedy(tried.peer!)
  if (result === 'works') return unknown(`${text} only to this host, as under a network policy; ${advice}`)
  if (result === 'filtered') return unknown(text)
  if (result === 'unknown' || result === 'pings-only') return unknown(`${text}; ${advice}`)
  return notChecked(`${text}; ${IF_PODS}`)
}
