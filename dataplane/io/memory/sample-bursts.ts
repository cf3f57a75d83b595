// Typical traffic of pods as a TUN with offloads returns it: bulk TCP, acknowledgments, requests, small datagrams.
import { finish, sumPseudoHeader6 } from '../../wire/internet-checksum.ts'
import * as ipv4 from '../../wire/ipv4.ts'
import * as ipv6 from '../../wire/ipv6.ts'
import * as tcp from '../../wire/tcp.ts'
import * as udp from '../../wire/udp.ts'
import * as virtioNet from '../../wire/virtio-net.ts'
import { samplePacket } from './sample-packet.ts'

/** Room for the timestamps that Linux sends in every segment. */
const TCP_OPTIONS = new Uint8Array(12)
const TCP_BYTES = tcp.HEADER_LEN + TCP_OPTIONS.length
const LARGEST_PAYLOAD_BYTES = 65_000
/** Small and large: V8 represents numbers from 2^31 on in another way. */
const FIRST_SEQUENCES = [1, 2 ** 31, 2 ** 32 - 100_000]

/**
 * Returns groups of packets that wait in the queue together, each packet behind its virtio-net header. A group has less than
 * 1 MB. The addresses are of one family: IPv4 as unsigned numbers, IPv6 as bigints.
 */
export function sampleBursts(source: number | bigint, destination: number | bigint, mtuBytes: number): Uint8Array[][] {
  const flows = FIRST_SEQUENCES.map((sequence, index) => {
    return new Flow({ source, destination, sourcePort: 32_767 + index, destinationPort: 80 }, mtuBytes, sequence)
  })
  const short = flows.flatMap((flow) => {
    const { mss } = flow
    const bulk = LARGEST_PAYLOAD_BYTES - (LARGEST_PAYLOAD_BYTES % mss)
    return [
      [flow.segment(0, tcp.FLAG_SYN)],
      [flow.segment(100, tcp.FLAG_PSH)],
      [flow.segment(bulk), flow.segment(bulk, tcp.FLAG_PSH), flow.segment(LARGEST_PAYLOAD_BYTES, tcp.FLAG_PSH)],
      [flow.segment(0), flow.segment(0)],
      [flow.segment(mss), flow.segment(mss), flow.segment(1, tcp.FLAG_PSH)],
      [...flows, ...flows].map((each) => each.segment(Math.min(3 * mss, LARGEST_PAYLOAD_BYTES / 4))),
      flow.datagrams(8, 64),
      [...flows, ...flows].flatMap((each) => each.datagrams(1, 64)),
    ]
  })
  const flow = flows[0]!
  const long = [
    Array.from({ length: 14 }, () => flow.segment(LARGEST_PAYLOAD_BYTES - (LARGEST_PAYLOAD_BYTES % flow.mss))),
    flow.datagrams(80, 1000),
    // More than a turn of the engine.
    flow.datagrams(1100, 64),
  ]
  return [...short, ...long, ...short, ...short]
}

interface FlowKey {
  readonly source: number | bigint
  readonly destination: number | bigint
  readonly sourcePort: number
  readonly destinationPort: number
}

class Flow {
  /** Payload of a full segment, bytes. */
  readonly mss: number
  readonly #key: FlowKey
  readonly #isIpv4: boolean
  readonly #ipBytes: number
  #sequence: number

  constructor(key: FlowKey, mtuBytes: number, sequence: number) {
    this.#key = key
    this.#isIpv4 = typeof key.source === 'number'
    this.#ipBytes = this.#isIpv4 ? ipv4.HEADER_LEN : ipv6.HEADER_LEN
    this.mss = mtuBytes - this.#ipBytes - TCP_BYTES
    this.#sequence = sequence
  }

  /** Returns the next segment; a super-packet if the payload exceeds the MSS. */
  segment(payloadBytes: number, flags = 0): Uint8Array {
    const packet = this.#packet('tcp', TCP_BYTES + payloadBytes)
    const fixed = {
      headerWords: TCP_BYTES / 4,
      reserved: 0,
      accurateEcn: 0,
      window: 512,
      urgentPointer: 0,
      checksum: 0,
    }
    const varying = { sequence: this.#sequence, acknowledgment: 2 ** 31, flags: tcp.FLAG_ACK | flags }
    tcp.emit({ ...this.#key, ...fixed, ...varying, options: TCP_OPTIONS }, packet, this.#ipBytes)
    this.#sequence = (this.#sequence + payloadBytes) >>> 0
    return this.#offloaded(packet, ipv4.PROTOCOL_TCP, tcp.CHECKSUM_OFFSET, payloadBytes > this.mss ? this.mss : 0)
  }

  /** Returns one array `count` times. */
  datagrams(count: number, payloadBytes: number): Uint8Array[] {
    const packet = this.#packet('udp', udp.HEADER_LEN + payloadBytes)
    return new Array<Uint8Array>(count).fill(this.#offloaded(packet, ipv4.PROTOCOL_UDP, udp.CHECKSUM_OFFSET, 0))
  }

  #packet(protocol: 'tcp' | 'udp', transportBytes: number): Uint8Array {
    const sizeBytes = this.#ipBytes + transportBytes
    return samplePacket({ ...this.#key, protocol, sizeBytes, isReply: false, mayFragment: false })
  }

  /** Returns the packet with a partial checksum, behind its virtio-net header. */
  #offloaded(packet: Uint8Array, protocol: number, checksumOffset: number, gsoSize: number): Uint8Array {
    const { source, destination } = this.#key
    const start = this.#ipBytes
    const bytes = new Uint8Array(virtioNet.HEADER_LEN + packet.length)
    const view = new DataView(bytes.buffer)
    bytes.set(packet, virtioNet.HEADER_LEN)
    const pseudo = sumPseudoHeader6(BigInt(source), BigInt(destination), protocol, packet.length - start)
    view.setUint16(virtioNet.HEADER_LEN + start + checksumOffset, ~finish(pseudo))
    const tcpType = this.#isIpv4 ? virtioNet.GSO_TCPV4 : virtioNet.GSO_TCPV6
    const gsoType = gsoSize === 0 ? virtioNet.GSO_NONE : tcpType
    virtioNet.write(view, 0, virtioNet.FLAG_NEEDS_CSUM, gsoType, 0, gsoSize, start, checksumOffset)
    return bytes
  }
}
