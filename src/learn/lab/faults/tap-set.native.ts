// TAP devices that one thread reads and writes frame by frame, for the lab's delay line. Not part of the fast path:
// frames are copied. The devices have no offloads, and end with the process.

import { addressOf } from '../../../../dataplane/io/linux/libc.ts'
import { PollSet } from '../../../../dataplane/io/linux/poll-set.ts'
import { openTun, Tun } from '../../../../dataplane/io/linux/tun.ts'
import { IOVEC_BYTES, PacketMemory } from '../../../../dataplane/memory/packet-memory.ts'

const FRAME_BYTES = 65536

export class TapSet {
  readonly #memory = new PacketMemory(4 * FRAME_BYTES, addressOf)
  readonly #frame = this.#memory.reserve(FRAME_BYTES)
  readonly #iovec = this.#memory.reserve(IOVEC_BYTES)
  readonly #devices: readonly Tun[]
  readonly #readable: PollSet

  /** Creates a device for each name. @throws Error with the errno */
  constructor(names: readonly string[]) {
    const descriptors = names.map((name) => {
      const opened = openTun(name, { header: false, ethernet: true })
      if ('step' in opened) throw new Error(`cannot create ${name}: errno ${opened.errno} at ${opened.step}`)
      return opened.fd
    })
    this.#devices = descriptors.map((fd) => new Tun(this.#memory, fd))
    this.#readable = new PollSet(this.#memory, descriptors)
  }

  /** Blocks until a device has a frame, at most `timeoutMs` (whole milliseconds). */
  wait(timeoutMs: number): void {
    this.#readable.wait(timeoutMs)
  }

  /** Returns a copy of the next frame of a device, `null` without one. @throws Error when the device is gone */
  read(index: number): Uint8Array | null {
    const length = this.#devices[index]!.read(this.#frame, FRAME_BYTES)
    if (length < 0) throw new Error(`cannot read a TAP: errno ${-length}`)
    return length === 0 ? null : this.#memory.bytes.slice(this.#frame, this.#frame + length)
  }

  /** Returns whether the kernel took the frame. */
  write(index: number, frame: Uint8Array): boolean {
    this.#memory.bytes.set(frame, this.#frame)
    this.#memory.setIovec(this.#iovec, 0, this.#frame, frame.length)
    return this.#devices[index]!.write(this.#iovec, 1) === frame.length
  }
}
