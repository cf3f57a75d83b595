// Reasons for which packets are dropped, in one table: the key is the counter, the traced verdict and the anchor in
// docs/troubleshooting/dataplane.md. Every packet that was read is passed on or counted under exactly one of these;
// a probe that ends here (engine/inner/probe.ts) is counted as a probe instead.

export const DROP_REASONS = {
  // outbound: TUN → underlay
  'vnet-inconsistent': { where: 'outbound', about: 'the virtio-net header contradicts the packet behind it' },
  'no-route': { where: 'outbound', about: 'no lease covers the destination; the pod gets an ICMP error' },
  'headers-too-long': { where: 'outbound', about: 'a super-packet whose headers are too long for segmentation' },
  'too-big': {
    where: 'outbound',
    about: 'larger than the MTU or the path to the peer, with DF set; the pod gets an ICMP error',
  },
  'link-local-or-multicast': { where: 'outbound', about: 'multicast, broadcast or link-local packet of the host' },
  'tx-queue-full': { where: 'outbound', about: 'the send queue of the socket stayed full for longer than 10 ms' },
  'tx-nobufs': { where: 'outbound', about: 'the underlay interface or its full queue dropped the datagram (ENOBUFS)' },
  'tx-unreachable': { where: 'outbound', about: 'the underlay has no route to the peer, or refuses it' },
  'tx-too-big': { where: 'outbound', about: 'the underlay refused the size (EMSGSIZE)' },
  'tx-error': { where: 'outbound', about: 'the send failed with another errno' },
  'tun-queue-full': { where: 'outbound', about: "the kernel's TUN queue was full, or no daemon ran (tx_dropped)" },
  // inbound: underlay → TUN
  'rx-truncated': { where: 'inbound', about: 'the datagram was larger than its buffer (MSG_TRUNC)' },
  'rx-queue-full': { where: 'inbound', about: "the socket's receive queue overflowed" },
  'vxlan-short': {
    where: 'inbound',
    about: 'too short for a VXLAN and an Ethernet header',
  },
  'vxlan-no-vni': { where: 'inbound', about: 'the I flag is clear: the VNI is not valid' },
  'vxlan-reserved-bits': { where: 'inbound', about: 'reserved bits (or GBP bits without GBP) are set' },
  'vni-unknown': { where: 'inbound', about: 'the VNI belongs to another network' },
  'inner-destination-mac': { where: 'inbound', about: "the inner destination MAC is not this node's VTEP MAC" },
  'inner-source-mac': { where: 'inbound', about: "the inner source MAC is this node's, zero or not unicast" },
  'inner-ethertype': { where: 'inbound', about: 'the inner EtherType is neither IPv4 nor IPv6' },
  'unknown-peer': { where: 'inbound', about: 'the outer source address does not belong to any lease' },
  'inner-source-spoofed': { where: 'inbound', about: "the inner source lies outside the sender's lease" },
  'inner-destination-foreign': {
    where: 'inbound',
    about: 'the inner destination is not one that peers may reach through this node',
  },
  'ecn-illegal': { where: 'inbound', about: 'outer CE on an inner packet that is not ECN-capable (RFC 6040)' },
  'bad-checksum': { where: 'inbound', about: 'the inner IPv4 header checksum is wrong' },
  'tun-backpressure': { where: 'inbound', about: 'the TUN did not accept the packet in time (EAGAIN)' },
  'tun-down': { where: 'inbound', about: 'the TUN is down (EIO) or was deleted (EBADFD)' },
  'tun-rejected': { where: 'inbound', about: 'the kernel refused the packet (EINVAL)' },
  'tun-error': { where: 'inbound', about: 'the TUN write failed with another errno' },
  // any packet
  'not-ip': { where: 'both', about: 'the version nibble is neither 4 nor 6' },
  'ttl-expired': { where: 'both', about: 'TTL or hop limit reached zero in a tunnel that counts as a hop' },
  truncated: { where: 'both', about: 'the packet ends before its headers do' },
  'bad-header-length': {
    where: 'both',
    about: 'a header length field is smaller than the header or larger than the packet',
  },
  'too-many-extensions': { where: 'both', about: 'more IPv6 extension headers than any host sends' },
  'bad-version': { where: 'both', about: 'the IP version field is wrong' },
  'standing-queue': { where: 'both', about: 'TCP without ECN kept a queue filled; the drop slows the sender down' },
  'backlog-full': { where: 'both', about: 'a flow other than TCP kept sending more than the worker can forward' },
  'card-full': { where: 'outbound', about: 'pods kept sending more than the network card can carry' },
} as const satisfies Record<string, { where: 'outbound' | 'inbound' | 'both'; about: string }>

/** A key of {@link DROP_REASONS}. */
export type DropReason = keyof typeof DROP_REASONS

export const DROP_REASON_NAMES = Object.keys(DROP_REASONS) as readonly DropReason[]

/** The reasons for which the scheduler drops a valid packet. */
export type CongestionReason = 'standing-queue' | 'backlog-full' | 'card-full'
