// Follows one direction of a TCP connection in constant memory. It records what happened, and draws no conclusion.
// Segments count at one capture point: the one that shows new data first, and so lies nearest to the sender.
import { elapsedMs, isSamePoint, type Observation, type TcpMessage } from './observation.ts'
import { MIN_RETRANSMISSION_GAP_MS, Transmissions } from './transmissions.ts'

export interface DataSegment {
  readonly sequence: number
  readonly sent: Transmissions
  /** Of the latest transmission: the first one may have been captured before segmentation. */
  bytes: number
}

/** No timer of TCP is shorter. */
const MIN_TIMER_MS = 1

/** Returns by how much `a` is ahead of `b`. Sequence numbers wrap around (RFC 9293 §3.4). */
function distance(a: number, b: number): number {
  return (a - b) | 0
}

export class TcpFlow {
  /** The first packet at the capture point that counts; `null` until this end sends more than a SYN. */
  point: Observation | null = null
  sentBytes = 0
  retransmittedBytes = 0
  retransmissions = 0
  firstRetransmission: Observation | null = null
  /** The first node that the data enters from elsewhere, and the sequence number that is due there. */
  arrival: { readonly node: string | undefined; next: number } | null = null
  /** Retransmitted bytes that lacked an acknowledgment, less those that were missing on that node. */
  lostAfterArrivalBytes = 0
  /** The one segment whose acknowledgment is awaited: the oldest that was retransmitted, or else a sample. */
  awaited: DataSegment | null = null
  /** The acknowledged segment that needed the most transmissions, if any needed several. */
  slowest: DataSegment | null = null
  largestAcknowledgedBytes = 0
  /** Unacknowledged data that never reached the capture point, with the later packet that shows that it was sent. */
  hole: { readonly sequence: number; readonly bytes: number; readonly packet: Observation } | null = null
  /** The shortest time between a segment and its acknowledgment on one node. */
  roundTripMs: number | null = null
  hasFin = false
  /** The latest packet, at any capture point. */
  latest!: Observation
  /** The packet by which this end closed its window; `null` while the window is open. */
  zeroWindow: Observation | null = null
  /** For how long the window was closed before that. */
  zeroWindowMs = 0
  #next: number | null = null
  #acknowledged: number | null = null
  #timed: DataSegment | null = null
  #latestSequence: number | null = null
  #latestMs: number | null = null
  #hasAckSinceLatest = false
  /** Data that later data has overtaken. The sender cannot retransmit it before an acknowledgment tells it to. */
  #overtakenBytes = 0
  /** The capture does not tell its devices apart, as that of an old `tcpdump -i any`. */
  #hasCopies = false

  isAcknowledged(sequence: number): boolean {
    return this.#acknowledged !== null && distance(this.#acknowledged, sequence) > 0
  }

  /** Returns whether the data of a packet of this direction is acknowledged. */
  hasDelivered({ message }: Observation): boolean {
    return message.kind === 'tcp' && this.isAcknowledged((message.sequence ?? 0) + message.payloadBytes - 1)
  }

  /** A keepalive has the number of the last byte that was sent (RFC 9293 §3.8.4). Returns `null` if that is not known. */
  isKeepalive({ sequence, payloadBytes, flags }: TcpMessage): boolean | null {
    if (sequence === null || payloadBytes > 1) return false
    if (this.#next !== null && distance(sequence, this.#next) !== -1) return false
    if (this.hasFin || flags.includes('FIN')) return false
    if (this.#next === null) return payloadBytes === 0 ? null : false
    return payloadBytes === 0 || this.isAcknowledged(sequence)
  }

  /** Takes a packet of this direction, other than a SYN or a reset. Returns whether it has new data. */
  send(packet: Observation, { sequence, payloadBytes, flags, hasZeroWindow }: TcpMessage): boolean {
    const next = this.#next
    this.point ??= packet
    this.latest = packet
    if (flags.includes('FIN')) this.hasFin = true
    if (sequence !== null) this.#addSegment(packet, sequence, payloadBytes)
    if (isSamePoint(this.point, packet)) this.#noteWindow(packet, hasZeroWindow)
    return this.#next !== next
  }

  #arrive({ node }: Observation, sequence: number, bytes: number): void {
    this.arrival ??= { node, next: sequence }
    const ahead = distance(sequence, this.arrival.next)
    if (ahead > 0) this.lostAfterArrivalBytes -= ahead
    if (ahead + bytes > 0) this.arrival.next = (sequence + bytes) >>> 0
  }

  #noteWindow(packet: Observation, hasZeroWindow: boolean): void {
    if (hasZeroWindow) this.zeroWindow ??= packet
    else if (this.zeroWindow !== null) {
      this.zeroWindowMs += elapsedMs(this.zeroWindow, packet) ?? 0
      this.zeroWindow = null
    }
  }

  /** Takes a packet of the other direction. Returns the awaited segment if the packet acknowledges it. */
  acknowledge(packet: Observation, acknowledgment: number): DataSegment | null {
    this.#hasAckSinceLatest = true
    if (!this.point?.isAtSender) this.#overtakenBytes = 0
    this.#next ??= acknowledgment
    this.#measureRoundTrip(packet, acknowledgment)
    if (this.#acknowledged !== null && distance(acknowledgment, this.#acknowledged) <= 0) return null
    this.#acknowledged = acknowledgment
    if (this.hole !== null && this.isAcknowledged(this.hole.sequence)) this.hole = null
    const segment = this.awaited
    if (segment === null || !this.isAcknowledged(segment.sequence)) return null
    this.awaited = null
    if (segment.sent.count > (this.slowest?.sent.count ?? 1)) this.slowest = segment
    const arrivedBytes = Math.min(segment.bytes, distance(acknowledgment, segment.sequence))
    this.largestAcknowledgedBytes = Math.max(this.largestAcknowledgedBytes, arrivedBytes)
    return segment
  }

  #measureRoundTrip(packet: Observation, acknowledgment: number): void {
    if (this.#timed === null) return
    const { sent, sequence } = this.#timed
    if (packet.node !== sent.first.node || distance(acknowledgment, sequence) <= 0) return
    this.#timed = null
    const sampleMs = elapsedMs(sent.first, packet)
    if (sampleMs !== null && sent.count === 1) this.roundTripMs = Math.min(this.roundTripMs ?? Infinity, sampleMs)
  }

  #addSegment(packet: Observation, sequence: number, bytes: number): void {
    if (packet.direction === 'in' && !packet.isAtSender) this.#arrive(packet, sequence, bytes)
    // A keepalive repeats at most one byte, which is acknowledged already.
    if (bytes === 1 && (this.#acknowledged === null || this.isAcknowledged(sequence))) return
    const next = this.#next ?? sequence
    const ahead = distance(sequence, next)
    // A FIN takes one sequence number.
    if (ahead > 1 && !this.isAcknowledged(next)) this.hole ??= { sequence: next, bytes: ahead, packet }
    if (bytes <= 0) return
    // GRO has joined data that another capture point has shown with data that it has not.
    if (ahead < 0 && ahead + bytes > 0 && !isSamePoint(this.point!, packet)) {
      this.#addSegment(packet, next, ahead + bytes)
      return
    }
    if (ahead + bytes > 0) {
      this.#next = (sequence + bytes) >>> 0
      if (!isSamePoint(this.point!, packet)) this.point = packet
    }
    if (this.awaited?.sequence === sequence) this.awaited.sent.add(packet)
    if (!isSamePoint(this.point!, packet)) return
    if (ahead > 0 && this.sentBytes > 0 && this.#acknowledged !== null) this.#overtakenBytes += ahead
    if (ahead >= 0) this.#addNew(packet, sequence, bytes)
    else if (bytes <= this.#overtakenBytes) this.#overtakenBytes -= bytes
    else if (this.#isRetransmission(packet, sequence)) this.#addRetransmission(packet, sequence, bytes)
    else return
    this.sentBytes += bytes
    this.#latestSequence = sequence
    this.#latestMs = packet.timeMs
    this.#hasAckSinceLatest = false
  }

  #addNew(packet: Observation, sequence: number, bytes: number): void {
    if (this.awaited !== null && !this.isAcknowledged(this.awaited.sequence)) return
    this.awaited = { sequence, bytes, sent: new Transmissions(packet) }
    this.#timed ??= this.awaited
  }

  /** A sender repeats its latest segment only after an acknowledgment or a timer. Without either, the packet is a copy. */
  #isRetransmission(packet: Observation, sequence: number): boolean {
    const gapMs = elapsedMs({ timeMs: this.#latestMs }, packet) ?? Infinity
    if (sequence === this.#latestSequence && !this.#hasAckSinceLatest && gapMs < MIN_TIMER_MS) this.#hasCopies = true
    return !this.#hasCopies || gapMs >= MIN_RETRANSMISSION_GAP_MS
  }

  #addRetransmission(packet: Observation, sequence: number, bytes: number): void {
    this.retransmissions++
    this.retransmittedBytes += bytes
    if (!this.isAcknowledged(sequence)) this.lostAfterArrivalBytes += bytes
    this.firstRetransmission ??= packet
    if (this.hole?.sequence === sequence) this.hole = null
    const { awaited } = this
    if (awaited?.sequence === sequence) awaited.bytes = bytes
    else if (awaited === null || awaited.sent.count === 1 || distance(sequence, awaited.sequence) < 0) {
      this.awaited = { sequence, bytes, sent: new Transmissions(packet) }
      // The first transmission was not awaited.
      this.awaited.sent.count++
    }
  }
}
