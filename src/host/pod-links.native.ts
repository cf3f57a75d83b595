// Reads the interfaces of other network namespaces without entering them: the kernel answers for the ID that this namespace has
// for another one (rtnetlink(7), since Linux 4.20). With a program for each pod, 250 pods would take seconds.
import { closeSync, openSync } from 'node:fs'
import { formatAddress } from '../../dataplane/index.ts'
import type { AddressInfo, LinkInfo } from './ip.ts'
import { askKernel, attribute, NETLINK_ROUTE, type NetlinkReply, textAttribute } from './netlink.native.ts'
import { ADDRESS_HEADER, IFA, IFLA, LINK_HEADER, localAddressIn, RTM_GETADDR, RTM_GETLINK } from './rtnetlink.native.ts'

const RTM_GETNSID = 90
/** `struct rtgenmsg`. */
const ID_HEADER_BYTES = 4
const NETNSA = { id: 1, fd: 3 } as const
const RTEXT_FILTER_SKIP_STATS = 8
/** By their names in ip(8). */
const LINK_FLAGS = { UP: 0x1, LOWER_UP: 0x1_0000 } as const
const ADDRESS_FLAGS = { dadfailed: 0x08, deprecated: 0x20, tentative: 0x40 } as const
const SCOPES: Readonly<Record<number, string>> = { 0: 'global', 200: 'site', 253: 'link', 254: 'host' }

/** Returns the ID for the namespace with this path; -1 if there is none. @throws Error with the errno */
export function namespaceId(path: string): number {
  const fd = openSync(path, 'r')
  try {
    const request = { protocol: NETLINK_ROUTE, type: RTM_GETNSID, header: new Uint8Array(ID_HEADER_BYTES) }
    const replies = askKernel({ ...request, attributes: { [NETNSA.fd]: fd }, isSingle: true })
    return Array.from(replies, ({ attributes }) => attribute(attributes, NETNSA.id)!.readInt32LE())[0]!
  } finally {
    closeSync(fd)
  }
}

/** Returns the fields that tell what a pod is connected to, and with which addresses. @throws Error with the errno */
export function linksIn(id: number): LinkInfo[] {
  const addresses = Array.from(dump(RTM_GETADDR, ADDRESS_HEADER.bytes, { [IFA.targetId]: id }), (reply) => ({
    index: reply.header.readInt32LE(ADDRESS_HEADER.index),
    info: addressOf(reply),
  }))
  const selection = { [IFLA.targetId]: id, [IFLA.extendedMask]: RTEXT_FILTER_SKIP_STATS }
  const links = Array.from(dump(RTM_GETLINK, LINK_HEADER.bytes, selection), ({ header, attributes }) => {
    const ifindex = header.readInt32LE(LINK_HEADER.index)
    const link: LinkInfo = {
      ifindex,
      ifname: textAttribute(attributes, IFLA.name),
      flags: namesOfBits(LINK_FLAGS, header.readUInt32LE(LINK_HEADER.flags)),
      mtu: attribute(attributes, IFLA.mtu)!.readUInt32LE(),
      address: (attribute(attributes, IFLA.address)?.toString('hex').match(/../g) ?? []).join(':'),
      // Some kernels leave out the index of a peer that equals the link's own.
      link_index: attribute(attributes, IFLA.link)?.readInt32LE() ?? ifindex,
      addr_info: addresses.filter(({ index }) => index === ifindex).map(({ info }) => info),
    }
    return { link, masterIndex: attribute(attributes, IFLA.master)?.readInt32LE() }
  })
  return links.map(({ link, masterIndex }) => {
    const master = links.find((other) => other.link.ifindex === masterIndex)?.link.ifname
    return master === undefined ? link : { ...link, master }
  })
}

function dump(type: number, headerBytes: number, attributes: Readonly<Record<number, number>>) {
  return askKernel({ protocol: NETLINK_ROUTE, type, header: new Uint8Array(headerBytes), attributes, isStrict: true })
}

function addressOf(reply: NetlinkReply): AddressInfo {
  const { header } = reply
  const local = localAddressIn(reply)
  const scope = header[ADDRESS_HEADER.scope]!
  return {
    family: typeof local === 'number' ? 'inet' : 'inet6',
    local: formatAddress(local),
    prefixlen: header[ADDRESS_HEADER.prefixLength]!,
    scope: SCOPES[scope] ?? String(scope),
    ...Object.fromEntries(namesOfBits(ADDRESS_FLAGS, header[ADDRESS_HEADER.flags]!).map((name) => [name, true])),
  }
}

function namesOfBits(bits: Readonly<Record<string, number>>, value: number): string[] {
  return Object.keys(bits).filter((name) => (value & bits[name]!) !== 0)
}
