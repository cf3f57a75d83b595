// The trace of a packet as filters and capture files see it: with its outer headers rebuilt.

import { outerIpipPacket, outerPacket, parseIpv4, parseIpv6 } from '../../../../dataplane/index.ts'
import { ENCAPSULATIONS } from '../../../config/encapsulations.ts'
import { type PacketTrace, stepsOfKind, tunnelTowards } from '../packet-trace.ts'
import type { FilterSubject } from './trace-filter.ts'

export function subjectOfTrace(trace: PacketTrace): FilterSubject {
  return {
    inner: trace.inner === null ? [] : [trace.inner],
    get outer() {
      return outerPacketsOf(trace)
    },
    verdict: trace.verdict,
    reason: trace.reason,
    peers: trace.peer === null ? [] : [trace.peer.address],
  }
}

/** Returns the IP packet on the underlay for each frame; none if the peer is unknown. An unknown source port is 0. */
export function outerPacketsOf({ node, direction, peer, frames, steps }: PacketTrace): FilterSubject['outer'] {
  if (peer === null) return []
  const { underlayAddress } = tunnelTowards(node, peer.address)
  const address =
    typeof peer.address === 'number' ? (parseIpv4(underlayAddress) ?? 0) : (parseIpv6(underlayAddress) ?? 0n)
  if (ENCAPSULATIONS[node.encapsulation].protocol === 'ipip') {
    const [from, to] = direction === 'inbound' ? [peer.address, address] : [address, peer.address]
    return frames.map((frame) => outerIpipPacket(Number(from), Number(to), frame.outerTos, frame))
  }
  if (direction === 'inbound')
    return frames.map((frame) => outerPacket(peer, { address, port: node.port }, frame.outerTos, frame))
  const ports = new Map(stepsOfKind(steps, 'send').map(({ message, sourcePort }) => [message, sourcePort]))
  const encaps = stepsOfKind(steps, 'encap')
  return frames.map((frame, index) => {
    const port = ports.get(encaps[index]!.message) ?? 0
    return outerPacket({ address, port }, peer, frame.outerTos, frame)
  })
}
