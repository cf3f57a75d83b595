// Handles sends that the kernel refused for their size (EMSGSIZE): queries the limit of the path, and answers the lost
// packet with ICMP at once, without waiting for the sender's next packet.
import { EMSGSIZE } from '../../driver/errno.ts'
import type { SendBatch } from '../../driver/send-batch.ts'
import type { UnderlayPaths } from '../../driver/underlay-socket.ts'
import type { PacketMemory } from '../../memory/packet-memory.ts'
import type { IcmpAnswer } from '../icmp/icmp-answer.ts'
import { InnerPacket } from '../inner/inner-packet.ts'
import { packetId } from '../inner/packet-id.ts'
import type { PathLimits } from './path-limits.ts'

export class PathRefusals {
  readonly #memory: PacketMemory
  readonly #icmp: IcmpAnswer
  readonly #limits: PathLimits
  readonly #paths: UnderlayPaths
  readonly #encapBytes: number
  readonly #packet = new InnerPacket()

  constructor(memory: PacketMemory, icmp: IcmpAnswer, limits: PathLimits, paths: UnderlayPaths, encapBytes: number) {
    this.#memory = memory
    this.#icmp = icmp
    this.#limits = limits
    this.#paths = paths
    this.#encapBytes = encapBytes
  }

  /**
   * Handles the refusals in a batch that was sent, its bytes still in place. Returns whether a limit has changed. In a
   * message of several flows the first packet is answered; the other flows are answered when they send again.
   */
  handle(batch: SendBatch, mtuBytes: number): boolean {
    let changed = false
    for (let message = 0; message < batch.count; message++) {
      if (batch.errno[message] !== EMSGSIZE || batch.sender[message] === this.#paths.fragmentingSender) continue
      const peer = batch.peer[message]! | 0
      if (this.#limits.query(peer, batch.port[message]!, mtuBytes)) changed = true
      this.#answer(batch, message, peer, mtuBytes)
    }
    return changed
  }

  /** The first frame is the largest. */
  #answer(batch: SendBatch, message: number, peer: number, mtuBytes: number): void {
    const { view } = this.#memory
    const packet = this.#packet
    const length = batch.frameBytes[message]! - this.#encapBytes
    const at = this.#memory.iovecAt(batch.iovecAt(message), 0) + this.#encapBytes
    const limit = this.#limits.advertised(peer, mtuBytes)
    if (length <= limit) return
    if (packet.read(view, at, length) !== null || packet.routersMayFragment) return
    this.#icmp.tooBig(this.#icmp.sink === null ? 0 : packetId(view, at, length), packet, limit)
  }
}
