// The IPv4 stack of simulated pods: messages to packets and back, with checksums, fragmentation and reassembly (RFC 791).

import { finishChecksum, icmpv4, ipv4, sumPseudoHeader, sumWords, tcp, udp } from '../../../dataplane/index.ts'
import type { IpFlags } from '../../tools/web/path/trip.ts'

/** An unfragmented packet. Addresses are unsigned 32-bit numbers. */
export type PodMessage = Transport & {
  readonly source: number
  readonly destination: number
  /** Bytes behind the transport header. */
  readonly payloadBytes: number
}

type Ports = Pick<udp.UdpHeader, 'sourcePort' | 'destinationPort'>
type Transport =
  | ({ readonly protocol: 'icmp' } & Pick<icmpv4.Icmpv4Header, 'type' | 'code' | 'rest'>)
  | ({ readonly protocol: 'udp' } & Ports)
  | ({ readonly protocol: 'tcp' } & Ports & Pick<tcp.TcpHeader, 'flags' | 'sequence' | 'acknowledgment'>)

const CODECS = { icmp: icmpv4, tcp, udp }
const NUMBERS = { icmp: ipv4.PROTOCOL_ICMP, tcp: ipv4.PROTOCOL_TCP, udp: ipv4.PROTOCOL_UDP }
const DF = ipv4.DONT_FRAGMENT / (ipv4.OFFSET_MASK + 1)
const MF = ipv4.MORE_FRAGMENTS / (ipv4.OFFSET_MASK + 1)
const FRAGMENT_UNIT_BYTES = 8
const options = new Uint8Array(0)

interface IpOptions {
  readonly identification: number
  readonly ttl: number
  /** The largest fragment, bytes; `null` sets DF. */
  readonly fragmentBytes: number | null
}

/** Returns the packet, or its fragments in order. The payload counts up from 0. */
export function packetsOf(message: PodMessage, { identification, ttl, fragmentBytes }: IpOptions): Uint8Array[] {
  const { source, destination } = message
  const body = transportBytes(message)
  const room = fragmentBytes === null ? body.length : fragmentBytes - ipv4.HEADER_LEN
  const stride = body.length <= room ? room : room - (room % FRAGMENT_UNIT_BYTES)
  const fixed = { version: 4, headerWords: 5, dscp: 0, ecn: 0, checksum: 0, options }
  const header = { ...fixed, source, destination, identification, ttl, protocol: NUMBERS[message.protocol] }
  const packets: Uint8Array[] = []
  for (let at = 0; at < body.length; at += stride) {
    const part = body.subarray(at, at + stride)
    const packet = new Uint8Array(ipv4.HEADER_LEN + part.length)
    const flags = fragmentBytes === null ? DF : at + stride < body.length ? MF : 0
    ipv4.emit({ ...header, totalLength: packet.length, flags, fragmentOffset: at / FRAGMENT_UNIT_BYTES }, packet, 0)
    ipv4.setChecksum(new DataView(packet.buffer), 0, finishChecksum(sumWords(packet, 0, ipv4.HEADER_LEN)))
    packet.set(part, ipv4.HEADER_LEN)
    packets.push(packet)
  }
  return packets
}

function transportBytes(message: PodMessage): Uint8Array {
  const codec = CODECS[message.protocol]
  const body = new Uint8Array(codec.HEADER_LEN + message.payloadBytes)
  for (let index = 0; index < message.payloadBytes; index++) body[codec.HEADER_LEN + index] = index
  if (message.protocol === 'icmp') icmpv4.emit({ ...message, checksum: 0 }, body, 0)
  else if (message.protocol === 'udp') udp.emit({ ...message, length: body.length, checksum: 0 }, body, 0)
  else {
    const fixed = { headerWords: 5, reserved: 0, accurateEcn: 0, window: 65535, urgentPointer: 0, options }
    tcp.emit({ ...message, ...fixed, checksum: 0 }, body, 0)
  }
  const checksum = checksumOf({ ...message, protocol: NUMBERS[message.protocol] }, body)
  codec.setChecksum(new DataView(body.buffer), 0, checksum === 0 && message.protocol === 'udp' ? 0xffff : checksum)
  return body
}

type PseudoHeader = Pick<ipv4.Ipv4Header, 'source' | 'destination' | 'protocol'>

function checksumOf({ source, destination, protocol }: PseudoHeader, body: Uint8Array): number {
  const pseudo = protocol === ipv4.PROTOCOL_ICMP ? 0 : sumPseudoHeader(source, destination, protocol, body.length)
  return finishChecksum(sumWords(body, 0, body.length, pseudo))
}

/** Returns false if the checksum of the IP header is wrong, for which every kernel drops a packet. */
export function hasSoundHeader(packet: Uint8Array): boolean {
  return finishChecksum(sumWords(packet, 0, ipv4.HEADER_LEN)) === 0
}

/** Returns `undefined` if the header is damaged. */
export function ipFlagsOf(packet: Uint8Array): IpFlags | undefined {
  const header = ipv4.parse(packet, 0, packet.length)
  if (typeof header === 'string') return undefined
  return { dontFragment: (header.flags & DF) !== 0, moreFragments: (header.flags & MF) !== 0 }
}

/** Keeps fragments without a timeout: an instance serves one action. */
export class PacketReceiver {
  readonly #waiting = new Map<
    string,
    { readonly byOffset: Map<number, Uint8Array>; receivedBytes: number; totalBytes: number }
  >()

  /** `incomplete`: further fragments are needed. `damaged`: a checksum or a header is wrong. */
  take(packet: Uint8Array): PodMessage | 'incomplete' | 'damaged' {
    const header = ipv4.parse(packet, 0, packet.length)
    if (typeof header === 'string') return 'damaged'
    const body = this.#reassemble(header, packet.subarray(header.headerWords * 4, header.totalLength))
    if (body === null) return 'incomplete'
    const transport = checksumOf(header, body) === 0 ? transportOf(header.protocol, body) : null
    if (transport === null) return 'damaged'
    const payloadBytes = body.length - CODECS[transport.protocol].HEADER_LEN
    return { ...transport, source: header.source, destination: header.destination, payloadBytes }
  }

  #reassemble(header: ipv4.Ipv4Header, part: Uint8Array): Uint8Array | null {
    const offset = header.fragmentOffset * FRAGMENT_UNIT_BYTES
    const isLast = (header.flags & MF) === 0
    if (isLast && offset === 0) return part
    const key = `${header.source} ${header.destination} ${header.identification}`
    const queue = this.#waiting.get(key) ?? { byOffset: new Map<number, Uint8Array>(), receivedBytes: 0, totalBytes: 0 }
    if (queue.byOffset.has(offset)) return null
    this.#waiting.set(key, queue)
    queue.byOffset.set(offset, part)
    queue.receivedBytes += part.length
    if (isLast) queue.totalBytes = offset + part.length
    if (queue.receivedBytes !== queue.totalBytes) return null
    this.#waiting.delete(key)
    const body = new Uint8Array(queue.totalBytes)
    for (const [at, bytes] of queue.byOffset) body.set(bytes, at)
    return body
  }
}

function transportOf(number: number, body: Uint8Array): Transport | null {
  const protocol = (['icmp', 'tcp', 'udp'] as const).find((name) => NUMBERS[name] === number)
  const header = protocol && CODECS[protocol].parse(body, 0, body.length)
  return typeof header === 'object' ? ({ ...header, protocol } as Transport) : null
}
