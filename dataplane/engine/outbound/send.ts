// The step "send": the batch of messages that wait for their send, and what is counted and traced when they have left.
//
// There is one message for each source port and peer, so flows whose packets alternate still share sends, each in its order.
import { SendBatch } from '../../driver/send-batch.ts'
import type { CompletedSend, UnderlaySocket } from '../../driver/underlay-socket.ts'
import type { PacketMemory } from '../../memory/packet-memory.ts'
import type { StepSink } from '../../step.ts'
import type { Counters } from '../accounting/counters.ts'
import type { PeerActivity } from '../accounting/peer-activity.ts'
import { countCompleted, countSent } from '../accounting/sent-counts.ts'
import type { DropRecorder } from '../flight-recorder/drop-recorder.ts'
import { InnerPacket } from '../inner/inner-packet.ts'
import { isProbe } from '../inner/probe.ts'
import type { DirectionOptions } from '../options.ts'
import type { PeerAddresses } from '../source-check/peer-addresses.ts'
import { sendTraced } from './trace.ts'

export class BatchSender {
  sink: StepSink | null = null
  readonly batch: SendBatch
  readonly #socket: UnderlaySocket
  readonly #memory: PacketMemory
  readonly #counters: Counters
  readonly #drops: DropRecorder
  readonly #activity: PeerActivity
  readonly #peerAddresses: PeerAddresses
  readonly #encapBytes: number
  readonly #onSent: (batch: SendBatch) => void
  #messageSerial = 0
  /** The highest serial of a message with a traced frame. */
  #lastTracedMessage = 0
  readonly #sendBatch = (): void => this.send()
  readonly #unsentPacket = new InnerPacket()
  /** Returns whether a message of the batch has only probes. The frame of a probe never spans two iovecs. */
  readonly #isProbeMessage = (message: number): boolean => {
    const { batch } = this
    const iovecs = batch.iovecAt(message)
    const frameBytes = batch.frameBytes[message]!
    for (let index = 0; index < batch.iovecCount[message]!; index++) {
      const start = this.#memory.iovecAt(iovecs, index)
      const end = start + this.#memory.iovecLength(iovecs, index)
      for (let at = start; at < end; at += frameBytes) {
        if (!this.#isProbeFrame(at, Math.min(frameBytes, end - at))) return false
      }
    }
    return true
  }

  /** `onSent` gets each batch with the results of its messages, before the batch is cleared. */
  constructor(options: DirectionOptions, onSent: (batch: SendBatch) => void) {
    const { memory, socket } = options
    this.batch = new SendBatch(memory, socket.maxSegments)
    this.#socket = socket
    this.#memory = memory
    this.#counters = options.counters
    this.#drops = options.drops
    this.#activity = options.activity
    this.#peerAddresses = options.peerAddresses
    this.#encapBytes = options.encapsulation.headerBytes
    this.#onSent = onSent
    socket.onSendCompleted?.((completed) => this.#onCompleted(completed))
  }

  /** Marks the message of the frame just added for a `send` step, and returns its serial. */
  traceMessage(): number {
    const message = this.#messageSerial + this.batch.current + 1
    this.#lastTracedMessage = Math.max(this.#lastTracedMessage, message)
    return message
  }

  /** Sends the batch and counts the result of each message: read and passed (or dropped) change together. */
  send(): void {
    const { batch } = this
    if (batch.count === 0) return
    batch.firstSerial = this.#messageSerial + 1
    if (this.sink === null || this.#lastTracedMessage < batch.firstSerial) this.#socket.send(batch)
    else sendTraced(this.sink, this.#socket, batch, this.#peerAddresses)
    const hasFailed = countSent(this.#counters, batch, this.#encapBytes, this.#activity, this.#isProbeMessage)
    if (hasFailed) this.#drops.unsent(batch)
    this.#onSent(batch)
    this.#messageSerial += batch.count
    batch.clear()
  }

  /** Sends all messages but the last, which stays open. Returns false when there is only one. */
  sendAllButLast(): boolean {
    return this.batch.sendAllButLast(this.#sendBatch)
  }

  #isProbeFrame(at: number, length: number): boolean {
    const { view } = this.#memory
    const flaw = this.#unsentPacket.read(view, at + this.#encapBytes, length - this.#encapBytes)
    return flaw === null && isProbe(view, this.#unsentPacket)
  }

  /** Counts and traces a message whose send was pending. */
  #onCompleted(completed: CompletedSend): void {
    countCompleted(this.#counters, completed, this.#encapBytes)
    if (completed.errno !== 0) this.#drops.unsentLater(completed.errno, completed.bytes)
    if (this.sink === null || completed.serial > this.#lastTracedMessage) return
    const { serial, peer, ...rest } = completed
    const address = this.#peerAddresses.addressOf(peer)
    this.sink.step({ kind: 'send', message: serial, packets: 1, segmentSize: 0, address, ...rest })
  }
}
