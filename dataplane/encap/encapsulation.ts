// The header that a tunnel writes in front of an inner packet, behind the headers that the kernel writes, and the check
// of a received header.
import type { DropReason } from '../drop-reason.ts'
import type { ForwardingTable } from '../forwarding/forwarding-table.ts'

export interface Encapsulation {
  readonly name: string
  /** Bytes in front of the inner IP packet, within the payload of the socket. */
  readonly headerBytes: number
  /** True if both ends decrement the inner TTL, as routers do (flannel's plain UDP); VXLAN ends do not. */
  readonly countsHop: boolean
  /** True if no kernel speaks this tunnel, so that every peer has a userspace dataplane. */
  readonly isUserspaceOnly?: boolean
  /** The protocol of the outer IP header, for a tunnel without a UDP header. Default: UDP. */
  readonly ipProtocol?: number
  /**
   * Writes the header for the peer of that table entry at `at`; overwrites all `headerBytes` bytes. `version` is that of
   * the inner IP packet.
   */
  write(view: DataView, at: number, table: ForwardingTable, entry: number, version: number): void
  /** Checks the header of a received frame of `length` bytes at `at`: `null` when it is this node's and well-formed. */
  check(view: DataView, at: number, length: number): DropReason | null
}
