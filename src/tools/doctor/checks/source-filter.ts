// The check that the underlay passes the source addresses of pods along direct routes. With `--peers` the steps of ping
// report the same.
import { shellCommand } from '../../../base/shell-command.ts'
import type { Facts } from '../facts.ts'
import { error, type Finding, ok, oneForAllPeers, type PeerFinding, warning } from '../finding.ts'
import { droppedSourceAdvice, droppedSourceText, type PodSourceProbe, sourceFilterAdvice } from '../ping/pod-source.ts'

export function sourceFilter({ podSources = [] }: Facts): Finding[] {
  const faults = podSources.flatMap(faultOf)
  if (faults.length > 0) return oneForAllPeers(faults)
  const reached = podSources.filter(({ fate }) => fate === 'passes').map(({ path }) => path.publicIp)
  return reached.length === 0 ? [] : [ok(`packets from addresses of pods reach ${reached.join(', ')} without a tunnel`)]
}

function faultOf(probe: PodSourceProbe): PeerFinding[] {
  const { path, fate } = probe
  const about = { key: `${fate} ${path.family}`, peer: path.publicIp }
  if (fate === 'dropped') return [{ ...about, finding: error(droppedSourceText(probe), droppedSourceAdvice(path)) }]
  if (fate !== 'silent') return []
  // A filter of destinations looks like this, and so does a peer that has a blackhole route and no pod yet.
  const message = `${path.publicIp} answers, but no address in its subnet ${path.subnet} does`
  const remedy = `if pods run there, ${sourceFilterAdvice(path)}; see ${shellCommand('flannelette', 'ping', path.publicIp)}`
  return [{ ...about, finding: warning(message, remedy) }]
}
