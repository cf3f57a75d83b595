// Adapts a TUN without virtio-net headers to the interface of a TUN with them. Reads get an empty header in front;
// writes lose their header, after a partial checksum was completed or a super-packet was segmented. For the plain
// driver: one packet per call, no offloads.
import { EINVAL } from '../../driver/errno.ts'
import type { PacketDevice } from '../../driver/packet-device.ts'
import { IOVEC_BYTES, type PacketMemory } from '../../memory/packet-memory.ts'
import * as virtioNet from '../../wire/virtio-net.ts'
import { SoftwareOffload } from './software-offload.ts'

const HEADER_BYTES = virtioNet.HEADER_LEN
/** Header and the largest IP packet. */
const LARGEST_WRITE = HEADER_BYTES + 65535

export class HeaderlessDevice implements PacketDevice {
  readonly #memory: PacketMemory
  /** A TUN opened without IFF_VNET_HDR: read and write move the packet alone. */
  readonly #bare: PacketDevice
  readonly #softwareOffload: SoftwareOffload
  /** Holds a write that needs a checksum or segmentation. */
  readonly #scratch: number
  readonly #iovec: number

  constructor(memory: PacketMemory, bare: PacketDevice) {
    this.#memory = memory
    this.#bare = bare
    this.#softwareOffload = new SoftwareOffload(memory)
    this.#scratch = memory.reserve(LARGEST_WRITE)
    this.#iovec = memory.reserve(IOVEC_BYTES)
  }

  read(at: number, capacity: number): number {
    const read = this.#bare.read(at + HEADER_BYTES, capacity - HEADER_BYTES)
    if (read <= 0) return read
    virtioNet.write(this.#memory.view, at, 0, 0, 0, 0, 0, 0)
    return HEADER_BYTES + read
  }

  write(iovecs: number, count: number): number {
    const memory = this.#memory
    if (count > 1 && memory.iovecLength(iovecs, 0) === HEADER_BYTES && this.#isPlain(memory.iovecAt(iovecs, 0))) {
      const written = this.#bare.write(iovecs + IOVEC_BYTES, count - 1)
      return written > 0 ? HEADER_BYTES + written : written
    }
    const length = this.#gather(iovecs, count) - HEADER_BYTES
    if (length <= 0) return -EINVAL
    const result = this.#writeGathered(length)
    return result < 0 ? result : HEADER_BYTES + length
  }

  /** Returns whether the header requests neither a checksum nor segmentation. */
  #isPlain(header: number): boolean {
    const { view } = this.#memory
    const needsChecksum = (virtioNet.getFlags(view, header) & virtioNet.FLAG_NEEDS_CSUM) !== 0
    return !needsChecksum && virtioNet.getGsoType(view, header) === virtioNet.GSO_NONE
  }

  /** Gathers header and packet in the scratch area; returns the bytes, 0 when they are too many. */
  #gather(iovecs: number, count: number): number {
    const memory = this.#memory
    let done = 0
    for (let index = 0; index < count; index++) {
      const from = memory.iovecAt(iovecs, index)
      const length = memory.iovecLength(iovecs, index)
      if (done + length > LARGEST_WRITE) return 0
      memory.bytes.copyWithin(this.#scratch + done, from, from + length)
      done += length
    }
    return done
  }

  /** Writes every packet of the `length` bytes in the scratch area; a failed write does not stop the others. */
  #writeGathered(length: number): number {
    const offload = this.#softwareOffload
    if (!offload.begin(this.#scratch, this.#scratch + HEADER_BYTES, length)) return -EINVAL
    let result = 0
    for (let index = 0; index < offload.count; index++) {
      this.#memory.setIovec(this.#iovec, 0, offload.build(index), offload.lengthOf(index))
      const written = this.#bare.write(this.#iovec, 1)
      if (written < 0) result = written
    }
    return result
  }
}
