// The reader's side of the flow cache. A packet that the engine has forwarded with the results of an earlier one, the
// original, is recorded as a repeat: its bytes and a few numbers. Its steps are those of the original with these put in.
import { packetId } from '../engine/inner/packet-id.ts'
import type { RecordedStep, Step } from '../step.ts'
import * as ipv6 from '../wire/ipv6.ts'
import * as tcp from '../wire/tcp.ts'

/** Bytes from which the ID of a repeat follows: the flow cache takes no IP options or extension headers. */
export const ID_BYTES = ipv6.HEADER_LEN + tcp.HEADER_LEN

/** `count` inner packets of `length` bytes, one every `stride` bytes from `at` on. */
export class Repeats {
  at = 0
  length = 0
  stride = 0
  count = 0
  // Outbound only, see StepSink.repeatOutbound.
  message = 0
  checksumOffset = 0
  checksumAsRead = 0
}

export class RepeatedSteps {
  #original: RecordedStep[] = []
  #repeats = 0

  /** Takes each step that has a record, in their order. */
  remember(recorded: RecordedStep): void {
    const { kind } = recorded.step
    if (kind === 'tun-read' || kind === 'receive') {
      this.#original = []
      this.#repeats = 0
    }
    if (kind !== 'send' && kind !== 'tun-write' && kind !== 'icmp-answer') this.#original.push(recorded)
  }

  /** Yields the steps of repeats of the latest packet. `bytes` start at `repeats.at`, and are as on the underlay. */
  *expand(repeats: Repeats, bytes: Uint8Array, timeNs: bigint): Generator<RecordedStep> {
    for (let index = 0; index < repeats.count; index++) {
      const offset = index * repeats.stride
      yield* this.#stepsOf(repeats, repeats.at + offset, bytes.subarray(offset, offset + repeats.length), timeNs)
    }
  }

  #stepsOf(repeats: Repeats, at: number, packet: Uint8Array, timeNs: bigint): RecordedStep[] {
    const asRead = packetAsRead(packet, repeats)
    const id = packetId(new DataView(asRead.buffer, asRead.byteOffset, asRead.length), 0, repeats.length)
    this.#repeats += 1
    return this.#original.map(({ worker, step: original, bytes }) => {
      const step = this.#step(original, repeats, at, id)
      if (!('at' in step)) return { timeNs, worker, step, bytes }
      const inner = step.kind === 'tun-read' ? asRead : packet
      return { timeNs, worker, step, bytes: replaceInner(bytes, at - step.at, inner) }
    })
  }

  #step(original: Step, { length, message }: Repeats, at: number, id: number): Step {
    switch (original.kind) {
      case 'tun-read':
      case 'decap':
        return { ...original, id, at }
      case 'encap':
        return { ...original, id, at: at - original.headerLength, message }
      case 'receive':
        return { ...original, at: at + length - original.length }
      case 'checksum': // only frames with a right checksum repeat a partial one
        return { ...original, id, verdict: original.verdict === 'partial' ? 'verified' : original.verdict }
      case 'merge':
        return { ...original, id, index: original.index + this.#repeats }
      default:
        return { ...original, id } as Step
    }
  }
}

/** Undoes the completion of the checksum, as far as it was recorded: an array ignores writes behind its end. */
function packetAsRead(bytes: Uint8Array, { checksumOffset, checksumAsRead }: Repeats): Uint8Array {
  if (checksumOffset === 0) return bytes
  const packet = bytes.slice()
  packet[checksumOffset] = checksumAsRead >> 8
  packet[checksumOffset + 1] = checksumAsRead
  return packet
}

/** Returns as many bytes as `original` has: its tunnel header of `headerBytes`, then `inner`. */
function replaceInner(original: Uint8Array, headerBytes: number, inner: Uint8Array): Uint8Array {
  if (headerBytes === 0) return inner.subarray(0, original.length)
  const frame = original.slice()
  if (frame.length > headerBytes) frame.set(inner.subarray(0, frame.length - headerBytes), headerBytes)
  return frame
}
