// What a worker moves between two waits. Each direction reads the queues that are ready, and releases a part of its backlog.

import type { Engine } from '../engine/engine.ts'
import type { ScheduledReceiver } from '../engine/inbound/scheduled-receiver.ts'
import type { TunReader } from '../engine/outbound/tun-reader.ts'
import type { OutboundWait } from '../engine/outbound/wait.ts'
import { QUANTUM_BYTES, SUPER_PACKET_BYTES } from '../engine/scheduler/budget.ts'
import { INTERACTIVE_MS, type TrafficMeter } from '../engine/scheduler/traffic-meter.ts'

/** The backlog ends a turn, and not the engine. */
const ALL_PACKETS = 2 ** 20

interface TurnsOptions {
  readonly engine: Engine
  /** The meter, the device, the receiver and the step "wait" of `engine`. */
  readonly meter: TrafficMeter
  readonly device: TunReader
  readonly receiver: ScheduledReceiver
  readonly wait: OutboundWait
  onDeviceFailed(errno: number): void
  onSocketFailed(errno: number): void
}

export class Turns {
  readonly meter: TrafficMeter
  readonly device: TunReader
  readonly receiver: ScheduledReceiver
  readonly #engine: Engine
  readonly #wait: OutboundWait
  readonly #options: TurnsOptions
  #outboundDataMs = Number.NEGATIVE_INFINITY
  #inboundDataMs = Number.NEGATIVE_INFINITY

  constructor(options: TurnsOptions) {
    this.meter = options.meter
    this.device = options.device
    this.receiver = options.receiver
    this.#engine = options.engine
    this.#wait = options.wait
    this.#options = options
  }

  /** True while this worker has packets that it can move at once, so that it must not sleep. */
  get hasBacklog(): boolean {
    return this.#wait.card.hasRoomLeft || this.device.hasReadAhead || !this.receiver.backlog.isEmpty
  }

  /** True while packets wait for the card. It wakes no worker when it has room, so the worker must sleep only briefly. */
  get waitsForCard(): boolean {
    return !this.#wait.backlog.isEmpty
  }

  /** True while data crosses in both directions. */
  get isInteractive(): boolean {
    return this.meter.nowMs - Math.min(this.#outboundDataMs, this.#inboundDataMs) < INTERACTIVE_MS
  }

  #quantumBytes(): number {
    return this.meter.hasRequests && this.isInteractive ? SUPER_PACKET_BYTES : QUANTUM_BYTES
  }

  /** Returns the number of packets and super-packets that have moved. */
  outbound(): number {
    const { queues } = this.device
    const { backlog, card } = this.#wait
    if (queues.isEmpty && backlog.isEmpty && !this.device.hasReadAhead) return 0
    backlog.beginTurn(this.#quantumBytes())
    card.beginTurn()
    // The last segments of a super-packet share the send of the next one, if that already waits.
    const reads = this.#engine.outbound(ALL_PACKETS, true)
    if (this.#engine.hasMovedData('outbound')) this.#outboundDataMs = this.meter.nowMs
    card.endTurn()
    if (!card.hasRoomLeft) this.flush()
    if (reads >= 0) return reads
    queues.setAll(false)
    this.#options.onDeviceFailed(-reads)
    return 0
  }

  /** Returns the number of datagrams and GRO batches that have moved. */
  inbound(): number {
    const { queues, backlog } = this.receiver
    if (queues.isEmpty && backlog.isEmpty) return 0
    this.receiver.beginTurn(this.#quantumBytes())
    const result = this.#engine.inbound(ALL_PACKETS)
    if (this.#engine.hasMovedData('inbound')) this.#inboundDataMs = this.meter.nowMs
    if (result < 0) this.#options.onSocketFailed(-result)
    return Math.max(result, 0)
  }

  /** Sends the segments that the engine holds for the next turn. */
  flush(): void {
    if (this.#engine.isHolding) this.#engine.outbound(0)
  }

  /** Moves all packets that wait in this worker, and reads no others. A successor finds only those in the kernel's queues. */
  drain(): void {
    this.device.queues.setAll(false)
    this.receiver.queues.setAll(false)
    this.#setDraining(true)
    while (this.hasBacklog || this.waitsForCard) {
      this.outbound()
      this.inbound()
    }
    this.#setDraining(false)
  }

  /** Moves the packets of the device until it is empty, or `maxPackets` have moved. */
  emptyDevice(maxPackets: number): void {
    this.device.queues.setAll(true)
    this.#setDraining(true)
    for (let left = maxPackets; left > 0 && !this.device.queues.isEmpty; ) left -= this.outbound()
    this.drain()
  }

  #setDraining(isDraining: boolean): void {
    this.#wait.card.setDraining(isDraining)
    this.receiver.backlog.isDraining = isDraining
  }
}
