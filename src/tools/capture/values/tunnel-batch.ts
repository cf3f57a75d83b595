// A capture before UDP segmentation (GSO), or after coalescing (GRO), shows many tunnel packets behind one UDP header.
// All but the last have the length of the first, and each may belong to another connection.
import { ipv4, udp, vxlan } from '../../../../dataplane/headers.ts'
import type { Frame, FrameLayout } from './layout.ts'
import { usualLayout } from './usual-layout.ts'

export interface TunnelBatch {
  /** The packets behind the first one. */
  readonly later: readonly FrameLayout[]
  /** False if a snap length or damage hides some. */
  readonly isWhole: boolean
}

/** The padding of an Ethernet frame is shorter. */
const MIN_PACKET_BYTES = ipv4.HEADER_LEN + udp.HEADER_LEN

/** Takes a usual frame with its layout. Returns `null` unless it is a batch. */
export function tunnelBatch({ bytes }: Frame, { packets }: FrameLayout): TunnelBatch | null {
  const outer = packets[0]!
  const inner = packets[1]
  if (inner === undefined || outer.transport !== 'UDP' || outer.end - inner.end < MIN_PACKET_BYTES) return null
  const payloadAt = outer.transportAt + udp.HEADER_LEN
  const segmentBytes = inner.end - payloadAt
  const headerBytes = inner.at === payloadAt ? 0 : vxlan.HEADER_LEN
  const first = headerBytes === 0 ? 'ipv4' : 'ethernet'
  const later: FrameLayout[] = []
  for (let at = inner.end; at < outer.end; at += segmentBytes) {
    const end = Math.min(at + segmentBytes, outer.end)
    const frameAt = at + headerBytes
    const layout = usualLayout({ bytes: bytes.subarray(frameAt, end), first, wireLength: end - frameAt })
    if (layout === null) return { later, isWhole: false }
    later.push(layout)
  }
  return { later, isWhole: true }
}
