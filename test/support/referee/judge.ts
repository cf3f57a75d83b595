// Holds a way of the map against what was observed of a real packet. It reads the places of the stops and the end of the
// way, and knows nothing of how they come about.

import type { PacketLeg } from '../../../src/tools/web/path/trip.ts'
import type { PathHop } from '../../../src/tools/why/hops/hop.ts'
import type { Sighting } from './captures.ts'
import type { Observation } from './probe.ts'

export type JudgedStop = Pick<PathHop, 'place' | 'host' | 'pod' | 'device'>
export type JudgedWay = Pick<PacketLeg, 'leg' | 'end'> & { readonly stops: readonly JudgedStop[] }

/** The places of the map that stand for a device, on which tcpdump sees a packet. */
const CAPTURE_PLACES: readonly PathHop['place'][] = ['pod', 'veth', 'bridge', 'tunnel', 'nic', 'underlay']

function memberOfStop({ place, host, pod }: JudgedStop): string {
  if (place === 'underlay' || place === 'router') return 'switch'
  return place === 'pod' ? pod! : host
}

/** Returns `host1 bridge`. */
function pointOfStop(stop: JudgedStop): string {
  return `${memberOfStop(stop)} ${stop.place}`
}

/** Returns the same for a device, by the names that a lab gives. */
function pointOfSighting({ member, device }: Sighting): string {
  if (member === 'switch') return `${member} underlay`
  if (member.startsWith('pod')) return `${member} pod`
  if (device.startsWith('pod')) return `${member} veth`
  if (device.startsWith('flannel')) return `${member} tunnel`
  return `${member} ${{ cni0: 'bridge', eth0: 'nic' }[device] ?? device}`
}

/** Returns what is untrue about the way; `null` if nothing is. A way that ends as not known may stop early. */
export function untruthIn({ leg, end, stops }: JudgedWay, { sightings, receivers }: Observation): string | null {
  const seen = sightings.filter((sighting) => sighting.leg === leg)
  const points = seen.map(pointOfSighting)
  const last = stops.at(-1)!
  // The last stop may be the device that the packet fails to reach. It then names none to capture on.
  const passed = stops.filter((stop) => CAPTURE_PLACES.includes(stop.place) && (stop !== last || stop.device !== null))
  let position = 0
  for (const stop of passed) {
    position = points.indexOf(pointOfStop(stop), position)
    if (position < 0) return `the ${leg} was not seen at ${pointOfStop(stop)}`
  }
  if (end === 'out-of-sight') return null

  const receiver = receivers[leg]
  if (end === 'dropped' && receiver !== null) return `${receiver} received the ${leg}`
  if (end === 'delivered' && receiver !== memberOfStop(last)) return `${memberOfStop(last)} did not receive the ${leg}`
  const lastSeen = seen.at(-1)
  if (lastSeen === undefined) return passed.length === 0 ? null : `the ${leg} was never seen`
  const lastPoint = pointOfSighting(lastSeen)
  const isAtEnd = [...passed.slice(-1), last].map(pointOfStop).includes(lastPoint)
  return isAtEnd && lastSeen.member === memberOfStop(last) ? null : `the ${leg} was last seen at ${lastPoint}`
}

/** Returns whether the ways of a request and of its reply tell where the exchange ends. */
export function isDefinite(ways: readonly JudgedWay[]): boolean {
  const { leg, end } = ways.at(-1)!
  return end === 'dropped' || (end === 'delivered' && leg === 'reply')
}

export function describeWay({ leg, end, stops }: JudgedWay): string {
  return `${leg}: ${stops.map(pointOfStop).join(' > ')}: ${end}`
}

/** Of a loop, only the beginning and the end are listed. */
export function describeObservation({ sightings, receivers }: Observation): string[] {
  const lines = sightings.map(({ member, device, text }) => `${member} ${device} ${text}`)
  const listed = lines.length > 30 ? [...lines.slice(0, 12), '…', ...lines.slice(-6)] : lines
  return [...listed, `request received by ${receivers.request ?? 'none'}, reply by ${receivers.reply ?? 'none'}`]
}
