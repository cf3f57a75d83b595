// The overlay side of the engine: a TUN with virtio-net headers, or a device in memory. One call moves one packet or
// super-packet, as read(2) and writev(2) on a TUN do.

export interface PacketDevice {
  /**
   * Reads one packet into packet memory at `at`: a virtio-net header (10 bytes), then the IP packet. A packet larger than
   * `capacity` (10 + 65,535 bytes hold any) is truncated. Returns bytes read, 0 when the device is empty, or -errno.
   */
  read(at: number, capacity: number): number
  /**
   * Writes one packet gathered from `count` iovecs at `iovecs`, the first of which holds the virtio-net header. Returns
   * bytes written or -errno. The caller owns the bytes again when the call returns.
   */
  write(iovecs: number, count: number): number
}
