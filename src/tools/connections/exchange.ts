// One request and its response, with all their transmissions and copies.
import { elapsedMs, isSameEnd, isSamePoint, type Observation, type PacketEnd } from './observation.ts'
import { Transmissions } from './transmissions.ts'

export class RequestExchange {
  readonly request: Transmissions
  response: Transmissions | null = null
  /** The response has come back as far as the capture has seen the request come from. */
  hasReturned = false
  /** The client of a TCP connection has acknowledged the response, whether or not the capture holds that response. */
  isAcknowledged = false
  /** From the node that saw the request first, and back to it. */
  roundTripMs: number | null = null
  /** From the client's first attempt to the response. */
  waitMs: number | null = null
  /** The destination after NAT; `null` if no copy of the request shows a translation. */
  endpoint: PacketEnd | null = null
  /** A response that came back with the address of the endpoint, which the client has not asked. */
  untranslatedResponse: Observation | null = null
  readonly firstAttempt: Observation
  #asksSeveralServers = false
  #wasForwarded = false
  #wasEncapsulated = false

  /** `firstAttempt` is the same request from an earlier socket. */
  constructor(packet: Observation, firstAttempt = packet) {
    this.firstAttempt = firstAttempt
    this.request = new Transmissions(packet)
  }

  get isAnswered(): boolean {
    return this.hasReturned || this.isAcknowledged
  }

  /** The length of a ping; 0 for other requests. */
  get bytes(): number {
    const { message } = this.request.first
    return message.kind === 'echo' ? (message.bytes ?? 0) : 0
  }

  /** The last copy of a request or a response that was lost. */
  get lastSeen(): Observation {
    const { request, response } = this
    if (!this.isAnswered) return (response ?? request).farthest
    return response?.beforeRepeat ?? request.beforeRepeat ?? request.farthest
  }

  addRequest(packet: Observation): void {
    const { first } = this.request.add(packet)
    if (!isSameEnd(first.destination, packet.destination)) {
      // Some resolvers send one request to all their servers.
      if (isSamePoint(first, packet)) this.#asksSeveralServers = true
      this.endpoint = this.#asksSeveralServers ? null : packet.destination
    }
    if (packet.node !== first.node) return
    if (first.direction === 'in' && packet.direction === 'out') this.#wasForwarded = true
    if (first.tunnel === null && packet.tunnel !== null) this.#wasEncapsulated = true
  }

  addResponse(packet: Observation): void {
    this.response = this.response?.add(packet, this.request) ?? new Transmissions(packet)
    if (this.hasReturned || !this.#isBack(packet)) return
    this.untranslatedResponse = this.#isUntranslated(packet) ? packet : null
    if (this.untranslatedResponse !== null) return
    this.hasReturned = true
    this.roundTripMs = elapsedMs(this.request.counted, packet)
    this.waitMs = elapsedMs(this.firstAttempt, packet)
  }

  /** The socket of ping takes a reply from any source. */
  #isUntranslated({ source, message, run }: Observation): boolean {
    if (this.endpoint === null || message.kind === 'echo' || run.filter === 'one-way') return false
    return isSameEnd(source, this.endpoint)
  }

  /** Devices are not compared, because a response may take another route. */
  #isBack({ node, direction, tunnel, dropReason, run }: Observation): boolean {
    if (dropReason !== undefined) return false
    if (run.filter === 'one-way') return true
    if (this.#wasForwarded && direction === 'in') return false
    if (this.#wasEncapsulated && tunnel !== null) return false
    return node === this.request.first.node
  }
}
