// Builds ICMP echo requests that already have their tunnel header, for probes that bypass the engine.

import { encapsulationOf, type TunnelSettings } from '../../dataplane/encap/choose.ts'
import type { Encapsulation } from '../../dataplane/encap/encapsulation.ts'
import { encodeForwardingTable, ForwardingTable } from '../../dataplane/forwarding/forwarding-table.ts'
import type { ForwardingEntry, RemoteVtep, UnderlayAddress } from '../../dataplane/forwarding/remote-vtep.ts'
import * as icmpv4 from '../../dataplane/wire/icmpv4.ts'
import * as icmpv6 from '../../dataplane/wire/icmpv6.ts'
import { finish, sumPseudoHeader6, sumWords } from '../../dataplane/wire/internet-checksum.ts'
import * as ipv4 from '../../dataplane/wire/ipv4.ts'
import * as ipv6 from '../../dataplane/wire/ipv6.ts'

const TTL = 64
/** The mark of a probe stands where ping(8) puts its pattern: behind a timestamp. */
const PATTERN_AT = icmpv4.HEADER_LEN + 16
const SMALLEST_BYTES = PATTERN_AT + 4

export interface BatchProbeTarget {
  /** This node's end of the tunnel. */
  readonly tunnel: TunnelSettings & { readonly underlayAddress: UnderlayAddress }
  /** This node's overlay address in the family of the peer's subnet. */
  readonly source: number | bigint
  readonly peer: ForwardingEntry
  /** Size of the inner packets. */
  readonly packetBytes: number
}

/** Echo requests from this node to the overlay address of a peer, which is the first address of its subnet. */
export class EchoFrames {
  readonly identifier: number
  readonly source: number | bigint
  readonly destination: number | bigint
  readonly underlayAddress: UnderlayAddress
  readonly vtep: RemoteVtep
  readonly #encapsulation: Encapsulation
  readonly #table: ForwardingTable
  readonly #packetBytes: number

  constructor({ tunnel, source, peer, packetBytes }: BatchProbeTarget, identifier: number) {
    this.identifier = identifier
    this.source = source
    this.destination = peer.prefix.address
    this.underlayAddress = tunnel.underlayAddress
    this.vtep = peer.vtep
    this.#encapsulation = encapsulationOf(tunnel)
    this.#table = new ForwardingTable(encodeForwardingTable([peer], 0))
    this.#packetBytes = packetBytes
  }

  /** Returns the ICMP message alone, as a raw socket takes it. */
  message(sequence: number, bytes = SMALLEST_BYTES): Uint8Array {
    const message = new Uint8Array(bytes)
    const view = new DataView(message.buffer)
    const source = this.source
    const isIpv4 = typeof source === 'number'
    const type = isIpv4 ? icmpv4.TYPE_ECHO_REQUEST : icmpv6.TYPE_ECHO_REQUEST
    icmpv4.write(view, 0, type, 0, this.identifier * 2 ** 16 + sequence)
    view.setInt32(PATTERN_AT, icmpv4.PROBE_PATTERN)
    const start = isIpv4 ? 0 : sumPseudoHeader6(source, BigInt(this.destination), ipv6.PROTOCOL_ICMPV6, bytes)
    icmpv4.setChecksum(view, 0, finish(sumWords(message, 0, bytes, start)))
    return message
  }

  /** Returns the payload of a tunnel datagram. */
  frame(sequence: number): Uint8Array {
    const packetBytes = this.#packetBytes
    const at = this.#encapsulation.headerBytes
    const frame = new Uint8Array(at + packetBytes)
    const isIpv4 = typeof this.source === 'number'
    const ipBytes = isIpv4 ? ipv4.HEADER_LEN : ipv6.HEADER_LEN
    this.#encapsulation.write(new DataView(frame.buffer), 0, this.#table, 0, isIpv4 ? 4 : 6)
    if (isIpv4) this.#writeIpv4(frame, at, sequence)
    else this.#writeIpv6(frame, at)
    frame.set(this.message(sequence, packetBytes - ipBytes), at + ipBytes)
    return frame
  }

  #writeIpv4(frame: Uint8Array, at: number, identification: number): void {
    const header: ipv4.Ipv4Header = {
      version: 4,
      headerWords: ipv4.HEADER_LEN / 4,
      dscp: 0,
      ecn: 0,
      totalLength: frame.length - at,
      identification,
      flags: 0,
      fragmentOffset: 0,
      ttl: TTL,
      protocol: ipv4.PROTOCOL_ICMP,
      checksum: 0,
      source: Number(this.source),
      destination: Number(this.destination),
      options: new Uint8Array(0),
    }
    ipv4.emit(header, frame, at)
    ipv4.setChecksum(new DataView(frame.buffer), at, ipv4.computeChecksum(frame, at))
  }

  #writeIpv6(frame: Uint8Array, at: number): void {
    const header: ipv6.Ipv6Header = {
      version: 6,
      dscp: 0,
      ecn: 0,
      flowLabel: 0,
      payloadLength: frame.length - at - ipv6.HEADER_LEN,
      nextHeader: ipv6.PROTOCOL_ICMPV6,
      hopLimit: TTL,
      source: BigInt(this.source),
      destination: BigInt(this.destination),
    }
    ipv6.emit(header, frame, at)
  }
}
