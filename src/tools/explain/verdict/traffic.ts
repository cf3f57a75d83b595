// Follows the packets of one run of a capture: requests with their responses, TCP data with its acknowledgments, ICMP
// errors and wrong checksums. It records what happened, and draws no conclusion.
import {
  type ExchangeMessage,
  hostAndPort,
  type IcmpErrorMessage,
  type Observation,
  type PacketEnd,
  type PacketEnds,
  type TcpMessage,
} from '../observation.ts'
import { Transmissions } from './transmissions.ts'

export interface Exchange {
  readonly kind: ExchangeMessage['kind'] | 'syn'
  /** The same in all runs that hold the request. */
  readonly key: string
  readonly request: Transmissions
  response: Transmissions | null
  /** The client of a TCP connection has acknowledged the response, whether or not the capture holds that response. */
  isEstablished: boolean
}

export interface DataSegment {
  readonly sent: Transmissions
  /** Of the latest transmission: the first one may have been captured before segmentation. */
  readonly bytes: number
  /** The capture holds an acknowledgment of this data that precedes its latest transmission. */
  readonly isAcknowledged: boolean
}

/** One direction of a TCP connection. */
interface TcpStream {
  /** The latest segments that may be sent again, by their sequence number. */
  readonly pending: Map<number, DataSegment>
  acknowledged: number | null
  largestAcknowledgedBytes: number
  /** The acknowledged segment that needed the most transmissions. */
  slowest: DataSegment | null
  /** The SYN that opened this direction. */
  opening: Exchange | null
}

export interface ObservedIcmpError extends IcmpErrorMessage {
  readonly packet: Observation
}

/** The packets from one host to another. */
interface HostPair {
  readonly first: Observation
  wrongChecksums: { readonly first: Observation; count: number } | null
  /** A packet with a wrong checksum got a response, so the checksum was right by the time it arrived. */
  acceptsWrongChecksums: boolean
}

const MAX_PENDING_SEGMENTS = 64
const MAX_ERRORS_PER_HOST = 64

export class RunTraffic {
  readonly exchanges: Exchange[] = []
  readonly streams = new Map<string, TcpStream>()
  readonly pairs = new Map<string, HostPair>()
  /** The first error of each kind, by the host that it was sent to. */
  readonly errors = new Map<string, ObservedIcmpError[]>()
  last: Observation
  /** The number of records in memory. */
  size = 0
  readonly #byKey = new Map<string, Exchange>()
  readonly #errorKeys = new Set<string>()
  readonly #directions = new Set<string>()
  #synWithHiddenResponse: Observation | null = null

  constructor(first: Observation) {
    this.last = first
  }

  /** A packet that the operator's filter does not select still counts as a response. */
  add(packet: Observation, isSelected: boolean): void {
    const { message, source, destination } = packet
    this.last = packet
    if (message.kind !== 'arp') this.#addDirections(packet)
    if (isSelected) this.#addToPair(packet)
    if (message.kind === 'other') return
    if (message.kind === 'tcp') this.#addTcp(packet, message, isSelected)
    else if (message.kind === 'icmp-error') this.#addError({ ...message, packet })
    else if (message.isResponse) this.#addResponse(this.#byKey.get(exchangeKey(message, destination, source)), packet)
    else if (isSelected) this.#addRequest(message.kind, exchangeKey(message, source, destination), packet)
  }

  pairOf(packet: PacketEnds): HostPair | undefined {
    return this.pairs.get(pairKey(packet.source, packet.destination))
  }

  /** Returns whether any packet goes the other way, between the same hosts or the same ends of the tunnel. */
  hasReverseOf(packet: Observation): boolean {
    return [packet, packet.tunnel ?? packet].some((ends) =>
      this.#directions.has(pairKey(ends.destination, ends.source)),
    )
  }

  /** Returns whether a client completed a TCP handshake, although the capture has no packet of its server. */
  hidesOneDirection(): boolean {
    return this.#synWithHiddenResponse !== null && !this.hasReverseOf(this.#synWithHiddenResponse)
  }

  hasResponseTo({ key }: Exchange): boolean {
    return Boolean(this.#byKey.get(key)?.response)
  }

  #addDirections(packet: Observation): void {
    for (const { source, destination } of [packet, packet.tunnel ?? packet]) {
      const key = pairKey(source, destination)
      if (!this.#directions.has(key)) this.size++
      this.#directions.add(key)
    }
  }

  #addToPair(packet: Observation): void {
    let pair = this.pairOf(packet)
    if (pair === undefined) {
      pair = { first: packet, wrongChecksums: null, acceptsWrongChecksums: false }
      this.pairs.set(pairKey(packet.source, packet.destination), pair)
      this.size++
    }
    if (packet.wrongChecksum === null) return
    pair.wrongChecksums ??= { first: packet, count: 0 }
    pair.wrongChecksums.count++
  }

  #addError(error: ObservedIcmpError): void {
    const { host } = error.packet.destination
    const key = `${host} ${error.error} ${error.target && hostAndPort(error.target)}`
    const errors = this.errors.get(host) ?? []
    if (this.#errorKeys.has(key) || errors.length === MAX_ERRORS_PER_HOST) return
    this.#errorKeys.add(key)
    this.errors.set(host, [...errors, error])
    this.size++
  }

  #addRequest(kind: Exchange['kind'], key: string, packet: Observation): Exchange {
    const known = this.#byKey.get(key)
    if (known !== undefined) {
      known.request.add(packet)
      return known
    }
    const exchange = { kind, key, request: new Transmissions(packet), response: null, isEstablished: false }
    this.#byKey.set(key, exchange)
    this.exchanges.push(exchange)
    this.size++
    return exchange
  }

  #addResponse(exchange: Exchange | null | undefined, packet: Observation): void {
    if (!exchange) return
    exchange.response = exchange.response?.add(packet) ?? new Transmissions(packet)
    this.#noteAccepted(exchange.request)
  }

  #noteAccepted({ first, last, hasWrongChecksum }: Transmissions): void {
    // NAT may have changed the addresses between the first and the last copy.
    for (const pair of hasWrongChecksum ? [this.pairOf(first), this.pairOf(last)] : []) {
      if (pair !== undefined) pair.acceptsWrongChecksums = true
    }
  }

  #addTcp(packet: Observation, message: TcpMessage, isSelected: boolean): void {
    const { source, destination } = packet
    const { flags, sequence, acknowledgment, payloadBytes } = message
    const forward = this.#stream(source, destination)
    const backward = this.#stream(destination, source)
    if (flags.includes('SYN') && !flags.includes('ACK')) {
      if (isSelected) forward.opening = this.#addRequest('syn', synKey(source, sequence), packet)
      // A new connection may reuse the ports of an earlier one.
      for (const stream of [forward, backward]) {
        this.size -= stream.pending.size
        stream.pending.clear()
        stream.acknowledged = null
      }
      return
    }
    if (flags.includes('SYN') || flags.includes('RST')) {
      const opening = this.#byKey.get(synKey(destination, ((acknowledgment ?? 0) - 1) >>> 0)) ?? backward.opening
      if (!opening?.isEstablished) this.#addResponse(opening, packet)
      return
    }
    if (forward.opening?.isEstablished === false) this.#establish(forward.opening)
    if (acknowledgment !== null) this.#acknowledge(backward, acknowledgment)
    // A keepalive repeats at most one byte.
    if (isSelected && sequence !== null && payloadBytes > 1) this.#addData(forward, sequence, payloadBytes, packet)
  }

  #establish(opening: Exchange): void {
    opening.isEstablished = true
    if (opening.response === null) this.#synWithHiddenResponse = opening.request.last
    this.#noteAccepted(opening.request)
    if (opening.response !== null) this.#noteAccepted(opening.response)
  }

  #stream(source: PacketEnd, destination: PacketEnd): TcpStream {
    const key = `${hostAndPort(source)} ${hostAndPort(destination)}`
    let stream = this.streams.get(key)
    if (stream === undefined) {
      stream = { pending: new Map(), acknowledged: null, largestAcknowledgedBytes: 0, slowest: null, opening: null }
      this.streams.set(key, stream)
      this.size++
    }
    return stream
  }

  #acknowledge(stream: TcpStream, acknowledgment: number): void {
    if (stream.acknowledged !== null && !precedes(stream.acknowledged, acknowledgment)) return
    stream.acknowledged = acknowledgment
    for (const [sequence, segment] of stream.pending) {
      if (!precedes(sequence, acknowledgment)) continue
      const { sent, bytes } = segment
      if (sent.count > (stream.slowest?.sent.count ?? 1)) stream.slowest = segment
      const arrivedBytes = Math.min(bytes, (acknowledgment - sequence) >>> 0)
      stream.largestAcknowledgedBytes = Math.max(stream.largestAcknowledgedBytes, arrivedBytes)
      this.#noteAccepted(sent)
      stream.pending.delete(sequence)
      this.size--
    }
  }

  #addData({ pending, acknowledged }: TcpStream, sequence: number, bytes: number, packet: Observation): void {
    const known = pending.get(sequence)
    const sent = known?.sent.add(packet) ?? new Transmissions(packet)
    pending.set(sequence, { sent, bytes, isAcknowledged: acknowledged !== null && precedes(sequence, acknowledged) })
    if (known !== undefined) return
    if (pending.size > MAX_PENDING_SEGMENTS) pending.delete(pending.keys().next().value!)
    else this.size++
  }
}

/** Compares sequence numbers, which wrap around (RFC 9293 §3.4). */
function precedes(a: number, b: number): boolean {
  return ((a - b) | 0) < 0
}

function pairKey(source: PacketEnd, destination: PacketEnd): string {
  return `${source.host} ${destination.host}`
}

/** A key omits the server where it can: with DNAT, one device can show a request to a pod and a response from a Service. */
function exchangeKey({ kind, id }: ExchangeMessage, client: PacketEnd, server: PacketEnd): string {
  if (kind === 'arp') return `${kind} ${id}`
  return `${kind} ${hostAndPort(client)} ${kind === 'handshake' ? server.host : id}`
}

function synKey(client: PacketEnd, sequence: number | null): string {
  return `syn ${hostAndPort(client)} ${sequence}`
}
