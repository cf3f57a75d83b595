// Follows the datagrams between two UDP ports. Their protocol is not known, so silence is no fault.
import { assessIcmpError, type CaptureContext } from './capture-context.ts'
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
const TOO_BIG_REMEDY =
  'A sender that does not adapt loses all large datagrams. QUIC needs an MTU of 1280 or more. To check the MTU of the pods, run flannelette doctor'

export class UdpFlow {
  readonly #exchange: RequestExchange
  readonly #context: CaptureContext
  /** The client's first datagram since the last response. */
  #unansweredSince: Observation | null = null

  constructor(first: Observation, context: CaptureContext) {
    this.#exchange = new RequestExchange(first)
    this.#context = context
  }

  add(packet: Observation, isFromClient: boolean): void {
    if (isFromClient) {
      this.#exchange.addRequest(packet)
      this.#unansweredSince ??= packet
    } else {
      this.#exchange.addResponse(packet)
      this.#unansweredSince = null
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
    if (hasReturned && !isRejected) return this.#assessSilence()
    const untranslated = this.#exchange.untranslatedResponse
    // A socket that is not connected takes a response from any source, so only the client's ICMP error shows a fault.
    if (untranslated !== null && this.#context.errorAbout(response!, 0) !== undefined)
      return untranslatedResponse(request.first, untranslated)
    const text = `no response to datagrams ${fromTo(request.last)}`
    if (error !== undefined) return assessIcmpError(error, text, request.first)
    const lastSeen = (response ?? request).last
    if (lastSeen.dropReason !== undefined) return { outcome: 'no-response', text, lastSeen }
    return notKnown(
      response === null ? `${text}, which may need none` : 'a response is sent, but is not seen to arrive',
    )
  }

  /** A stream may need no further response, so its silence is only a wait. */
  #assessSilence(): ConnectionVerdict {
    const since = this.#unansweredSince
    const silenceMs = (since && elapsedMs(since, this.#exchange.request.last)) ?? 0
    if (silenceMs < MIN_SILENCE_MS) return { outcome: 'in-order', text: 'datagrams go both ways; UDP shows no loss' }
    const text = `the client has sent datagrams for ${secondsText(silenceMs)} since the last response`
    return { outcome: 'silent', text, silenceMs }
  }

  #assessSize(): ConnectionVerdict | null {
    const { request } = this.#exchange
    const error = this.#context.tooBigError(request)
    if (error === undefined) return null
    const refusal = assessIcmpError(
      error,
      `large datagrams of ${error.packet.destination.host} are dropped`,
      request.first,
    )
    return { ...refusal, outcome: error.sent.count >= MIN_ERRORS ? refusal.outcome : 'too-big', remedy: TOO_BIG_REMEDY }
  }
}
