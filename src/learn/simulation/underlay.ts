// The links between simulated hosts: which packets arrive, when, how often, and with which bytes.
// A link of the playground replays a scenario from its seed, so the number and the order of the draws here must not change.
import { IPV4_OVERHEAD_BYTES } from '../../../dataplane/index.ts'
import { overheadBytes } from '../../config/mtu.ts'
import type { EventClock } from './event-clock.ts'
import { type Draw, drawGreatest } from './random.ts'
import { type LinkSettings, RANGES } from './scenario.ts'
import { discard, type Transit } from './transit.ts'
import { refusalAtHost } from './tunnel-ends.ts'

interface Copy {
  readonly bytes: Uint8Array
  readonly delayUs: number
}

const DELAY_US = 100
const MAX_REORDER_US = 2000

/** The time and the chance of all links. */
export interface Underlay {
  readonly clock: EventClock
  readonly draw: Draw
}

/** Carries a packet from `transit.from` to `transit.to`, and calls `arrive` for each copy. Returns the duplicates. */
export function carry(underlay: Underlay, transit: Transit, arrive: (copy: Transit) => void): Transit[] {
  const { datagram } = transit
  const from = transit.from!
  const to = transit.to!
  const link = from.links.get(to.name)!
  const sent = datagram?.bytes ?? transit.bytes
  const sizeBytes = sent.length + (datagram === null ? 0 : IPV4_OVERHEAD_BYTES.udp)
  if (sizeBytes > link.mtuBytes) {
    const innerBytes = link.mtuBytes - overheadBytes(from.backend.encapsulation, false)
    // The setting of a host has a least value, and limits only what goes to the pod network.
    const canLower = innerBytes >= RANGES.mtuBytes[0] && !transit.isOutside
    discard(transit, 'mtu', (words) => words.linkMtu(sizeBytes, link.mtuBytes, canLower ? innerBytes : null))
    return []
  }
  // Chance does not matter to a datagram that its receiver refuses.
  const draw = refusalAtHost(transit) === null ? underlay.draw : drawGreatest
  const copies = transit.isOutside ? singleCopy(link, sent, draw) : arrivingCopies(link, sent, draw)
  if (copies.length === 0) discard(transit, 'lost', (words) => words.lost(from.name, to.name))
  const duplicates = copies.slice(1).map(() => duplicateOf(transit))
  for (const [index, { bytes, delayUs }] of copies.entries()) {
    const copy = [transit, ...duplicates][index]!
    if (datagram === null) copy.bytes = bytes
    else copy.datagram = { ...datagram, bytes }
    underlay.clock.after(delayUs, () => arrive(copy))
  }
  return duplicates
}

function duplicateOf(transit: Transit): Transit {
  return { ...transit, path: transit.path.copy(), traces: [...transit.traces], isDuplicate: true }
}

/** Returns none, one or two copies of a packet, in the order of their arrival. */
function arrivingCopies(link: LinkSettings, sent: Uint8Array, draw: Draw): Copy[] {
  const happens = (percent: number) => draw(100) < percent
  if (happens(link.lossPercent)) return []
  const copies = Array.from({ length: happens(link.duplicatePercent) ? 2 : 1 }, () => {
    const bytes = sent.slice()
    if (happens(link.corruptPercent)) bytes[draw(bytes.length)]! ^= 1 << draw(8)
    return { bytes, delayUs: DELAY_US + (happens(link.reorderPercent) ? DELAY_US + draw(MAX_REORDER_US) : 0) }
  })
  return copies.sort((first, second) => first.delayUs - second.delayUs)
}

/** Traffic outside the pod network meets only loss, and corruption of its last byte. */
function singleCopy(link: LinkSettings, sent: Uint8Array, draw: Draw): Copy[] {
  if (draw(100) < link.lossPercent) return []
  const bytes = sent.slice()
  const last = bytes.length - 1
  if (draw(100) < link.corruptPercent) bytes[last]! ^= 1
  return [{ bytes, delayUs: 0 }]
}
