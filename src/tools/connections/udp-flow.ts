// Follows the datagrams between two UDP ports. Their protocol is not known, so silence alone is no fault.
import { assessIcmpError, type CaptureContext, RESPONSE_WAIT_MS } from './capture-context.ts'
import { RequestExchange } from './exchange.ts'
import { elapsedMs, fromTo, type Observation } from './observation.ts'
import {
  type ConnectionFigures,
  type ConnectionVerdict,
  notKnown,
  secondsText,
  untranslatedResponse,
} from './verdict.ts'

/** Path MTU discovery causes an error or two, and so does a datagram that arrives after its socket was closed. */
const MIN_ERRORS = 3
/** A client that goes on sending for so long without a response is shown as waiting. */
const MIN_SILENCE_MS = 2000

export class UdpFlow {
  readonly #exchange: RequestExchange
  readonly #context: CaptureContext
  /** The client's first datagram since the last response. */
  #unansweredSince: Observation | null = null
  /** The first datagram that has entered a node since the last one left it, of the client and of the server. */
  readonly #held: [Observation | null, Observation | null] = [null, null]

  constructor(first: Observation, context: CaptureContext) {
    this.#exchange = new RequestExchange(first)
    this.#context = context
  }

  add(packet: Observation, isFromClient: boolean): void {
    const side = isFromClient ? 0 : 1
    const held = this.#held[side]
    if (packet.direction === 'in' && (held === null || held.leftAs !== undefined)) this.#held[side] = packet
    else if (packet.direction === 'out' && packet.node === held?.node) this.#held[side] = null
    if (isFromClient) {
      this.#exchange.addRequest(packet)
      this.#unansweredSince ??= packet
    } else {
      this.#exchange.addResponse(packet)
      this.#unansweredSince = null
      // A transparent proxy on the node takes datagrams for other addresses.
      this.#held[0] = null
    }
  }

  figures(): ConnectionFigures {
    return { roundTripMs: null, longestWaitMs: null, responses: 0, data: null }
  }

  assess(): ConnectionVerdict {
    const { request, response, hasReturned } = this.#exchange
    const tooBig = this.#assessSize()
    if (tooBig !== null) return tooBig
    const error = this.#context.errorAbout(request, 0)
    const isRejected =
      error !== undefined && error.sent.count >= MIN_ERRORS && error.packet.number > (response?.last.number ?? 0)
    const dropped = this.#held.find((packet) => packet !== null && this.#isDropped(packet))
    if (dropped && error === undefined)
      return { outcome: 'no-response', text: `datagrams ${fromTo(dropped)} are not forwarded`, lastSeen: dropped }
    if (hasReturned && !isRejected) return this.#assessSilence()
    const untranslated = this.#exchange.untranslatedResponse
    // A socket that is not connected takes a response from any source, so only the client's ICMP error shows a fault.
    if (untranslated !== null && this.#context.errorAbout(response!, 0) !== undefined)
      return untranslatedResponse(request.first, untranslated)
    const text = `no response to datagrams ${fromTo(request.ends)}`
    if (error !== undefined) return assessIcmpError(error, `ICMP error for datagrams ${fromTo(request.ends)}`, request)
    const lastSeen = (response ?? request).last
    if (lastSeen.dropReason !== undefined) return { outcome: 'no-response', text, lastSeen }
    const doubt = response === null ? `${text}, which may need none` : 'a response is sent, but is not seen to arrive'
    return { ...notKnown(doubt), farthest: lastSeen }
  }

  #isDropped(packet: Observation): boolean {
    if (packet.leftAs !== undefined || (this.#context.ageMs(packet) ?? 0) < RESPONSE_WAIT_MS) return false
    return !this.#context.hasGap(packet, packet, RESPONSE_WAIT_MS) && packet.run.scope?.nextSighting(packet) === 'due'
  }

  /** A stream may need no further response, so its silence is only a wait. */
  #assessSilence(): ConnectionVerdict {
    const since = this.#unansweredSince
    const silenceMs = (since && elapsedMs(since, this.#exchange.request.last)) ?? 0
    if (silenceMs < MIN_SILENCE_MS) return { outcome: 'ok', text: 'datagrams go both ways; UDP shows no loss' }
    const text = `the client has sent datagrams for ${secondsText(silenceMs)} since the last response`
    return { outcome: 'silent', text, silenceMs, farthest: this.#exchange.request.last }
  }

  #assessSize(): ConnectionVerdict | null {
    const { request } = this.#exchange
    const error = this.#context.tooBigError(request)
    if (error === undefined) return null
    const loss = `large datagrams of ${error.packet.destination.host} are dropped`
    // The datagrams of both directions are one exchange, so its last copy need not be a large one.
    const { farthest, ...refusal } = assessIcmpError(error, loss, request)
    return { ...refusal, outcome: error.sent.count >= MIN_ERRORS ? refusal.outcome : 'too-big' }
  }
}
