// Asks the kernel which programs have routes into a device (rtnetlink(7), since Linux 4.20). The kernel selects these routes
// itself, in all tables and also by each next hop of a multipath route.
import { askKernel, NETLINK_ROUTE } from '../netlink.native.ts'
import { ADDRESS_FAMILIES, readLinkHead } from '../rtnetlink.native.ts'
import { ROUTE_PROTOCOL } from './route-entry.ts'

const RTM_GETROUTE = 26
/** `struct rtmsg`. */
const ROUTE_HEADER = { bytes: 12, family: 0, protocol: 5, type: 7 } as const
const RTA_OIF = 4
const RTPROT_KERNEL = 2
const RTN_UNICAST = 1

/** Returns whether the operator or another program has added a route into the device. @throws Error with the errno */
export function hasAddedRoute(device: string, family: '-4' | '-6'): boolean {
  const header = new Uint8Array(ROUTE_HEADER.bytes)
  header[ROUTE_HEADER.family] = ADDRESS_FAMILIES[family]
  const attributes = { [RTA_OIF]: readLinkHead(device).index }
  for (const route of askKernel({ protocol: NETLINK_ROUTE, type: RTM_GETROUTE, header, attributes, isStrict: true })) {
    const protocol = route.header[ROUTE_HEADER.protocol]
    const isAdded = protocol !== RTPROT_KERNEL && protocol !== ROUTE_PROTOCOL
    if (isAdded && route.header[ROUTE_HEADER.type] === RTN_UNICAST) return true
  }
  return false
}
