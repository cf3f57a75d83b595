// The check of the answers to `doctor --peers`: one finding for each tunnel with a problem.
import { type Check, type Facts, tunnelPort } from '../facts.ts'
import { error, type Finding, note, warning } from '../finding.ts'
import type { PathOrigin, TunnelDevice } from '../path.ts'
import type { MatrixRow, TunnelRow } from '../ping/peer-matrix.ts'
import { DIRECTION_ADVICE, holeAdvice, sizeRange } from '../ping/sizes.ts'

export const PEER_CHECKS: readonly Check[] = [{ id: 'peer-matrix', judge: peerMatrix }]

function peerMatrix(facts: Facts): Finding[] {
  if (facts.peerMatrix === null) return []
  const { rows, local } = facts.peerMatrix
  return rows.flatMap((row) => judgePeer(row, local, tunnelPort(facts)))
}

function judgePeer(row: MatrixRow, local: PathOrigin, port: number): Finding[] {
  const { publicIp, subnet, ipv6Tunnel, ipv6Ms, vtepMs } = row
  const found = judgeTunnel(row, local.tunnels.IPv4, local, port)
  if (ipv6Tunnel !== undefined) {
    if (isGone(row) && isGone(ipv6Tunnel)) return found
    return [...found, ...judgeTunnel(ipv6Tunnel, local.tunnels.IPv6, local, port)]
  }
  if (vtepMs === null || ipv6Ms !== null) return found
  return [error(`${publicIp} (${subnet}) is reached by IPv4, but not by IPv6`, `flannelette ping ${publicIp}`)]
}

/** The host is down, or no program listens there. */
function isGone({ refused, vtepMs, underlayMs }: TunnelRow): boolean {
  return refused || (vtepMs === null && underlayMs === null)
}

function judgeTunnel(row: TunnelRow, tunnel: TunnelDevice, local: PathOrigin, port: number): Finding[] {
  const { publicIp } = row
  const name = `${publicIp} (${row.subnet})`
  if (row.refused) {
    const remedy = `on ${publicIp}, check that the daemon runs: flannelette doctor`
    return [error(`${name} refuses UDP: no program listens there`, remedy)]
  }
  if (row.direct && row.vtepMs === null) {
    return [error(`${name} does not answer on its direct route`, `flannelette ping ${publicIp}`)]
  }
  if (isGone(row)) {
    return [
      error(`${name} answers neither ICMP nor through the tunnel`, `check that it is up: flannelette ping ${publicIp}`),
    ]
  }
  if (row.vtepMs === null) {
    return [error(`${name} answers ICMP, but not through the tunnel`, silenceAdvice(port, publicIp))]
  }
  if (!row.whole) return [judgeSmallPath(row, name, tunnel, local)]
  if (!row.fragmented) {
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
  const ping = `flannelette ping ${publicIp}`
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

/** The usual reasons for a tunnel without an answer, and how to distinguish them. */
export function silenceAdvice(port: number, peer: string): string {
  return [
    `firewall: on ${peer} tcpdump -ni any udp port ${port} shows nothing (a firewall on the path), or flannelette doctor there shows the rule (the peer's own)`,
    `hypervisor that uses UDP ${port} for its own VXLAN: plain bytes (echo x | nc -u ${peer} ${port}) arrive there, VXLAN does not; choose another Backend.Port`,
    `another port or VNI there: flannelette doctor on ${peer}`,
    `NAT that changes the tunnel's addresses: flannelette why POD_IP PEER_POD_IP on both nodes shows their own rules`,
    `MTU: flannelette ping ${peer}`,
  ].join('; ')
}
