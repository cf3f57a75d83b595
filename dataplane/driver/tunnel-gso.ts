// A second way to the underlay, beside the socket: it takes a TCP super-packet whole, and the kernel or the network card
// segments it inside its tunnel headers (docs/design/dataplane.md#tunnel-gso).
//
// Redirecting these packets with nftables instead of routing them is hardly faster, bypasses the firewall and IPsec policies,
// and leaves a table behind after a crash. An unused vxlan device would make the kernel coalesce received frames too, but
// that slows traffic from daemons with default settings, and cannot be chosen for each peer.

/** A super-packet of two or more segments, with a partial checksum. The engine fills it again for each send. */
export class TunnelSuperPacket {
  /** Offset of the tunnel header in packet memory. */
  at = 0
  /** Bytes of tunnel header and inner packet, at most MAX_DATAGRAM_BYTES. */
  length = 0
  /** Bytes from `at` to the inner IP header. */
  ipOffset = 0
  /** Bytes from `at` to the TCP header. */
  tcpOffset = 0
  /** Bytes from `at` to the TCP payload. */
  payloadOffset = 0
  /** GSO type of the inner packet, as in its virtio-net header. */
  gsoType = 0
  /** Payload bytes of each segment but the last. */
  gsoSize = 0
  segments = 0
  /** Peer ID of the receiver (see forwarding/peer-ids.ts). */
  peer = 0
  port = 0
  /** Outer TOS byte. */
  tos = 0
  /** Index of the source port, see UnderlaySocket.senders. */
  sender = 0
}

export interface TunnelGsoDevice {
  /** False while the device must not be used. Another thread may change it at any time. */
  readonly isEnabled: boolean
  /** True while it serves only peers whose MAC lacks USERSPACE_MAC_OCTET. */
  readonly isForKernelPeers?: boolean
  /** Sends all segments or none, and returns which. Does not wait, and does not change the bytes. */
  send(packet: TunnelSuperPacket): boolean
}
