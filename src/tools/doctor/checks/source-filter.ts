// The check that the underlay passes the source addresses of pods along direct routes. With `--peers` the steps of ping
// report the same.
import { shellCommand } from '../../../base/shell-command.ts'
import { error, type Finding, ok, oneForAllPeers, type PeerFinding, warning } from '../../node/finding.ts'
import { askPeerAdvice } from '../../node/path.ts'
import { probedPodSides, probedTunnels } from '../answering-peers.ts'
import type { Facts } from '../facts.ts'
import { droppedSourceAdvice, droppedSourceText, type PodSourceProbe, sourceFilterAdvice } from '../ping/pod-source.ts'

export function sourceFilter(facts: Facts): Finding[] {
  if (!facts.survey?.isBrief) return []
  // A peer that ignores pings would look like a filter.
  const answering = probedTunnels(facts).flatMap(({ subnet, vtepMs }) => (vtepMs === null ? [] : subnet))
  const podSources = probedPodSides(facts).flatMap(
    ({ path, source }) => (answering.includes(path.subnet) && source) || [],
  )
  const faults = podSources.flatMap((probe) => faultOf(probe, podSources))
  if (faults.length > 0) return oneForAllPeers(faults)
  const reached = podSources.filter(({ fate }) => fate === 'passes').map(({ path }) => path.publicIp)
  return reached.length === 0 ? [] : [ok(`packets from addresses of pods reach ${reached.join(', ')} without a tunnel`)]
}

function faultOf(probe: PodSourceProbe, all: readonly PodSourceProbe[]): PeerFinding[] {
  const { path, fate } = probe
  const about = { key: `${fate} ${path.family}`, peer: path.publicIp }
  if (fate === 'dropped') {
    const reachesOthers = all.some((other) => other.fate === 'passes' && other.path.family === path.family)
    const ofPeer = `other peers answer that address, so this one may lack its route back; ${askPeerAdvice(path)}`
    return [{ ...about, finding: error(droppedSourceText(probe), reachesOthers ? ofPeer : droppedSourceAdvice(path)) }]
  }
  if (fate !== 'silent') return []
  // A filter of destinations looks like this, and so does a peer that has a blackhole route and no pod yet.
  const message = `${path.publicIp} answers, but no address in its subnet ${path.subnet} does`
  const remedy = `if pods run there, ${sourceFilterAdvice(path)}; see ${shellCommand('flannelette', 'ping', path.publicIp)}`
  return [{ ...about, finding: warning(message, remedy) }]
}
