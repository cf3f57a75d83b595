// The socket as the engine receives from it in one turn: first the frames that need not wait, then a part of the backlog.
// Flows share source ports, so one GRO batch may hold frames of both kinds.
import type { ReceiveSlots } from '../../driver/receive-slots.ts'
import type { Receiver } from '../../driver/underlay-socket.ts'
import type { PacketMemory } from '../../memory/packet-memory.ts'
import { InnerPacket } from '../inner/inner-packet.ts'
import type { Backlog } from '../scheduler/backlog.ts'
import { Budget, UNLIMITED_BYTES } from '../scheduler/budget.ts'
import { type Flow, Lane } from '../scheduler/lane.ts'
import type { ReadyQueues } from '../scheduler/ready-queues.ts'

/** Offsets in a record of the backlog: what the socket has said of the frames, and then the frames. */
const RECORD = { peer: 0, port: 4, segmentSize: 6, tos: 8, frames: 12 } as const

export class ScheduledReceiver implements Receiver {
  readonly queues: ReadyQueues
  readonly backlog: Backlog
  readonly #memory: PacketMemory
  readonly #socket: Receiver
  readonly #encapBytes: number
  readonly #packet = new InnerPacket()
  readonly #total = { bytes: UNLIMITED_BYTES }
  readonly #lane = new Lane(new Budget(this.#total))

  constructor(memory: PacketMemory, socket: Receiver, queues: ReadyQueues, backlog: Backlog, encapBytes: number) {
    this.queues = queues
    this.backlog = backlog
    this.#memory = memory
    this.#socket = socket
    this.#encapBytes = encapBytes
  }

  /** Only the worker limits this direction, so there is always room. */
  beginTurn(quantumBytes?: number): void {
    this.backlog.beginTurn(quantumBytes)
    this.#total.bytes = UNLIMITED_BYTES
    this.#lane.budget.fill(UNLIMITED_BYTES, UNLIMITED_BYTES, 0)
    this.#lane.refill()
  }

  receive(slots: ReceiveSlots): number {
    const { queues, backlog } = this
    while (!queues.isEmpty && backlog.readsLeft > 0) {
      const queue = queues.selectNext()
      slots.wanted = Math.min(slots.wanted, backlog.readsLeft)
      const received = this.#socket.receive(slots)
      if (received <= 0 || slots.isDrained) queues.set(queue, false)
      if (received < 0) return received
      const passing = this.#sort(slots, received)
      if (passing > 0) return passing
    }
    const flow = backlog.next()
    if (flow === null) return 0
    this.#release(flow, slots, slots.first)
    return 1
  }

  /** Moves the frames that must wait to the backlog, and closes the gaps. Returns how many slots are still filled. */
  #sort(slots: ReceiveSlots, received: number): number {
    let end = slots.first
    for (let slot = slots.first; slot < slots.first + received; slot++) {
      const length = slots.length[slot]!
      slots.borrowedAt[slot] = 0
      this.backlog.countRead(length)
      if (this.backlog.isBehind && length > 0 && slots.truncated[slot] === 0) {
        this.#sortFrames(slots, slot)
        if (slots.length[slot] === 0) continue
      }
      if (slot !== end) slots.move(end, slot)
      end += 1
    }
    return end - slots.first
  }

  /** Consecutive frames of a flow pass or wait together. Only the last frame of a batch may be short, and it stays the last. */
  #sortFrames(slots: ReceiveSlots, slot: number): void {
    const at = slots.at(slot)
    const length = slots.length[slot]!
    const isOneFrame = this.#packet.fills(this.#memory.view, at + this.#encapBytes, length - this.#encapBytes)
    const step = isOneFrame || slots.segmentSize[slot] === 0 ? length : slots.segmentSize[slot]!
    let keptBytes = 0
    for (let start = 0, end = 0; start < length; start = end) {
      const hash = this.#hashOf(at + start, Math.min(step, length - start))
      do end += this.#bytesOfSameFlow(at + end, step, length - end)
      while (end < length && this.#hashOf(at + end, Math.min(step, length - end)) === hash)
      const flow = this.backlog.flowToWaitIn(this.#lane, hash, end - start)
      if (flow === null) {
        if (keptBytes < start) this.#memory.move(at + keptBytes, at + start, end - start)
        keptBytes += end - start
      } else {
        this.#parse(at + start, Math.min(step, end - start))
        this.#hold(slots, slot, flow, at + start, end - start)
      }
    }
    slots.length[slot] = keptBytes
  }

  /** Returns the bytes of the frame at `at`, and of the next frames that evidently belong to its flow and so need no hash. */
  #bytesOfSameFlow(at: number, frameBytes: number, leftBytes: number): number {
    if (leftBytes < 2 * frameBytes) return Math.min(frameBytes, leftBytes)
    const packet = this.#packet
    if (!this.#parse(at, frameBytes) || packet.headerBytes === 0) return frameBytes
    const following = ((leftBytes / frameBytes) | 0) - 1
    return frameBytes * (1 + this.#memory.countSameFlow(packet.at, frameBytes, following, packet.ipBytes))
  }

  /** Malformed frames count as one flow. */
  #hashOf(frameAt: number, frameBytes: number): number {
    return this.#parse(frameAt, frameBytes) ? this.backlog.hashOf(this.#packet) : 0
  }

  #parse(frameAt: number, frameBytes: number): boolean {
    return this.#packet.read(this.#memory.view, frameAt + this.#encapBytes, frameBytes - this.#encapBytes) === null
  }

  #hold(slots: ReceiveSlots, slot: number, flow: Flow, at: number, length: number): void {
    const { view } = this.#memory
    const record = this.backlog.push(this.#lane, flow, this.#packet, RECORD.frames + length)
    view.setInt32(record + RECORD.peer, slots.peer[slot]!)
    view.setUint16(record + RECORD.port, slots.port[slot]!)
    view.setUint16(record + RECORD.segmentSize, slots.segmentSize[slot]!)
    view.setUint8(record + RECORD.tos, slots.tos[slot]!)
    this.#memory.move(record + RECORD.frames, at, length)
  }

  #release(flow: Flow, slots: ReceiveSlots, slot: number): void {
    const { view } = this.#memory
    const record = this.backlog.firstAt(flow)
    const length = this.backlog.firstLength(flow) - RECORD.frames
    slots.length[slot] = length
    slots.peer[slot] = view.getInt32(record + RECORD.peer)
    slots.port[slot] = view.getUint16(record + RECORD.port)
    slots.segmentSize[slot] = view.getUint16(record + RECORD.segmentSize)
    slots.tos[slot] = view.getUint8(record + RECORD.tos)
    slots.truncated[slot] = 0
    slots.borrowedAt[slot] = record + RECORD.frames
    this.backlog.release(flow)
  }
}
