// Follows the datagrams between two UDP ports. Their protocol is not known, so silence is no fault.
import { assessIcmpError, type CaptureContext } from './capture-context.ts'
import { RequestExchange } from './exchange.ts'
import { fromTo, type Observation } from './observation.ts'
import { type Assessment, type ConnectionFigures, notKnown } from './verdict.ts'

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
    return { roundTripMs: null, responses: 0, data: null }
  }

  assess(): Assessment {
    const { request, response, hasReturned } = this.#exchange
    if (hasReturned) return { outcome: 'in-order', text: 'datagrams go both ways; UDP shows no loss' }
    const text = `no response to datagrams ${fromTo(request.last)}`
    const error = this.#context.errorAbout(request, 0)
    if (error !== undefined) return assessIcmpError(error, text, request.first)
    const lastSeen = (response ?? request).last
    if (lastSeen.dropReason !== undefined) return { outcome: 'no-response', text, lastSeen }
    return notKnown(
      response === null ? `${text}, which may need none` : 'a response is sent, but is not seen to arrive',
    )
  }
}
