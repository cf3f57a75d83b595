// Reduces a journey to the packets that a capture on the tunnel devices of its nodes would show.
import { frameLayout } from '../capture/dissect/dissect.ts'
import { ipLayerByVersion } from '../capture/packet-summary.ts'
import { isDamaged, type Journey } from '../trace/journey/journey.ts'
import { type CaptureRun, millisecondsOfNs, type Observation, type Sighting } from './observation.ts'
import { observeFrame } from './observe-frame.ts'

/** The packets have no number yet. Of the segments of a super-packet, only the first that arrives is observed again. */
export function observeJourney(journey: Journey, run: CaptureRun): Observation[] {
  return journey.traces.slice(0, 2).flatMap(({ node, direction, inner, reason, timeNs, steps }) => {
    if (inner === null) return []
    const isInbound = direction === 'inbound'
    const place = { run, timeMs: millisecondsOfNs(timeNs), node: node.name, device: node.device }
    const dropReason = reason ?? (isInbound && isDamaged(journey) ? 'wrong checksum' : undefined)
    const errors = steps.flatMap(({ step, bytes }) =>
      step.kind === 'icmp-answer' ? observeIp(bytes, step.length, { ...place, direction: 'in' }) : [],
    )
    return [
      ...observeIp(inner.bytes, inner.length, { ...place, direction: isInbound ? 'in' : 'out', dropReason }),
      ...errors,
    ]
  })
}

function observeIp(bytes: Uint8Array, wireLength: number, sighting: Sighting): Observation[] {
  const first = ipLayerByVersion(bytes)
  if (first === null) return []
  const observation = observeFrame(frameLayout({ bytes, first, wireLength }), sighting, 0)
  return observation === null ? [] : [observation]
}
