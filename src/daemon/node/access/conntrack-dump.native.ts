// The connections that the kernel tracks in this network namespace (linux/netfilter/nfnetlink_conntrack.h). Few hosts have
// conntrack(8), and many kernels lack /proc/net/nf_conntrack. Asking does not switch connection tracking on.
import { askKernel, attribute, ipAddressIn, NETLINK_NETFILTER } from '../../../host/netlink.native.ts'

// The high byte of a message type is NFNL_SUBSYS_CTNETLINK.
const IPCTNL_MSG_CT_GET = 0x0101
const CTA = { original: 1, status: 3, statusMask: 26 } as const
const CTA_TUPLE = { addresses: 1, protocol: 2 } as const
const CTA_IP = { v4Source: 1, v4Destination: 2, v6Source: 3, v6Destination: 4 } as const
const CTA_PROTO = { number: 1, destinationPort: 3 } as const
const IPS_SEEN_REPLY = 2
const IPS_DST_NAT = 32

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

/**
 * Visits no connection without CAP_NET_ADMIN, or on a kernel without nf_conntrack_netlink.
 * @param needsReply true if connections without a reply do not matter. Since Linux 5.15 the kernel leaves those out, and
 * also those that NAT has redirected.
 */
export function dumpConnections(needsReply: boolean, visit: (connection: TrackedConnection) => void): void {
  const wanted = needsReply ? IPS_SEEN_REPLY : 0
  const attributes = { [CTA.status]: bigEndian(wanted), [CTA.statusMask]: bigEndian(wanted | IPS_DST_NAT) }
  const request = { protocol: NETLINK_NETFILTER, type: IPCTNL_MSG_CT_GET, header: new Uint8Array(4), attributes }
  try {
    for (const reply of askKernel(request)) visit(connectionIn(reply.attributes))
  } catch (error) {
    // Only a refusal of the kernel has a code.
    if ((error as NodeJS.ErrnoException).code === undefined) throw error
  }
}

/** Netfilter takes its numbers in network byte order. */
function bigEndian(word: number): number {
  return Buffer.from(Int32Array.of(word).buffer).readInt32BE()
}

function connectionIn(message: Buffer): TrackedConnection {
  const tuple = attribute(message, CTA.original)!
  const addresses = attribute(tuple, CTA_TUPLE.addresses)!
  const protocol = attribute(tuple, CTA_TUPLE.protocol)!
  const status = attribute(message, CTA.status)!.readUInt32BE()
  const address = (v4: number, v6: number) => ipAddressIn(attribute(addresses, v4) ?? attribute(addresses, v6)!)
  return {
    source: address(CTA_IP.v4Source, CTA_IP.v6Source),
    destination: address(CTA_IP.v4Destination, CTA_IP.v6Destination),
    protocol: attribute(protocol, CTA_PROTO.number)!.readUInt8(),
    destinationPort: attribute(protocol, CTA_PROTO.destinationPort)?.readUInt16BE() ?? 0,
    hasReply: (status & IPS_SEEN_REPLY) !== 0,
    isRedirected: (status & IPS_DST_NAT) !== 0,
  }
}
