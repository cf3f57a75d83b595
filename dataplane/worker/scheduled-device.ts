// The queues of a TUN as one device, read in the order of a scheduler. One run of the engine reads all light queues, so that
// their packets share sends. The device looks empty as soon as a queue has used its quantum.
import type { PacketDevice } from '../driver/packet-device.ts'
import { type Lane, LIGHT, NO_QUEUE, QueueScheduler } from './queue-scheduler.ts'

/** What a read costs besides its bytes, so that a quantum of small packets does not take much longer than one of large ones. */
const READ_COST_BYTES = 256

/** A device with several queues, of which one is read at a time. */
export interface QueuedDevice {
  readonly device: PacketDevice
  /** Selects the queue that `device` reads. */
  readFrom(queue: number): void
}

export class ScheduledDevice implements PacketDevice {
  readonly scheduler: QueueScheduler
  /** True if the reads since {@link begin} have used up the quantum of a queue. */
  hasUsedQuantum = false
  readonly #queues: QueuedDevice
  #lane: Lane = LIGHT
  #state: 'closed' | 'open' | 'unscheduled' = 'closed'

  constructor(queues: QueuedDevice, count: number, quantumBytes: number) {
    this.#queues = queues
    this.scheduler = new QueueScheduler(count, quantumBytes)
  }

  /** Offers all light queues, or the next bulk queue. */
  begin(lane: Lane): void {
    this.hasUsedQuantum = false
    this.#lane = lane
    this.#state = 'open'
    this.#selectNext()
  }

  /** Offers one queue whole, whatever its place and its quantum. */
  beginUnscheduled(queue: number): void {
    this.#state = 'unscheduled'
    this.#queues.readFrom(queue)
  }

  /** Offers nothing. */
  end(): void {
    this.#state = 'closed'
  }

  read(at: number, capacity: number): number {
    while (this.#state !== 'closed') {
      const bytes = this.#queues.device.read(at, capacity)
      if (bytes < 0 || this.#state === 'unscheduled') return bytes
      if (bytes > 0) {
        this.hasUsedQuantum = this.scheduler.charge(this.#lane, bytes + READ_COST_BYTES)
        if (this.hasUsedQuantum) this.end()
        return bytes
      }
      this.scheduler.emptied(this.#lane)
      if (this.#lane === LIGHT) this.#selectNext()
      else this.end()
    }
    return 0
  }

  write(iovecs: number, count: number): number {
    return this.#queues.device.write(iovecs, count)
  }

  #selectNext(): void {
    const queue = this.scheduler.next(this.#lane)
    if (queue === NO_QUEUE) this.end()
    else this.#queues.readFrom(queue)
  }
}
