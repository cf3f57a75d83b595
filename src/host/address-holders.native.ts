// Finds the interfaces that have an address. getifaddrs(3) would list the link of every pod with its counters for that.
import { askKernel, NETLINK_ROUTE, textAttribute } from './netlink.native.ts'
import { ADDRESS_FAMILIES, ADDRESS_HEADER, IFA, localAddressIn, RTM_GETADDR, readLinkHead } from './rtnetlink.native.ts'

/** IFF_UP and IFF_RUNNING, which Node also requires of an interface that it lists. */
const WORKING = 0x1 | 0x40

/** Returns the working interfaces. An IPv4 address with a label, such as `eth0:1`, has that name. @throws Error with the errno */
export function holdersOf(address: number | bigint): string[] {
  const header = new Uint8Array(ADDRESS_HEADER.bytes)
  header[0] = ADDRESS_FAMILIES[typeof address === 'number' ? '-4' : '-6']
  const names: string[] = []
  for (const reply of askKernel({ protocol: NETLINK_ROUTE, type: RTM_GETADDR, header })) {
    if (localAddressIn(reply) !== address) continue
    const link = readLinkHead(reply.header.readInt32LE(ADDRESS_HEADER.index))
    if ((link.flags & WORKING) === WORKING) names.push(textAttribute(reply.attributes, IFA.label) || link.name)
  }
  return names
}
