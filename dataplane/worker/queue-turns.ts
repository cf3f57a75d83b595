// What a worker moves between two waits: the light queues of both directions, and then one quantum of bulk. The next wait
// finds the packets that have arrived in the meantime, so a light flow waits for one quantum, not for a backlog.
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
  /** Monotonic milliseconds. */
  nowMs(): number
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
  readonly #hasFlowQueues: boolean
  /** How many queues have woken up for the next turn, and the last of them; sockets follow the device's queues. */
  #woken = 0
  #lastWoken = NO_QUEUE
  /** The queue that woke up last for the previous turn. */
  #wokenBefore = NO_QUEUE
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
  }

  wakeDeviceQueue(queue: number): void {
    this.#device.scheduler.wake(queue)
    this.#woken += 1
    this.#lastWoken = queue
  }

  wakeSocket(socket: number): void {
    this.#sockets.wake(socket)
    this.#woken += 1
    this.#lastWoken = this.#options.deviceQueues + socket
  }

  /** One turn. A queue that still holds packets must wake up again before the next. */
  take(): void {
    // A queue that wakes up alone most likely holds one packet, which must not wait for a call that finds it empty.
    const isOnePacket = this.#hasFlowQueues && this.#woken === 1 && this.#lastWoken !== this.#wokenBefore
    this.#wokenBefore = this.#lastWoken
    this.#woken = 0
    this.#movedPackets = 0
    if (!this.mayRead) this.flush()
    let hasUsedQuantum = this.#hasOutbound(LIGHT) && this.#send(LIGHT, isOnePacket)
    if (this.#hasFlowQueues) this.#chooseQuanta()
    while (this.#sockets.next(LIGHT) !== NO_QUEUE) {
      if (!this.#receive(LIGHT, isOnePacket)) continue
      hasUsedQuantum = true
      break
    }
    if (!hasUsedQuantum) this.#moveBulk()
    if (this.#hasFlowQueues)
      this.traffic.endTurn(this.#movedPackets, this.#device.scheduler.hasWork || this.#sockets.hasWork)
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
        const reads = this.#outbound(false)
        if (reads <= 0) break
        left -= reads
      }
    }
  }

  #chooseQuanta(): void {
    const { traffic } = this
    const wasShort = traffic.isShort
    const { requests } = this.#engine
    traffic.beginTurn(this.#options.nowMs(), (requests - this.#requests) & 0xffff)
    this.#requests = requests
    if (traffic.isShort === wasShort) return
    const { deviceBytes, socketPackets } = traffic.isShort ? SHORT_QUANTA : this.#options.quanta
    this.#device.scheduler.setQuantum(deviceBytes)
    this.#sockets.setQuantum(socketPackets)
  }

  /** The directions alternate. */
  #moveBulk(): void {
    const hasInbound = this.#sockets.next(BULK) !== NO_QUEUE
    const isOutbound = this.#hasOutbound(BULK) && (this.#isOutboundNext || !hasInbound)
    this.#isOutboundNext = !isOutbound
    if (isOutbound) this.#send(BULK, false)
    else if (hasInbound) this.#receive(BULK, false)
  }

  #hasOutbound(lane: Lane): boolean {
    return this.mayRead && this.#device.scheduler.next(lane) !== NO_QUEUE
  }

  /** Returns whether a queue has used its quantum. The last segments of a super-packet may wait for those of the next. */
  #send(lane: Lane, isOnePacket: boolean): boolean {
    const device = this.#device
    device.begin(lane, isOnePacket)
    this.#outbound(this.#hasFlowQueues)
    if (!device.scheduler.hasWork) this.flush()
    return device.hasUsedQuantum
  }

  #outbound(holdsTail: boolean): number {
    const reads = this.#engine.outbound(TURN_PACKETS, holdsTail)
    this.#movedPackets += this.#engine.movedPackets
    if (reads < 0) this.#options.onDeviceFailed(-reads)
    return reads
  }

  /** Returns whether the socket has used its quantum. */
  #receive(lane: Lane, isOnePacket: boolean): boolean {
    const sockets = this.#sockets
    this.#options.receiveFrom(sockets.next(lane))
    const result = this.#engine.inbound(isOnePacket ? 1 : sockets.credit(lane))
    this.#movedPackets += this.#engine.movedPackets
    if (result < 0) this.#options.onSocketFailed(-result)
    if (sockets.charge(lane, this.#engine.movedPackets)) return true
    sockets.emptied(lane)
    return false
  }
}
