// One request and its response, with all their transmissions and copies.
import { elapsedMs, type Observation } from './observation.ts'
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
  #wasForwarded = false
  #wasEncapsulated = false

  constructor(packet: Observation) {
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

  addRequest(packet: Observation): void {
    const { first } = this.request.add(packet)
    if (packet.node !== first.node) return
    if (first.direction === 'in' && packet.direction === 'out') this.#wasForwarded = true
    if (first.tunnel === null && packet.tunnel !== null) this.#wasEncapsulated = true
  }

  addResponse(packet: Observation): void {
    this.response = this.response?.add(packet, this.request) ?? new Transmissions(packet)
    if (this.hasReturned || !this.#isBack(packet)) return
    this.hasReturned = true
    this.roundTripMs = elapsedMs(this.request.counted, packet)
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
