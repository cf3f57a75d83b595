// The messages of rtnetlink(7) about links and addresses, for the files that ask the kernel about them.
import { askKernel, attribute, ipAddressIn, NETLINK_ROUTE, type NetlinkReply, textAttribute } from './netlink.native.ts'

export const ADDRESS_FAMILIES = { '-4': 2, '-6': 10 } as const
export const RTM_GETLINK = 18
export const RTM_GETADDR = 22
/** `struct ifinfomsg` and `struct ifaddrmsg`. */
export const LINK_HEADER = { bytes: 16, index: 4, flags: 8 } as const
export const ADDRESS_HEADER = { bytes: 8, prefixLength: 1, flags: 2, scope: 3, index: 4 } as const
export const IFLA = { address: 1, name: 3, mtu: 4, link: 5, master: 10, extendedMask: 29, targetId: 46 } as const
export const IFA = { address: 1, local: 2, label: 3, targetId: 10 } as const

/** Returns the interface's own address. On a point-to-point link, `IFA.address` is the address of the other end. */
export function localAddressIn({ attributes }: NetlinkReply): number | bigint {
  return ipAddressIn(attribute(attributes, IFA.local) ?? attribute(attributes, IFA.address)!)
}

/** Returns the index, name and flags of one interface of this namespace. @throws Error with the errno as its code */
export function readLinkHead(link: number | string): { index: number; name: string; flags: number } {
  const header = Buffer.alloc(LINK_HEADER.bytes)
  if (typeof link === 'number') header.writeInt32LE(link, LINK_HEADER.index)
  const attributes = typeof link === 'string' ? { [IFLA.name]: link } : {}
  const replies = askKernel({ protocol: NETLINK_ROUTE, type: RTM_GETLINK, header, attributes, isSingle: true })
  return Array.from(replies, (reply) => ({
    index: reply.header.readInt32LE(LINK_HEADER.index),
    name: textAttribute(reply.attributes, IFLA.name),
    flags: reply.header.readUInt32LE(LINK_HEADER.flags),
  }))[0]!
}
