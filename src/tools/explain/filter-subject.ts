// An explained packet as the filters of `trace` see it.

import { ipv4, ipv6 } from '../../../dataplane/headers.ts'
import { DROP_REASON_NAMES, parseIpAddress } from '../../../dataplane/index.ts'
import { type CapturedPacket, recordedFields } from '../capture/capture-format.ts'
import { fieldValue, type Header, isIpHeader } from '../capture/dissect/frame.ts'
import type { FrameLayout } from '../capture/values/layout.ts'
import type { FilterSubject } from '../trace/filter/trace-filter.ts'
import type { Explanation } from './explanation.ts'

/** The IP headers on each side of a frame's tunnel. */
interface Sides {
  readonly inner: readonly { readonly at: number }[]
  readonly outer: readonly { readonly at: number }[]
  readonly tunnelEnds: FilterSubject['peers']
}

/** A packet without a tunnel counts as inner and as outer: a capture does not say on which side it was taken. */
export function subjectOfExplanation(explanation: Explanation): FilterSubject {
  const { frame, prediction, captured, usual } = explanation
  const { bytes, wireLength = bytes.length } = frame
  const sides = usual === undefined ? dissectedSides(explanation.headers) : usualSides(usual)
  const packetAt = ({ at }: { readonly at: number }) => ({ bytes: bytes.subarray(at), length: wireLength - at })
  const recorded = recordedFields(captured)
  const { verdict, reason } = prediction ?? {
    verdict: recorded.get('verdict') ?? null,
    reason: DROP_REASON_NAMES.find((name) => name === recorded.get('reason')) ?? null,
  }
  const peer = recorded.get('peer')
  const peers = peer === undefined ? sides.tunnelEnds : addressesOf(peer, captured?.names)
  return { inner: sides.inner.map(packetAt), outer: sides.outer.map(packetAt), verdict, reason, peers }
}

function usualSides({ view, packets }: FrameLayout): Sides {
  if (packets.length === 1) return { inner: packets, outer: packets, tunnelEnds: [] }
  const outer = packets[0]!
  const ip = outer.version === 4 ? ipv4 : ipv6
  return {
    inner: packets.slice(1),
    outer: [outer],
    tunnelEnds: [ip.getSource(view, outer.at), ip.getDestination(view, outer.at)],
  }
}

function dissectedSides(headers: readonly Header[]): Sides {
  const packets = headers.filter(isIpHeader)
  return {
    inner: packets.filter(({ side }) => side === null || side === 'inner'),
    outer: packets.filter(({ side }) => side === null || side === 'outer'),
    tunnelEnds: packets
      .filter(({ side }) => side === 'outer')
      .flatMap((ip) => [fieldValue(ip, 'source'), fieldValue(ip, 'destination')])
      .flatMap((text) => parseIpAddress(text) ?? []),
  }
}

function addressesOf(peer: string, names: CapturedPacket['names']): FilterSubject['peers'] {
  const parsed = parseIpAddress(peer)
  if (parsed !== null) return [parsed]
  return [...(names ?? [])].filter(([, name]) => name === peer).map(([address]) => address)
}
