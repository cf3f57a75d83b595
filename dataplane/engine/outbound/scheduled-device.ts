// The TUN as the engine reads it in one turn: first the packets that need not wait, then a part of the backlog.
import type { PacketDevice } from '../../driver/packet-device.ts'
import type { PacketMemory } from '../../memory/packet-memory.ts'
import * as virtioNet from '../../wire/virtio-net.ts'
import type { Backlog } from '../scheduler/backlog.ts'
import type { ReadyQueues } from '../scheduler/ready-queues.ts'
import { gsoTypeOf } from './check.ts'
import { SMALL_BYTES } from './joining-device.ts'

export class ScheduledDevice implements PacketDevice {
  borrowedAt = 0
  readonly queues: ReadyQueues
  readonly backlog: Backlog
  readonly #memory: PacketMemory
  readonly #device: PacketDevice

  constructor(memory: PacketMemory, device: PacketDevice, queues: ReadyQueues, backlog: Backlog) {
    this.queues = queues
    this.backlog = backlog
    this.#memory = memory
    this.#device = device
  }

  read(at: number, capacity: number): number {
    const { queues, backlog } = this
    this.borrowedAt = 0
    while (!queues.isEmpty && backlog.readsLeft > 0) {
      const queue = queues.selectNext()
      // Beside a backlog most bytes will wait too, so they are read where they would wait.
      const readAt = backlog.isEmpty ? at : backlog.nextAt(capacity)
      const bytes = this.#device.read(readAt, capacity)
      if (bytes <= 0) queues.set(queue, false)
      if (bytes < 0) return bytes
      if (bytes === 0) continue
      backlog.countRead(bytes)
      if (!backlog.isSorting) return bytes
      const flow = backlog.flowOf(readAt + virtioNet.HEADER_LEN, bytes - virtioNet.HEADER_LEN)
      if (backlog.tryToPass(flow, bytes)) return this.#handOver(at, readAt, bytes)
      const recordAt = backlog.push(flow, bytes)
      if (recordAt !== readAt) this.#memory.move(recordAt, readAt, bytes)
    }
    if (!backlog.mayRelease) return 0
    const { firstAt, firstLength } = backlog
    backlog.shift()
    return this.#handOver(at, firstAt, firstLength)
  }

  /** The engine segments a large super-packet where it lies. Others are copied, because they are joined or sent in place. */
  #handOver(at: number, from: number, bytes: number): number {
    const isSuperPacket = gsoTypeOf(this.#memory.view, from + virtioNet.HEADER_LEN) !== virtioNet.GSO_NONE
    if (isSuperPacket && bytes >= virtioNet.HEADER_LEN + SMALL_BYTES) this.borrowedAt = from
    else if (from !== at) this.#memory.move(at, from, bytes)
    return bytes
  }

  write(iovecs: number, count: number): number {
    return this.#device.write(iovecs, count)
  }
}
