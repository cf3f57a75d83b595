// The checks of the answers to `doctor --peers`: one finding for each problem, however many peers have it.

import { shellCommand } from '../../../base/shell-command.ts'
import { withNetworkSet } from '../../../config/network-set-advice.ts'
import { type TunnelTransport, tunnelTransport } from '../../../host/tunnel-transport.ts'
import { PATH_CHECKS } from '../explain.ts'
import type { Check, Facts } from '../facts.ts'
import { error, type Finding, note, oneForAllPeers, type PeerFinding, warning } from '../finding.ts'
import type { PathOrigin, TunnelDevice } from '../path.ts'
import type { MatrixRow, TunnelRow } from '../ping/peer-matrix.ts'
import { DIRECTION_ADVICE, holeAdvice, sizeRange } from '../ping/sizes.ts'
import { natCause, silenceCauses } from '../wireguard-session.ts'

export const PEER_CHECKS: readonly Check[] = [
  { id: 'peer-matrix', judge: peerMatrix },
  { id: 'peer-steps', judge: peerSteps },
]

function peerMatrix(facts: Facts): Finding[] {
  if (facts.peerMatrix === null) return []
  const { rows, local } = facts.peerMatrix
  return oneForAllPeers(rows.flatMap((row) => judgePeer(row, local)))
}

function peerSteps({ peerSteps: steps = [] }: Facts): Finding[] {
  const each = steps.map(({ publicIp, subnet, name, verdict, text, next, obstacle }): PeerFinding => {
    const finding = verdict === 'bad' ? error : warning
    const message = `${publicIp} (${subnet}), step ${name} of ping: ${text}`
    const key = obstacle === 'traced' ? `${next}` : `${name} ${verdict}`
    return { key, peer: publicIp, finding: finding(message, next ?? shellCommand('flannelette', 'ping', publicIp)) }
  })
  return oneForAllPeers(each)
}

/** The messages of the matrix begin with the peer; the rest of a message says what is wrong. */
function about({ publicIp, subnet }: TunnelRow, findings: readonly Finding[]): PeerFinding[] {
  const rest = `${publicIp} (${subnet})`.length
  return findings.map((finding) => ({ key: finding.message.slice(rest), peer: publicIp, finding }))
}

function judgePeer(row: MatrixRow, local: PathOrigin): PeerFinding[] {
  const { publicIp, subnet, ipv6Tunnel, ipv6Ms, vtepMs } = row
  const found = about(row, judgeTunnel(row, local.tunnels.ipv4, local))
  if (ipv6Tunnel !== undefined) {
    if (isGone(row) && isGone(ipv6Tunnel)) return found
    return [...found, ...about(ipv6Tunnel, judgeTunnel(ipv6Tunnel, local.tunnels.ipv6, local))]
  }
  if (vtepMs === null || ipv6Ms !== null || row.loss?.kind === 'per-flow') return found
  return about(row, [
    error(`${publicIp} (${subnet}) is reached by IPv4, but not by IPv6`, shellCommand('flannelette', 'ping', publicIp)),
  ])
}

/** The host is down, or no program listens there. */
function isGone({ refused, vtepMs, underlayMs }: TunnelRow): boolean {
  return refused || (vtepMs === null && underlayMs === null)
}

function judgeTunnel(row: TunnelRow, tunnel: TunnelDevice, local: PathOrigin): Finding[] {
  const { publicIp } = row
  const name = `${publicIp} (${row.subnet})`
  const ping = shellCommand('flannelette', 'ping', publicIp)
  if (row.refused) {
    const remedy = `on ${publicIp}, check that the daemon runs: flannelette doctor`
    const protocol = local.backend.protocol === 'udp' ? 'UDP' : local.backend.title
    return [{ ...error(`${name} refuses ${protocol}: no program listens there`, remedy), causes: ['peer-address'] }]
  }
  // The check `packet-loss` reports a peer that responds to other probes than pings.
  if (row.loss !== undefined && row.vtepMs === null) return []
  if (row.direct && row.vtepMs === null) {
    return [{ ...error(`${name} does not answer on its direct route`, ping), causes: PATH_CHECKS }]
  }
  if (isGone(row)) {
    const isDown = `check that it is up: ${ping}`
    const remedy = row.natEndpoint === undefined ? isDown : `${natCause(row.natEndpoint)}; otherwise ${isDown}`
    return [{ ...error(`${name} answers neither ICMP nor through the tunnel`, remedy), causes: PATH_CHECKS }]
  }
  if (row.vtepMs === null) {
    const port = tunnel.port ?? local.port
    const transport = tunnelTransport(local.backend, port)
    const finding = silentTunnel('error', `${name} answers ICMP, but not through the tunnel`, transport, publicIp)
    if (local.backend.nextHop !== 'key') return [finding]
    return [{ ...finding, remedy: ping, guesses: silenceCauses(port, row.natEndpoint) }]
  }
  if (!row.whole) return [judgeSmallPath(row, name, tunnel, local)]
  if (!row.fragmented && row.loss === undefined) {
    return [warning(`${name} does not answer fragmented packets`, 'check that no firewall on the path drops fragments')]
  }
  if (row.underlayMs === null) return [note(`${name} does not answer ICMP on the underlay; the tunnel works`)]
  return []
}

/** Packets of the overlay's MTU get no answer: a router reports a smaller limit, or they are lost silently. */
function judgeSmallPath(
  { sizes, publicIp }: TunnelRow,
  name: string,
  tunnel: TunnelDevice,
  local: PathOrigin,
): Finding {
  const { largestBytes: largest, namedBytes } = sizes ?? { largestBytes: null, namedBytes: null }
  const full = tunnel.mtuBytes
  const ping = shellCommand('flannelette', 'ping', publicIp)
  if (largest === null) return error(`${name} answers small packets only: there is an MTU black hole`, ping)
  if (local.outerDf === 'set' && largest === namedBytes) {
    return note(
      `${name} receives packets of pods up to ${largest} of ${full} bytes; pods learn the limit by ICMP`,
      ping,
    )
  }
  const message = `${name} answers packets of pods up to ${largest} bytes, those of ${sizeRange(largest + 1, full)} are lost: there is an MTU black hole in one direction or both`
  return error(message, `${DIRECTION_ADVICE}; ${holeAdvice(tunnel, local, largest)}; ${ping}`)
}

/** Returns the finding of a tunnel without an answer: its usual reasons, and how to tell them apart. */
export function silentTunnel(
  severity: 'error' | 'warning',
  message: string,
  transport: TunnelTransport,
  peer: string,
): Finding {
  const port = transport.packet.destinationPort
  const guesses = [
    `a firewall on the path drops the packets; then this shows nothing on the peer: ${shellCommand('tcpdump', '-ni', 'any', ...transport.capture)}`,
    port === undefined
      ? withNetworkSet(
          'a cloud or a NAT that passes only TCP, UDP and ICMP: use the backend vxlan there',
          'Backend.Type=vxlan',
        )
      : `a hypervisor takes UDP ${port} for its own overlay; then plain text to that port still arrives (echo x | ${shellCommand('nc', '-u', peer, port)})`,
    'a NAT rule changes the packets; to find it, run this on both nodes: flannelette why POD_IP PEER_POD_IP',
  ]
  const remedy = `flannelette doctor on ${peer} checks its firewall${port === undefined ? '' : ', port and VNI'}`
  return { severity, message, remedy, guesses, causes: PATH_CHECKS }
}
