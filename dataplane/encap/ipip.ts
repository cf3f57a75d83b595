// IP in IP (RFC 2003): the inner IPv4 packet follows the outer IPv4 header directly. There is no UDP header, so all ports
// are 0. The socket copies TTL and DF to the outer header (io/linux/ipip-socket.ts); the tunnel counts as no hop.
import type { DropReason } from '../drop-reason.ts'
import * as ipv4 from '../wire/ipv4.ts'
import type { Encapsulation } from './encapsulation.ts'

export class IpipEncapsulation implements Encapsulation {
  readonly name = 'ipip'
  readonly headerBytes = 0
  readonly countsHop = false
  readonly ipProtocol = ipv4.PROTOCOL_IPIP

  write(): void {}

  /** IPv6 inside IPv4 has another protocol number. */
  check(view: DataView, at: number, length: number): DropReason | null {
    if (length === 0) return 'truncated'
    return ipv4.getVersion(view, at) === 4 ? null : 'bad-version'
  }
}
