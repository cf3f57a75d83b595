// Follows the keepalives of one end of a TCP connection until a packet of the other end comes back.
import { pluralize } from '../../base/text.ts'
import { assessIcmpError, type CaptureContext, RESPONSE_WAIT_MS } from './capture-context.ts'
import { RequestExchange } from './exchange.ts'
import { elapsedMs, fromTo, type Observation, type TcpMessage } from './observation.ts'
import { type ConnectionVerdict, notKnown } from './verdict.ts'

/** A path may lose one or two. */
const MIN_UNANSWERED = 3

export class Keepalive {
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
    const text = `no response to ${pluralize(count, 'TCP keepalive')} ${fromTo(request.ends)}`
    if (count < MIN_UNANSWERED && reset === null) return notKnown(text)
    const error = context.errorAbout(request, 0)
    if (error !== undefined) return assessIcmpError(error, text, request)
    return { outcome: 'no-response', fault: 'retransmitted', text, evidence: first, lastSeen }
  }
}
