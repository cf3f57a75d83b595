// Sends ARP probes (RFC 5227) through a packet socket (packet(7)), for which Node has no API.

import * as libc from '../../../../dataplane/io/linux/libc.ts'
import { MSG_DONTWAIT, SOCK_CLOEXEC, SOCK_DGRAM } from '../../../../dataplane/io/linux/socket-constants.ts'
import * as arp from '../../../../dataplane/wire/arp.ts'
import { ETHERTYPE_ARP, ETHERTYPE_IPV4 } from '../../../../dataplane/wire/ethernet.ts'

const AF_PACKET = 17
/** struct sockaddr_ll */
const LINK_ADDRESS = { bytes: 20, protocolAt: 2, ifindexAt: 4, lengthAt: 11, macAt: 12 } as const
const BROADCAST_MAC = 0xffff_ffff_ffff

/** Linux sends its reply to the sender's MAC, and learns nothing from a request without a sender's address. */
const PROBE = {
  hardwareType: arp.HARDWARE_ETHERNET,
  protocolType: ETHERTYPE_IPV4,
  hardwareLength: arp.MAC_BYTES,
  protocolLength: arp.IPV4_BYTES,
  operation: arp.OPERATION_REQUEST,
  senderMac: BROADCAST_MAC,
  senderAddress: 0,
  targetMac: 0,
} as const

function broadcastOn(ifindex: number): Uint8Array {
  const address = Buffer.alloc(LINK_ADDRESS.bytes)
  address.writeUInt16LE(AF_PACKET)
  address.writeUInt16BE(ETHERTYPE_ARP, LINK_ADDRESS.protocolAt)
  address.writeInt32LE(ifindex, LINK_ADDRESS.ifindexAt)
  address[LINK_ADDRESS.lengthAt] = arp.MAC_BYTES
  address.writeUIntBE(BROADCAST_MAC, LINK_ADDRESS.macAt, arp.MAC_BYTES)
  return address
}

/** Asks the owner of each IPv4 address on a link to reply by broadcast. Returns 0, or the errno of the first failure. */
export function sendArpProbes(ifindex: number, addresses: readonly number[]): number {
  // With the protocol 0, the socket receives nothing.
  const fd = libc.socket(AF_PACKET, SOCK_DGRAM | SOCK_CLOEXEC, 0)
  if (fd < 0) return -fd
  const destination = broadcastOn(ifindex)
  const packet = new Uint8Array(arp.HEADER_LEN)
  try {
    for (const targetAddress of addresses) {
      arp.emit({ ...PROBE, targetAddress }, packet, 0)
      const sent = libc.sendto(fd, packet, MSG_DONTWAIT, destination)
      if (sent < 0) return -sent
    }
    return 0
  } finally {
    libc.close(fd)
  }
}
