// Loss, duplication, reordering and damage between an engine and its socket, from a seed: wraps an underlay socket and
// has its interface. For tests. Handles single frames, so a GRO batch is split.
import { EMSGSIZE } from '../../../dataplane/driver/errno.ts'
import { type ReceiveSlots, SLOT_BYTES } from '../../../dataplane/driver/receive-slots.ts'
import { MAX_DATAGRAM_BYTES, SendBatch } from '../../../dataplane/driver/send-batch.ts'
import type { UnderlaySocket } from '../../../dataplane/driver/underlay-socket.ts'
import type { PacketMemory } from '../../../dataplane/memory/packet-memory.ts'
import { readMessage } from './underlay-tap.ts'

/** Probabilities per frame, 0 to 1. */
export interface Faults {
  readonly loss?: number
  readonly duplicate?: number
  /** Probability that a frame is held back until up to {@link HOLD} others have passed it. */
  readonly reorder?: number
  /** Probability that one bit of a frame is flipped. */
  readonly corrupt?: number
}

/** Frames that may be held back at once. */
const HOLD = 16

/** A frame that is held back. */
interface Held {
  readonly send: () => void
  /** Frames that have still to pass it. */
  wait: number
}

export class FaultInjector implements UnderlaySocket {
  readonly maxSegments: number
  readonly senders: number
  readonly #inner: UnderlaySocket
  readonly #memory: PacketMemory
  readonly #faults: Required<Faults>
  readonly #random: () => number
  readonly #out: SendBatch
  readonly #held = new Set<Held>()
  readonly #scratch: number

  /** `random` returns numbers in [0, 1), from one seed for a whole run. */
  constructor(inner: UnderlaySocket, memory: PacketMemory, faults: Faults, random: () => number) {
    this.#inner = inner
    this.#memory = memory
    this.maxSegments = inner.maxSegments
    this.senders = inner.senders ?? 1
    this.#faults = { loss: 0, duplicate: 0, reorder: 0, corrupt: 0, ...faults }
    this.#random = random
    this.#out = new SendBatch(memory, 1)
    this.#scratch = memory.reserve(SLOT_BYTES)
  }

  receive(slots: ReceiveSlots): number {
    return this.#inner.receive(slots)
  }

  send(batch: SendBatch): void {
    for (let message = 0; message < batch.count; message++) {
      // As a socket would refuse it; the scratch region holds no more.
      const fits = batch.frameBytes[message]! <= MAX_DATAGRAM_BYTES
      batch.errno[message] = fits ? 0 : EMSGSIZE
      if (!fits) continue
      for (const frame of readMessage(this.#memory, batch, message).frames) this.#applyFaults(batch, message, frame)
    }
  }

  /** Sends everything that is held back. */
  flush(): void {
    for (const held of this.#held) this.#release(held)
  }

  #applyFaults(batch: SendBatch, message: number, frame: Uint8Array): void {
    const faults = this.#faults
    for (const held of this.#held) if (held.wait-- === 0) this.#release(held)
    if (this.#random() < faults.loss) return
    if (this.#random() < faults.corrupt) frame[this.#below(frame.length)]! ^= 1 << this.#below(8)
    const send = this.#senderOf(batch, message, frame)
    let copies = this.#random() < faults.duplicate ? 2 : 1
    if (this.#random() < faults.reorder && this.#held.size < HOLD) {
      this.#held.add({ send, wait: this.#below(HOLD) })
      copies -= 1
    }
    // A message of which a frame failed has failed: the sender sees one errno per message.
    for (; copies > 0; copies--) batch.errno[message] = send() || batch.errno[message]!
  }

  #below(limit: number): number {
    return Math.floor(this.#random() * limit)
  }

  #release(held: Held): void {
    this.#held.delete(held)
    held.send()
  }

  /** Returns a function that sends the frame, also after the batch was reused, and returns 0 or an errno. */
  #senderOf({ peer, port, tos, sender }: SendBatch, message: number, frame: Uint8Array): () => number {
    const header = [peer[message]!, port[message]!, tos[message]!, frame.length, true, sender[message]!] as const
    return () => {
      this.#memory.bytes.set(frame, this.#scratch)
      this.#out.clear()
      this.#out.frame(...header)
      this.#out.add(this.#scratch, frame.length)
      this.#inner.send(this.#out)
      return this.#out.errno[0]!
    }
  }
}
