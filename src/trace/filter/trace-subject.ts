// The trace of a packet as filters and capture files see it: with its outer headers rebuilt.
import { outerPacket, parseIpv4, parseIpv6 } from '../../../dataplane/index.ts'
import { type PacketTrace, tunnelTowards } from '../packet-trace.ts'
import type { FilterSubject } from './trace-filter.ts'

export function subjectOfTrace(trace: PacketTrace): FilterSubject {
  return {
    inner: trace.inner === null ? [] : [trace.inner],
    get outer() {
      return outerPacketsOf(trace)
    },
    verdict: trace.verdict,
    reason: trace.reason,
    peer: trace.peer?.address ?? null,
  }
}

/** Returns the IP packet on the underlay for each frame; none if the peer is unknown. The node's port is the listening one. */
export function outerPacketsOf({ node, direction, peer, frames }: PacketTrace): FilterSubject['outer'] {
  if (peer === null) return []
  const { underlayAddress } = tunnelTowards(node, peer.address)
  const address =
    typeof peer.address === 'number' ? (parseIpv4(underlayAddress) ?? 0) : (parseIpv6(underlayAddress) ?? 0n)
  const own = { address, port: node.port }
  const [from, to] = direction === 'outbound' ? [own, peer] : [peer, own]
  return frames.map((frame) => outerPacket(from, to, frame.outerTos, frame))
}
