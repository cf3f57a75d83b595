// Follows a TCP connection: its handshake, both directions, and its end. tcp-verdict.ts draws the conclusion.

import { pluralize } from '../../base/text.ts'
import { assessIcmpError, type CaptureContext, RESPONSE_WAIT_MS } from './capture-context.ts'
import { RequestExchange } from './exchange.ts'
import { elapsedMs, fromTo, isSamePoint, type Observation, type TcpMessage } from './observation.ts'
import { ResponseTimer } from './response-timer.ts'
import { TcpFlow } from './tcp-flow.ts'
import type { Transmissions } from './transmissions.ts'
import { type ConnectionFigures, type ConnectionVerdict, notKnown } from './verdict.ts'

export function isSyn({ message }: Observation): boolean {
  return message.kind === 'tcp' && message.flags.includes('SYN') && !message.flags.includes('ACK')
}

/** A rule may lower the value on the way, so the last copy counts. Returns 0 if it is not known. */
function mssOf(syn: Transmissions | null | undefined): number {
  return (syn?.farthest.message as TcpMessage | undefined)?.mssBytes ?? 0
}

export class TcpConnection {
  readonly first: Observation
  last: Observation
  /** `null` if the connection began before the capture. */
  readonly opening: RequestExchange | null
  readonly fromClient = new TcpFlow()
  readonly fromServer = new TcpFlow()
  readonly timer: ResponseTimer
  /** The client has sent the first FIN. */
  isClosedByClient = false
  /** `isClose`: the sender has closed its socket, and the reset only takes the place of a FIN or follows one. */
  reset: { readonly packet: Observation; readonly isFromClient: boolean; readonly isClose: boolean } | null = null
  /** Has no response yet. */
  keepalive: Keepalive | null = null
  readonly #context: CaptureContext
  #handshakeMs: number | null = null

  /** The first packet must also be added. */
  constructor(first: Observation, context: CaptureContext) {
    this.first = first
    this.last = first
    this.timer = new ResponseTimer(first)
    this.opening = isSyn(first) ? new RequestExchange(first) : null
    this.#context = context
  }

  get isClosed(): boolean {
    return this.reset !== null || (this.fromClient.hasFin && this.fromServer.hasFin)
  }

  /** Whether it is closed, and no data awaits an acknowledgment. */
  get isComplete(): boolean {
    return this.isClosed && this.fromClient.awaited === null && this.fromServer.awaited === null
  }

  /** Returns whether the packet opens a later connection with the same ports. */
  isReplacedBy(packet: Observation): boolean {
    if (!isSyn(packet)) return false
    return (
      this.opening === null || (packet.message as TcpMessage).sequence !== (this.first.message as TcpMessage).sequence
    )
  }

  add(packet: Observation, isFromClient: boolean): void {
    const message = packet.message as TcpMessage
    if (isSyn(packet)) {
      if (packet !== this.first) this.opening?.addRequest(packet)
      // A client resets the remains of an earlier connection, and then repeats its SYN (RFC 9293 §3.5.1).
      if (this.reset?.isFromClient && !this.opening?.isAcknowledged) this.reset = null
    } else if (message.flags.includes('SYN')) this.#addResponse(packet)
    else if (message.flags.includes('RST')) this.#addReset(packet, message, isFromClient)
    else if (this.reset === null) this.#addSegment(packet, message, isFromClient)
    this.last = packet
  }

  get roundTripMs(): number | null {
    const { fromClient, fromServer, opening } = this
    const openingMs = this.#handshakeMs ?? opening?.roundTripMs ?? null
    if (openingMs !== null) return openingMs
    // A capture near one end measures the whole path only for the data of that end.
    const samples = [fromClient.roundTripMs, fromServer.roundTripMs].filter((sampleMs) => sampleMs !== null)
    return samples.length > 0 ? Math.max(...samples) : null
  }

  figures(longestWaitMs: number | null): ConnectionFigures {
    const { fromClient, fromServer, opening, roundTripMs } = this
    return {
      roundTripMs,
      longestWaitMs,
      responses: opening?.response ? 1 : 0,
      data: {
        sentBytes: fromClient.sentBytes + fromServer.sentBytes,
        retransmittedBytes: fromClient.retransmittedBytes + fromServer.retransmittedBytes,
        retransmissions: fromClient.retransmissions + fromServer.retransmissions,
        isAcknowledged: fromClient.largestAcknowledgedBytes + fromServer.largestAcknowledgedBytes > 0,
        isEstablished: opening?.isAcknowledged ?? true,
        mssBytes: Math.min(mssOf(opening?.request), mssOf(opening?.response)) || null,
        lastMs: this.last.timeMs,
      },
    }
  }

  #addResponse(packet: Observation): void {
    if (this.opening === null) return
    this.opening.addResponse(packet)
    this.#context.onArrival(this.opening.request)
  }

  #addReset(packet: Observation, { flags }: TcpMessage, isFromClient: boolean): void {
    const { fromClient, fromServer } = this
    if (!isFromClient && this.opening?.isAcknowledged === false) this.#addResponse(packet)
    // The reset of a socket has an ACK. That of a firewall, or of a host without the socket, has none (RFC 9293 §3.5.2).
    const isOfSocket = flags.includes('ACK')
    const isClientDone = fromClient.hasFin || (isOfSocket && this.timer.endsWithAlert)
    const isClose = isFromClient
      ? fromClient.hasFin || isOfSocket
      : fromServer.hasFin || (isClientDone && (fromServer.sentBytes > 0 || fromClient.sentBytes === 0))
    this.reset ??= { packet, isFromClient, isClose }
    if (this.opening?.isAcknowledged !== false) this.timer.addClose(packet, isFromClient, true)
  }

  #addSegment(packet: Observation, message: TcpMessage, isFromClient: boolean): void {
    if (this.opening?.isAcknowledged === false) {
      if (isFromClient) this.#establish(this.opening, packet)
      // An ACK in response to a SYN has the numbers of an earlier connection.
      else if (this.opening.response === null) return
    }
    const own = isFromClient ? this.fromClient : this.fromServer
    const other = isFromClient ? this.fromServer : this.fromClient
    this.#followKeepalive(packet, message, isFromClient)
    const hadFin = own.hasFin
    const hasNewData = own.send(packet, message)
    if (hasNewData && isFromClient) this.timer.addRequest(packet, message.payloadBytes)
    else if (hasNewData) this.timer.addResponse(packet, message.payloadBytes)
    if (own.hasFin && !hadFin) {
      if (!other.hasFin) this.isClosedByClient = isFromClient
      this.timer.addClose(packet, isFromClient, false)
    }
    const arrived = message.acknowledgment === null ? null : other.acknowledge(packet, message.acknowledgment)
    if (arrived !== null) this.#context.onArrival(arrived.sent)
  }

  #followKeepalive(packet: Observation, message: TcpMessage, isFromClient: boolean): void {
    const { keepalive } = this
    if (keepalive !== null && keepalive.isFromClient !== isFromClient) {
      keepalive.exchange.addResponse(packet)
      if (keepalive.exchange.hasReturned) this.keepalive = null
    } else if (keepalive?.isRepeatedBy(message)) keepalive.exchange.addRequest(packet)
    else {
      const isKeepalive = this.#isKeepalive(message, isFromClient)
      this.keepalive = isKeepalive === false ? null : new Keepalive(packet, isFromClient, isKeepalive === true)
    }
  }

  /** Returns `null` if that is not known. */
  #isKeepalive(message: TcpMessage, isFromClient: boolean): boolean | null {
    const isKeepalive = (isFromClient ? this.fromClient : this.fromServer).isKeepalive(message)
    if (isKeepalive !== null || this.opening === null) return isKeepalive
    // Before any data, a keepalive has the number of the SYN.
    const syn = isFromClient ? this.opening.request : this.opening.response
    return syn !== null && (syn.first.message as TcpMessage).sequence === message.sequence
  }

  #establish(opening: RequestExchange, packet: Observation): void {
    const { request, response } = opening
    opening.isAcknowledged = true
    this.timer.establish(packet)
    this.#context.onArrival(request)
    if (response === null) this.#context.synWithHiddenResponse = request.last
    else this.#context.onArrival(response)
    // The time from the SYN to the ACK is a whole round trip at any capture point.
    if (isSamePoint(request.counted, packet) && (response?.count ?? 1) === 1)
      this.#handshakeMs = elapsedMs(request.counted, packet)
  }
}

/** A path may lose one or two. */
const MIN_UNANSWERED = 3

/** Follows the keepalives of one end until a packet of the other end comes back. */
class Keepalive {
  readonly exchange: RequestExchange
  readonly isFromClient: boolean
  /** False if the capture began too late to tell a keepalive from an acknowledgment, until it is repeated. */
  readonly #isCertain: boolean

  constructor(packet: Observation, isFromClient: boolean, isCertain: boolean) {
    this.exchange = new RequestExchange(packet)
    this.isFromClient = isFromClient
    this.#isCertain = isCertain
  }

  isRepeatedBy({ sequence, acknowledgment, payloadBytes }: TcpMessage): boolean {
    const first = this.exchange.request.first.message as TcpMessage
    return sequence === first.sequence && acknowledgment === first.acknowledgment && payloadBytes === first.payloadBytes
  }

  /** `reset` is the packet by which the sender of the keepalives has given up. */
  assess(reset: Observation | null, context: CaptureContext): ConnectionVerdict | null {
    const { request, lastSeen } = this.exchange
    const { first, last, count } = request
    const isVisible = this.#isCertain ? context.blindnessTo(first) === null : first.run.filter === 'both-ways'
    if (!isVisible || (!this.#isCertain && count === 1) || context.hasGap(first, last, RESPONSE_WAIT_MS)) return null
    if ((elapsedMs(first, reset ?? context) ?? 0) < RESPONSE_WAIT_MS) return null
    const keepalives = `${pluralize(count, 'TCP keepalive')} ${fromTo(request.ends)}`
    const text = `no response to ${keepalives}`
    if (count < MIN_UNANSWERED && reset === null) return notKnown(text)
    const error = context.errorAbout(request, 0)
    if (error !== undefined) return assessIcmpError(error, `ICMP error for ${keepalives}`, request)
    return { outcome: 'no-response', fault: 'retransmitted', text, evidence: first, lastSeen }
  }
}
