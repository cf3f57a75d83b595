// Follows the datagrams between two UDP ports. Their protocol is not known, so silence is no fault.
import { assessIcmpError, type CaptureContext } from './capture-context.ts'
import { RequestExchange } from './exchange.ts'
import { fromTo, type Observation } from './observation.ts'
import { type ConnectionFigures, type ConnectionVerdict, notKnown, untranslatedResponse } from './verdict.ts'

/** Path MTU discovery causes an error or two, and so does a datagram that arrives after its socket was closed. */
const MIN_ERRORS = 3
const TOO_BIG_REMEDY =
  'A sender that does not adapt loses all large datagrams. QUIC needs an MTU of 1280 or more. To check the MTU of the pods, run flannelette doctor'

export class UdpFlow {
  readonly #exchange: RequestExchange
  readonly #context: CaptureContext

  constructor(first: Observation, context: CaptureContext) {
    this.#exchange = new RequestExchange(first)
    this.#context = context
  }

  add(packet: Observation, isFromClient: boolean): void {
    if (isFromClient) this.#exchange.addRequest(packet)
    else this.#exchange.addResponse(packet)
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
    if (hasReturned && !isRejected) return { outcome: 'in-order', text: 'datagrams go both ways; UDP shows no loss' }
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
