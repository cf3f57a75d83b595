// What a worker moves between two waits: the light queues of both directions, and then one quantum of bulk. The next wait
// finds the packets that have arrived in the meantime, so a light flow waits for one quantum, not for a backlog.
import { Codel } from '../engine/congestion/codel.ts'
import type { Engine } from '../engine/engine.ts'
import { TURN_PACKETS } from '../engine/options.ts'
import { BULK, type Lane, LIGHT, NO_QUEUE, QueueScheduler } from './queue-scheduler.ts'
import type { ScheduledDevice } from './scheduled-device.ts'
import { Traffic } from './traffic.ts'

/** What a queue may move in one turn. Reads are batched by bytes; a GRO batch counts as its frames. */
export interface Quanta {
  readonly deviceBytes: number
  readonly socketPackets: number
}

/** Twelve full super-packets or GRO batches: with fewer, writes to the TUN are split and ACKs travel alone. */
export const FLOW_QUANTA: Quanta = { deviceBytes: 720_000, socketPackets: 528 }
/** While pods exchange requests beside a transfer, delay counts more than throughput: one super-packet or GRO batch. */
const SHORT_QUANTA: Quanta = { deviceBytes: 60_000, socketPackets: 40 }
/** For one queue in each direction, where short turns would let no flow pass another. */
export const LONG_QUANTA: Quanta = { deviceBytes: 2 ** 30 - 1, socketPackets: TURN_PACKETS }

export interface QueueTurnsOptions {
  readonly engine: Engine
  /** The device of `engine`. */
  readonly device: ScheduledDevice
  readonly deviceQueues: number
  readonly sockets: number
  readonly quanta: Quanta
  /** Selects the socket from which `engine` receives. */
  receiveFrom(socket: number): void
  onDeviceFailed(errno: number): void
  onSocketFailed(errno: number): void
}

export class QueueTurns {
  /** False while the device must not be read. */
  mayRead = true
  readonly traffic = new Traffic()
  readonly #options: QueueTurnsOptions
  readonly #engine: Engine
  readonly #device: ScheduledDevice
  readonly #sockets: QueueScheduler
  readonly #codel: Codel
  readonly #hasFlowQueues: boolean
  /** The queues that have woken up for the next turn. */
  readonly #woken: Int32Array
  #wokenCount = 0
  /** The queue that woke up last for the previous turn. */
  #wokenBefore = NO_QUEUE
  /** True if a queue may still hold packets after the last turn. */
  #hasBacklog = false
  #isOutboundNext = true
  /** The engine's count at the last turn. */
  #requests = 0
  #movedPackets = 0

  constructor(options: QueueTurnsOptions) {
    this.#options = options
    this.#engine = options.engine
    this.#device = options.device
    this.#sockets = new QueueScheduler(options.sockets, options.quanta.socketPackets)
    this.#hasFlowQueues = options.quanta !== LONG_QUANTA
    this.#woken = new Int32Array(options.deviceQueues + options.sockets)
    this.#codel = new Codel(this.#woken.length)
  }

  /** Notes once a turn that a queue holds packets. The sockets are numbered after the queues of the device. */
  wake(queue: number): void {
    this.#woken[this.#wokenCount++] = queue
  }

  /** One turn, at that monotonic time. A queue that still holds packets must wake up again before the next. */
  take(nowMs: number): void {
    const last = this.#wokenCount === 0 ? this.#wokenBefore : this.#woken[this.#wokenCount - 1]!
    const isAlone = this.#wokenCount === 1 && last !== this.#wokenBefore && !this.#hasBacklog
    this.#movedPackets = 0
    if (isAlone && this.#hasFlowQueues && this.mayRead) this.#moveOne(last, nowMs)
    else this.#moveScheduled(nowMs)
    this.#wokenBefore = last
    this.#wokenCount = 0
    if (this.#hasFlowQueues) this.traffic.endTurn(this.#movedPackets, this.#hasBacklog)
  }

  /** Sends the segments that the engine holds for the next turn. */
  flush(): void {
    if (!this.#engine.isHolding) return
    this.#device.end()
    this.#engine.outbound()
  }

  /** Reads each queue of the device until it is empty, or `maxReads` times. */
  emptyDevice(maxReads: number): void {
    for (let queue = 0; queue < this.#options.deviceQueues; queue++) {
      this.#device.beginUnscheduled(queue)
      for (let left = maxReads; left > 0 && this.mayRead; ) {
        const reads = this.#outbound(TURN_PACKETS, false)
        if (reads <= 0) break
        left -= reads
      }
    }
  }

  /** A queue that wakes up alone most likely holds one packet. It needs no scheduler, and no call that finds it empty. */
  #moveOne(queue: number, nowMs: number): void {
    const socket = queue - this.#options.deviceQueues
    if (socket < 0) {
      this.#device.beginUnscheduled(queue)
      this.#outbound(1, false)
    } else this.#inbound(socket, 1)
    this.#chooseQuanta(nowMs)
  }

  #moveScheduled(nowMs: number): void {
    for (let place = 0; place < this.#wokenCount; place++) {
      const queue = this.#woken[place]!
      if (queue < this.#options.deviceQueues) this.#device.scheduler.wake(queue)
      else this.#sockets.wake(queue - this.#options.deviceQueues)
    }
    if (!this.mayRead) this.flush()
    let hasUsedQuantum = this.#hasOutbound(LIGHT) && this.#send(LIGHT)
    if (this.#hasFlowQueues) this.#chooseQuanta(nowMs)
    while (this.#sockets.next(LIGHT) !== NO_QUEUE) {
      if (!this.#receive(LIGHT)) continue
      hasUsedQuantum = true
      break
    }
    if (!hasUsedQuantum) this.#moveBulk(nowMs)
    this.#hasBacklog = this.#device.scheduler.hasWork || this.#sockets.hasWork
  }

  #chooseQuanta(nowMs: number): void {
    const { traffic } = this
    const wasShort = traffic.isShort
    const { requests } = this.#engine
    traffic.beginTurn(nowMs, (requests - this.#requests) & 0xffff)
    this.#requests = requests
    if (traffic.isShort === wasShort) return
    const { deviceBytes, socketPackets } = traffic.isShort ? SHORT_QUANTA : this.#options.quanta
    this.#device.scheduler.setQuantum(deviceBytes)
    this.#sockets.setQuantum(socketPackets)
  }

  /** The directions alternate. Transfers get congestion signals only while requests wait beside them. */
  #moveBulk(nowMs: number): void {
    const hasInbound = this.#sockets.next(BULK) !== NO_QUEUE
    const isOutbound = this.#hasOutbound(BULK) && (this.#isOutboundNext || !hasInbound)
    this.#isOutboundNext = !isOutbound
    if (!isOutbound && !hasInbound) return
    const direction = isOutbound ? 'outbound' : 'inbound'
    const scheduler = isOutbound ? this.#device.scheduler : this.#sockets
    const queue = scheduler.next(BULK) + (isOutbound ? 0 : this.#options.deviceQueues)
    const delaysOthers = this.traffic.isShort
    if (delaysOthers) this.#engine.signalCongestion(direction, this.#codel.signalsDue(queue, nowMs))
    const isStillFilled = isOutbound ? this.#send(BULK) : this.#receive(BULK)
    this.#engine.signalCongestion(direction, 0)
    if (!isStillFilled || !delaysOthers) this.#codel.reset(queue)
  }

  #hasOutbound(lane: Lane): boolean {
    return this.mayRead && this.#device.scheduler.next(lane) !== NO_QUEUE
  }

  /** Returns whether a queue has used its quantum. The last segments of a super-packet may wait for those of the next. */
  #send(lane: Lane): boolean {
    const device = this.#device
    device.begin(lane)
    this.#outbound(TURN_PACKETS, this.#hasFlowQueues)
    if (!device.scheduler.hasWork) this.flush()
    return device.hasUsedQuantum
  }

  #outbound(maxPackets: number, holdsTail: boolean): number {
    const reads = this.#engine.outbound(maxPackets, holdsTail)
    this.#movedPackets += this.#engine.movedPackets
    if (reads < 0) this.#options.onDeviceFailed(-reads)
    return reads
  }

  /** Returns whether the socket has used its quantum. */
  #receive(lane: Lane): boolean {
    const sockets = this.#sockets
    this.#inbound(sockets.next(lane), sockets.credit(lane))
    if (sockets.charge(lane, this.#engine.movedPackets)) return true
    sockets.emptied(lane)
    return false
  }

  #inbound(socket: number, maxPackets: number): void {
    this.#options.receiveFrom(socket)
    const result = this.#engine.inbound(maxPackets)
    this.#movedPackets += this.#engine.movedPackets
    if (result < 0) this.#options.onSocketFailed(-result)
  }
}
