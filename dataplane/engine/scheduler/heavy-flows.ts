// Finds the packets that pay for a crowded backlog: those at the head of a flow that has much more waiting behind them. Data of
// the same flow thus follows every drop, and TCP repairs it by fast retransmit, without a timeout.
import * as ipv4 from '../../wire/ipv4.ts'
import { FlowHasher } from '../inner/flow-hasher.ts'
import type { InnerPacket } from '../inner/inner-packet.ts'
import { type Backlog, FLOWS, SUPER_PACKET_BYTES } from './backlog.ts'

/** A sender's reaction shows after its waiting packets have left, so the backlog turns over twice between two signals. */
const SPARED_BACKLOGS = 2

export class HeavyFlows {
  readonly backlog: Backlog
  readonly #hasher: FlowHasher
  /** For each flow, the backlog's `totalReleasedBytes` from which it may get another signal. */
  readonly #sparedUntil = new Float64Array(FLOWS)

  constructor(view: DataView, backlog: Backlog) {
    this.backlog = backlog
    this.#hasher = new FlowHasher(view)
  }

  /** Decides about a packet that is leaving a crowded backlog, or overtaking it. */
  evaluate(packet: InnerPacket, canCarrySignal: boolean): 'pass' | 'signal' | 'shed' {
    const { backlog } = this
    const flow = this.#hasher.hashOf(packet) & (FLOWS - 1)
    if (backlog.waitingBytesOf(flow) < 2 * SUPER_PACKET_BYTES) return 'pass'
    if (packet.protocol !== ipv4.PROTOCOL_TCP && backlog.isFlooded) {
      backlog.countShed(packet.length)
      return 'shed'
    }
    if (!canCarrySignal || backlog.totalReleasedBytes < this.#sparedUntil[flow]!) return 'pass'
    this.#sparedUntil[flow] = backlog.totalReleasedBytes + SPARED_BACKLOGS * backlog.waitingBytes
    return 'signal'
  }
}
