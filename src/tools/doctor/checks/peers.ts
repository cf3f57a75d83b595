// The checks of the survey of peers: one finding for each problem, however many peers have it. Scripts know the findings of a
// path under `peer-matrix` with `--peers`. Without it they are under `silence` and `large-packets`, and a fault of the peer is
// only a warning.

import { placeholder, prefixed, type Remedy, remedyText, sh, step, steps } from '../../../base/remedy.ts'
import { withNetworkSet } from '../../../config/network-set-remedy.ts'
import { isUnanswered } from '../../../host/faults/neighbours.ts'
import { type TunnelTransport, tunnelTransport } from '../../../host/tunnel-transport.ts'
import { silentPeerAdvice, silentThroughHubRemedy } from '../../../model/status/hub.ts'
import { addressAndName } from '../../../model/status/node-names.ts'
import { absentPeerFault, refusedTunnelFault } from '../../node/faults/peers.ts'
import {
  asShownNote,
  atMostWarning,
  error,
  type Finding,
  note,
  ok,
  oneForAllPeers,
  type PeerFinding,
  pingRemedy,
  warning,
} from '../../node/finding.ts'
import { askPeerRemedy, type PathOrigin, type TunnelDevice } from '../../node/path.ts'
import { natCause, silenceCauses } from '../../node/wireguard-session.ts'
import { probedPodSides, probedTunnels } from '../evidence.ts'
import { type Check, type Facts, PATH_CHECKS } from '../facts.ts'
import { stopsTcp } from '../ping/forwarding.ts'
import { isBlackHole, type PeerReport, type TunnelRow, tunnelRows } from '../ping/peer-survey.ts'
import { DIRECTION_REMEDY, holeRemedy, sizeRange } from '../ping/sizes.ts'
import type { StepResult } from '../ping/step-verdict.ts'

export const PEER_CHECKS: readonly Check[] = [
  { id: 'peer-matrix', evaluate: peerMatrix },
  { id: 'peer-steps', evaluate: peerSteps },
  { id: 'peer-forwarding', causes: PATH_CHECKS, evaluate: peerForwarding },
]

interface RowFinding extends PeerFinding {
  readonly row: TunnelRow
}

function rowFindings({ survey, view, neighbours }: Facts): RowFinding[] {
  const found = survey === null ? [] : survey.reports.flatMap((report) => evaluatePeer(report, survey.local))
  const absent = neighbours.flatMap((entry) => (isUnanswered(entry) ? entry.dst : []))
  return found.map((one) => {
    const peer = one.finding.isSilence ? view.peers.find(({ subnet }) => subnet === one.row.subnet) : undefined
    const remedy = peer && silentPeerAdvice(peer, view.status)
    if (remedy === undefined) {
      if (!peer || one.row.underlayMs !== null || !absent.includes(one.peer)) return one
      const fault = absentPeerFault(addressAndName(peer), one.peer)
      return { ...one, key: 'absent', finding: { ...one.finding, message: fault.cause, remedy: fault.remedy } }
    }
    // Whatever answers at a private address need not be the peer.
    const message = `${addressAndName(peer!)}, with ${one.row.subnet}, does not answer through the tunnel`
    const { guesses: _guesses, ...finding } = one.finding
    return { ...one, key: `${finding.severity} ${remedyText(remedy)}`, finding: { ...finding, message, remedy } }
  })
}

/** flanneld knows nothing of a silent peer, so on its node that is an error also without `--peers`. */
function isOfMatrix({ row }: RowFinding, { survey, view }: Facts): boolean {
  if (!survey?.isBrief) return true
  return view.flanneld !== undefined && row.vtepMs === null && view.peers.some(({ subnet }) => subnet === row.subnet)
}

function peerMatrix(facts: Facts): Finding[] {
  return oneForAllPeers(rowFindings(facts).filter((found) => isOfMatrix(found, facts)))
}

/** Reports the peers that have not answered the probes of a run without `--peers`. */
export function probedSilence(facts: Facts): Finding[] {
  const found = rowFindings(facts).filter((one) => one.finding.isSilence && !isOfMatrix(one, facts))
  return oneForAllPeers(found.map((one) => ({ ...one, finding: atMostWarning(one.finding) })))
}

export function largePackets(facts: Facts): Finding[] {
  if (!facts.survey?.isBrief) return []
  // Pods adapt to a limit that is reported to them.
  const found = rowFindings(facts)
    .filter((one) => !isOfMatrix(one, facts) && !one.finding.isSilence)
    .filter(({ finding, row }) => finding.severity !== 'note' && !row.sizes?.namedBytes)
    .map((one) => ({ ...one, finding: withBriefSeverity(one) }))
  if (found.length > 0) return oneForAllPeers(found)
  const peers = probedTunnels(facts).flatMap(({ publicIp, whole, sizes }) => (whole || sizes ? publicIp : []))
  return peers.length === 0 ? [] : [ok(`no large packets are lost on the path to ${peers.join(', ')}`)]
}

function withBriefSeverity({ row, finding }: RowFinding): Finding {
  if (isBlackHole(row)) return { ...finding, causes: ['mtu'] }
  // Pods work on a path that fragments packets or drops fragments, so only `--peers` warns of it.
  if (finding.severity === 'warning') return asShownNote(finding)
  return { ...finding, severity: 'warning', causes: PATH_CHECKS }
}

function peerSteps({ survey }: Facts): Finding[] {
  if (survey === null) return []
  const each = survey.reports.flatMap((report): PeerFinding[] => {
    const step = report.steps.find((candidate) => isUnreported(candidate, report, survey.isBrief))
    if (step === undefined) return []
    const { publicIp, subnet } = report.row
    const { name, verdict, text, next, obstacle } = step
    const message = `${publicIp} (${subnet}), step ${name} of ping: ${text}`
    const remedy = next ?? pingRemedy(publicIp)
    const finding = verdict === 'bad' ? error(message, remedy) : warning(message, remedy)
    const key = obstacle === 'traced' ? remedyText(next) : `${name} ${verdict}`
    return [{ key, peer: publicIp, finding: survey.isBrief ? asShownNote(finding) : finding }]
  })
  return oneForAllPeers(each)
}

/** Returns whether a step has found a fault that no other check reports. */
function isUnreported(
  { name, verdict, obstacle, batches }: StepResult,
  { row, podSides }: PeerReport,
  isBrief: boolean,
): boolean {
  if (obstacle !== undefined) return obstacle === 'traced'
  if (batches === 'lost') return false
  const rows = tunnelRows(row)
  if (row.ipv6Ms === null || rows.some(({ refused, whole, loss }) => refused || !whole || loss)) return false
  // A brief run sends too few pings to count them, and does not measure a link beyond the needs of pods.
  if (isBrief) return name.startsWith('sizes') && verdict === 'warning' && !rows.some(({ direct }) => direct)
  if (name.startsWith('pod-side') && podSides.some(({ forwarding }) => stopsTcp(forwarding))) return false
  return verdict === 'bad' || (verdict === 'warning' && name !== 'store')
}

function peerForwarding(facts: Facts): Finding[] {
  const { view, survey } = facts
  const sides = probedPodSides(facts)
  const each = sides.flatMap(({ path, forwarding }): PeerFinding[] => {
    if (forwarding === null || !stopsTcp(forwarding)) return []
    const lease = view.peers.find(({ subnet }) => subnet === (path.beside ?? path).subnet)!
    const peer = addressAndName(lease)
    // ufw does this by default, and so does a firewall that admits only the ports of its applications.
    if (forwarding.result === 'pings-only') {
      const place = path.hub === undefined ? peer : `the hub ${path.hub.name} or on ${peer}`
      const message = `a firewall filters ${path.subnet} on ${place}: ${forwarding.text}`
      const finding = warning(message, prefixed('Unless that is intended, ', askPeerRemedy(path)))
      return [{ key: forwarding.result, peer, finding }]
    }
    const finding = error(`${path.subnet} on ${peer} is cut off, because ${forwarding.text}`, askPeerRemedy(path))
    const isWarning = survey?.isBrief && !view.flanneld
    return [{ key: forwarding.cause!, peer, finding: isWarning ? atMostWarning(finding) : finding }]
  })
  if (each.length > 0) return oneForAllPeers(each)
  return sides.some(({ forwarding }) => forwarding?.pod) ? [ok('no peer is known to stop packets to its pods')] : []
}

/** What the probes have shown of one tunnel. Peers with the same symptom and limit share a finding. */
type Symptom = readonly [name: string, finding: Finding]

function about(row: TunnelRow, symptom: Symptom | null): RowFinding[] {
  if (symptom === null) return []
  const [name, finding] = symptom
  const key = `${name} ${finding.severity} ${row.sizes?.largestBytes}`
  return [{ key, peer: row.publicIp, finding: row.vtepMs === null ? { ...finding, isSilence: true } : finding, row }]
}

function evaluatePeer({ row, steps }: PeerReport, local: PathOrigin): RowFinding[] {
  const { publicIp, subnet, ipv6Tunnel, ipv6Ms, vtepMs } = row
  const remedyOf = (step: StepResult['name']) => steps.find(({ name }) => name === step)?.next ?? null
  // The fragments of a ping share a batch, so a path that loses batches proves nothing about fragments.
  const losesBatches = steps.some(({ batches }) => batches === 'lost')
  const evaluate = (one: TunnelRow, tunnel: TunnelDevice, step: StepResult['name']) =>
    evaluateTunnel(losesBatches ? { ...one, fragmented: true } : one, tunnel, local, remedyOf(step))
  const found = about(row, evaluate(row, local.tunnels.ipv4, 'sizes'))
  if (ipv6Tunnel !== undefined) {
    // The host is down, or no program listens there.
    const isGone = (tunnel: TunnelRow) => tunnel.refused || (tunnel.vtepMs === null && tunnel.underlayMs === null)
    if (isGone(row) && isGone(ipv6Tunnel)) return found
    const ofIpv6 = evaluate(ipv6Tunnel, local.tunnels.ipv6, 'sizes-ipv6')
    return [...found, ...about(ipv6Tunnel, ofIpv6)]
  }
  if (vtepMs === null || ipv6Ms !== null || row.loss?.kind === 'per-flow') return found
  if (steps.some(({ name, loss }) => name === 'vtep-ipv6' && loss?.kind === 'icmp-filtered')) return found
  const remedy = remedyOf('vtep-ipv6') ?? pingRemedy(publicIp)
  return about(row, ['ipv6-silent', error(`${publicIp} (${subnet}) is reached by IPv4, but not by IPv6`, remedy)])
}

/** @param sizesRemedy that of ping, which has measured the underlay too */
function evaluateTunnel(
  row: TunnelRow,
  tunnel: TunnelDevice,
  local: PathOrigin,
  sizesRemedy: Remedy | null,
): Symptom | null {
  const { publicIp, sizes } = row
  const name = `${publicIp} (${row.subnet})`
  if (row.refused) {
    const { cause, remedy } = refusedTunnelFault(
      tunnelTransport(local.backend, tunnel.port ?? local.port).name,
      publicIp,
    )
    const finding = error(`at ${name}, ${cause}`, remedy)
    return ['refused', { ...finding, causes: ['peer-address'] }]
  }
  // The check `packet-loss` reports a peer that responds to other probes than pings.
  if (row.vtepMs === null) return row.loss === undefined ? evaluateSilence(row, name, tunnel, local) : null
  if (sizes !== undefined)
    return ['size-limit', evaluateSmallPath(row, name, tunnel, local, row.direct ? null : sizesRemedy)]
  if (!row.whole) return ['few-replies', note(`${name} answers too few pings to measure packet sizes`)]
  if (!row.fragmented && row.loss === undefined) {
    const remedy =
      "Check that no firewall on the path drops fragments, and that the peer's MTU is not larger than this host's."
    return ['fragments-lost', warning(`${name} does not answer fragmented packets`, remedy)]
  }
  if (row.underlayMs !== null || row.through !== undefined) return null
  return ['underlay-filtered', note(`${name} does not answer ICMP on the underlay; the tunnel works`)]
}

function evaluateSilence(row: TunnelRow, name: string, tunnel: TunnelDevice, local: PathOrigin): Symptom {
  const { publicIp, through, natEndpoint } = row
  const ping = pingRemedy(publicIp)
  const silent = (how: string, remedy: Remedy): Finding => ({ ...error(`${name} ${how}`, remedy), causes: PATH_CHECKS })
  if (row.direct) return ['route-silent', silent('does not answer on its direct route', ping)]
  if (through !== undefined)
    return ['hub-silent', silent(`does not answer through ${through}`, silentThroughHubRemedy(through))]
  if (row.underlayMs === null) {
    const isDown = step(`Check that ${publicIp} is up, and test the path to it.`, sh`flannelette ping ${publicIp}`)
    const remedy =
      natEndpoint === undefined ? isDown : steps(natCause(natEndpoint), prefixed('If that does not help, ', isDown))
    return ['host-silent', silent('answers neither ICMP nor through the tunnel', remedy)]
  }
  const port = tunnel.port ?? local.port
  const transport = tunnelTransport(local.backend, port)
  const finding = silentTunnel('error', `${name} answers ICMP, but not through the tunnel`, transport, publicIp)
  if (local.backend.nextHop !== 'key') return ['tunnel-silent', finding]
  return ['tunnel-silent', { ...finding, remedy: ping, guesses: silenceCauses(port, natEndpoint) }]
}

/** Packets of the overlay's MTU get no response: a router reports a smaller limit, or they are lost silently. */
function evaluateSmallPath(
  { sizes, publicIp }: TunnelRow,
  name: string,
  tunnel: TunnelDevice,
  local: PathOrigin,
  advice: Remedy | null,
): Finding {
  const { largestBytes: largest, namedBytes } = sizes!
  const full = tunnel.mtuBytes
  const ping = pingRemedy(publicIp)
  if (largest === null) return error(`${name} answers small packets only: there is an MTU black hole`, ping)
  if (local.outerDf === 'set' && largest === namedBytes) {
    const limit = `${name} receives packets of pods up to ${largest} of ${full} bytes`
    return note(`${limit}; pods learn the limit by ICMP`, ping)
  }
  const message = `${name} answers packets of pods up to ${largest} bytes, but packets of ${sizeRange(largest + 1, full)} bytes are lost: there is an MTU black hole in one direction or both`
  return error(message, steps(advice ?? holeRemedy(tunnel, local, largest), DIRECTION_REMEDY, ping))
}

/** Returns the finding of a tunnel without a response: its usual reasons, and how to tell them apart. */
export function silentTunnel(
  severity: 'error' | 'warning',
  message: string,
  transport: TunnelTransport,
  peer: string,
): Finding {
  const port = transport.packet.destinationPort
  const guesses = [
    step(
      'A firewall on the path may drop the packets. In that case, this capture shows nothing.',
      sh`tcpdump -ni any ${transport.capture}`,
      peer,
    ),
    port === undefined
      ? withNetworkSet(
          'A cloud or a NAT may pass only TCP, UDP and ICMP. In that case, use the vxlan backend.',
          'Backend.Type=vxlan',
        )
      : step(
          `A hypervisor may take UDP ${port} for its own overlay. In that case, plain text to that port still arrives.`,
          sh`echo x | nc -u ${peer} ${port}`,
        ),
    step(
      'A NAT rule may change the packets. Look for such a rule.',
      sh`flannelette why ${placeholder('POD_IP')} ${placeholder('PEER_POD_IP')}`,
      'both nodes',
    ),
  ]
  const remedy = step(
    `Check the peer's firewall${port === undefined ? '' : ', port and VNI'}.`,
    sh`flannelette doctor`,
    peer,
  )
  return { severity, message, remedy, guesses, causes: PATH_CHECKS }
}
