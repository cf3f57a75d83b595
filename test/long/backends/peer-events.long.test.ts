// A mixed cluster and events of its peers and devices: over IPv4 those that the short suite lacks, and all over the device
// of IPv6.
import { OVERLAY_IPV6 } from '../../support/scenarios/overlay-family.ts'
import {
  DEVICE_EVENTS,
  describePeerEvents,
  KERNEL_EVENTS,
  PEER_EVENTS,
  SHORT_EVENTS,
} from '../../support/scenarios/peer-events.ts'

const all = <T extends string>(table: Readonly<Record<T, unknown>>) => Object.keys(table) as T[]
const without = <T>(events: readonly T[], left: readonly T[]) => events.filter((event) => !left.includes(event))

describePeerEvents({
  name: 'allevents',
  peerEvents: without(all(PEER_EVENTS), SHORT_EVENTS.peerEvents),
  kernelEvents: without(all(KERNEL_EVENTS), SHORT_EVENTS.kernelEvents),
  deviceEvents: without(all(DEVICE_EVENTS), SHORT_EVENTS.deviceEvents),
})

describePeerEvents({
  name: 'v6events',
  overlay: OVERLAY_IPV6,
  peerEvents: all(PEER_EVENTS),
  kernelEvents: all(KERNEL_EVENTS),
  // A link that is set down loses its IPv6 addresses, and with them the underlay address.
  deviceEvents: without(all(DEVICE_EVENTS), ['underlay set down and up']),
})
