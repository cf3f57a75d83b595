// The TUN as the engine reads it in one turn: first the packets that need not wait, then a part of the backlog.
import type { PacketDevice } from '../../driver/packet-device.ts'
import type { PacketMemory } from '../../memory/packet-memory.ts'
import * as virtioNet from '../../wire/virtio-net.ts'
import type { Backlog } from './backlog.ts'
import type { ReadyQueues } from './ready-queues.ts'

export class ScheduledDevice implements PacketDevice {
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
      const passes = backlog.tryToPass(flow, bytes)
      const to = passes ? at : backlog.push(flow, bytes)
      if (to !== readAt) this.#memory.move(to, readAt, bytes)
      if (passes) return bytes
    }
    if (!backlog.mayRelease) return 0
    const bytes = backlog.firstLength
    this.#memory.move(at, backlog.firstAt, bytes)
    backlog.shift()
    return bytes
  }

  write(iovecs: number, count: number): number {
    return this.#device.write(iovecs, count)
  }
}
