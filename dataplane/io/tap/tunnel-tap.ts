// Tunnel GSO through a TAP, Linux 6.17 or newer. A super-packet is written with all its outer headers, as if it had arrived
// on the TAP, and the kernel forwards it to the peer. One write has two parts:
//
//   built here     virtio-net header with tunnel fields | Ethernet | IPv4 | UDP
//   as it was read tunnel header | inner packet
import type { TunnelGsoDevice, TunnelSuperPacket } from '../../driver/tunnel-gso.ts'
import { fold, IOVEC_BYTES, type PacketMemory } from '../../memory/packet-memory.ts'
import * as ethernet from '../../wire/ethernet.ts'
import * as ipv4 from '../../wire/ipv4.ts'
import * as tcp from '../../wire/tcp.ts'
import * as udp from '../../wire/udp.ts'
import * as virtioNet from '../../wire/virtio-net.ts'
import * as libc from '../linux/libc.ts'
import { Ipv4OuterHeader, OUTER_TTL } from '../raw/outer-header.ts'

/** The TAP as the main thread hands it to all workers. */
export interface SharedTap {
  readonly fd: number
  /** 48-bit MAC of the TAP: the kernel forwards only frames that are sent to it. */
  readonly mac: number
  /** One cell of shared memory, written by the main thread: a value of {@link TAP_USE}. */
  readonly enabled: Int32Array
}

/** For which peers the TAP is to be used. */
export const TAP_USE = { none: 0, all: 1, kernel: 2 } as const

// Offsets from the outer Ethernet header, as the virtio-net header counts them.
const UDP_OFFSET = ethernet.HEADER_LEN + ipv4.HEADER_LEN
const TUNNEL_OFFSET = UDP_OFFSET + udp.HEADER_LEN
const HEADERS_BYTES = virtioNet.TUNNEL_HEADER_LEN + TUNNEL_OFFSET

export class TunnelTap implements TunnelGsoDevice {
  readonly #memory: PacketMemory
  readonly #tap: SharedTap
  readonly #sourcePorts: readonly number[]
  readonly #vnet: number
  readonly #ip: Ipv4OuterHeader
  readonly #udp: number
  readonly #iovecs: number

  /** `address` and `sourcePorts` are those of the sending sockets, so that all packets of a flow take one path. */
  constructor(memory: PacketMemory, tap: SharedTap, address: number, sourcePorts: readonly number[]) {
    this.#memory = memory
    this.#tap = tap
    this.#sourcePorts = sourcePorts
    this.#vnet = memory.reserve(HEADERS_BYTES)
    const frame = this.#vnet + virtioNet.TUNNEL_HEADER_LEN
    ethernet.write(memory.view, frame, tap.mac, tap.mac, ethernet.ETHERTYPE_IPV4)
    // Forwarding decrements the TTL.
    this.#ip = new Ipv4OuterHeader(memory, frame + ethernet.HEADER_LEN, address, OUTER_TTL + 1)
    // Workers do not start with the same identification.
    this.#ip.skipIdentifications(Math.floor(Math.random() * 0xffff))
    this.#udp = frame + UDP_OFFSET
    this.#iovecs = memory.reserve(2 * IOVEC_BYTES)
    memory.setIovec(this.#iovecs, 0, this.#vnet, HEADERS_BYTES)
  }

  get isEnabled(): boolean {
    return Atomics.load(this.#tap.enabled, 0) !== TAP_USE.none
  }

  get isForKernelPeers(): boolean {
    return Atomics.load(this.#tap.enabled, 0) === TAP_USE.kernel
  }

  send(packet: TunnelSuperPacket): boolean {
    const memory = this.#memory
    const { view } = memory
    const udpBytes = udp.HEADER_LEN + packet.length
    virtioNet.write(
      view,
      this.#vnet,
      virtioNet.FLAG_NEEDS_CSUM | virtioNet.FLAG_UDP_TUNNEL_CSUM,
      packet.gsoType | virtioNet.GSO_UDP_TUNNEL_IPV4,
      TUNNEL_OFFSET + packet.payloadOffset,
      packet.gsoSize,
      TUNNEL_OFFSET + packet.tcpOffset,
      tcp.CHECKSUM_OFFSET,
    )
    virtioNet.setTunnelOffsets(view, this.#vnet, UDP_OFFSET, TUNNEL_OFFSET + packet.ipOffset)
    this.#ip.write(udpBytes, packet.peer, packet.tos)
    this.#ip.skipIdentifications(packet.segments - 1)
    udp.setPorts(view, this.#udp, this.#sourcePorts[packet.sender]!, packet.port)
    udp.setLength(view, this.#udp, udpBytes)
    // The kernel derives the checksum of each segment from the pseudo-header sum of the whole.
    udp.setChecksum(view, this.#udp, fold(this.#ip.sumAddresses() + ipv4.PROTOCOL_UDP + udpBytes))
    memory.setIovec(this.#iovecs, 1, packet.at, packet.length)
    return libc.writev(this.#tap.fd, memory.addressAt(this.#iovecs), 2) > 0
  }
}
