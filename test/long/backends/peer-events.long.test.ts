// A mixed cluster and all events of its peers and devices: over IPv4, and over the device of IPv6.
import { OVERLAY_IPV6 } from '../../support/scenarios/overlay-family.ts'
import { DEVICE_EVENTS, describePeerEvents, KERNEL_EVENTS, PEER_EVENTS } from '../../support/scenarios/peer-events.ts'

const all = <T extends string>(table: Readonly<Record<T, unknown>>) => Object.keys(table) as T[]
const lists = { peerEvents: all(PEER_EVENTS), kernelEvents: all(KERNEL_EVENTS) }

describePeerEvents({ ...lists, name: 'allevents', deviceEvents: all(DEVICE_EVENTS) })

describePeerEvents({
  ...lists,
  name: 'v6events',
  overlay: OVERLAY_IPV6,
  // A link that is set down loses its IPv6 addresses, and with them the underlay address.
  deviceEvents: all(DEVICE_EVENTS).filter((event) => event !== 'underlay set down and up'),
})
