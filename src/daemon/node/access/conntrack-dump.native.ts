// The connections that the kernel tracks in this network namespace (linux/netfilter/nfnetlink_conntrack.h). Few hosts have
// conntrack(8), and many kernels lack /proc/net/nf_conntrack. Asking does not switch connection tracking on.
import * as libc from '../../../../dataplane/io/linux/libc.ts'
import { HEADER_BYTES, NLM_F_DUMP, sendRequest } from '../../../../dataplane/io/linux/netfilter-socket.ts'
import { MSG_DONTWAIT } from '../../../../dataplane/io/linux/socket-constants.ts'

// The high byte of a message type is NFNL_SUBSYS_CTNETLINK.
const IPCTNL_MSG_CT_NEW = 0x0100
const IPCTNL_MSG_CT_GET = 0x0101
const CTA = { original: 1, status: 3 } as const
const CTA_TUPLE = { addresses: 1, protocol: 2 } as const
const CTA_IP = { v4Source: 1, v4Destination: 2, v6Source: 3, v6Destination: 4 } as const
const CTA_PROTO = { number: 1, destinationPort: 3 } as const
const IPS_SEEN_REPLY = 2
const IPS_DST_NAT = 32
/** The type of an attribute, without the flags in its upper bits. */
const NLA_TYPE_MASK = 0x3fff
const ATTRIBUTE_HEADER_BYTES = 4
/** The kernel puts at most 32 KiB into one datagram of a dump. */
const BUFFER_BYTES = 32_768

/** The first packet of a connection, before NAT. */
export interface TrackedConnection {
  readonly source: number | bigint
  readonly destination: number | bigint
  readonly protocol: number
  /** 0 for a protocol without ports. */
  readonly destinationPort: number
  readonly hasReply: boolean
  readonly isRedirected: boolean
}

/** Visits no connection without CAP_NET_ADMIN, or on a kernel without nf_conntrack_netlink. */
export function dumpConnections(visit: (connection: TrackedConnection) => void): void {
  const fd = sendRequest(IPCTNL_MSG_CT_GET, NLM_F_DUMP)
  if (fd < 0) return
  const buffer = Buffer.alloc(BUFFER_BYTES)
  const sender = new Uint8Array(12)
  // Each read makes the kernel queue the next datagram, so a read that would wait ends the dump.
  const read = () => libc.recvfrom(fd, buffer, MSG_DONTWAIT, sender)
  try {
    for (let length = read(); length > 0; length = read()) {
      for (let at = 0; at < length; at += aligned(buffer.readUInt32LE(at))) {
        if (buffer.readUInt16LE(at + 4) !== IPCTNL_MSG_CT_NEW) return
        visit(connectionIn(buffer.subarray(at + HEADER_BYTES, at + buffer.readUInt32LE(at))))
      }
    }
  } finally {
    libc.close(fd)
  }
}

function connectionIn(message: Buffer): TrackedConnection {
  const tuple = attribute(message, CTA.original)!
  const addresses = attribute(tuple, CTA_TUPLE.addresses)!
  const protocol = attribute(tuple, CTA_TUPLE.protocol)!
  const status = attribute(message, CTA.status)!.readUInt32BE()
  const address = (v4: number, v6: number) => addressIn(attribute(addresses, v4) ?? attribute(addresses, v6)!)
  return {
    source: address(CTA_IP.v4Source, CTA_IP.v6Source),
    destination: address(CTA_IP.v4Destination, CTA_IP.v6Destination),
    protocol: attribute(protocol, CTA_PROTO.number)!.readUInt8(),
    destinationPort: attribute(protocol, CTA_PROTO.destinationPort)?.readUInt16BE() ?? 0,
    hasReply: (status & IPS_SEEN_REPLY) !== 0,
    isRedirected: (status & IPS_DST_NAT) !== 0,
  }
}

function addressIn(bytes: Buffer): number | bigint {
  return bytes.length === 4 ? bytes.readUInt32BE() : (bytes.readBigUInt64BE() << 64n) | bytes.readBigUInt64BE(8)
}

function attribute(attributes: Buffer, type: number): Buffer | undefined {
  for (let at = 0; at < attributes.length; at += aligned(attributes.readUInt16LE(at))) {
    if ((attributes.readUInt16LE(at + 2) & NLA_TYPE_MASK) !== type) continue
    return attributes.subarray(at + ATTRIBUTE_HEADER_BYTES, at + attributes.readUInt16LE(at))
  }
  return undefined
}

function aligned(bytes: number): number {
  return (bytes + 3) & ~3
}
