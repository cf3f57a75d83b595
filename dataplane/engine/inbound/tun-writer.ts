// The last step inbound: writes a packet, or several coalesced into one, to the TUN behind a virtio-net header. A
// super-packet or partial checksum that the kernel refuses is finished in software and written packet by packet. Counts
// the results.
import { EINVAL, EIO, isRefusedShape, reasonForWriteErrno } from '../../driver/errno.ts'
import type { PacketDevice } from '../../driver/packet-device.ts'
import { IOVEC_BYTES, type PacketMemory } from '../../memory/packet-memory.ts'
import type { StepSink } from '../../step.ts'
import * as virtioNet from '../../wire/virtio-net.ts'
import { type Counters, cellOf } from '../accounting/counters.ts'
import type { DropRecorder } from '../flight-recorder/drop-recorder.ts'
import { SoftwareOffload } from '../offload/software-offload.ts'
import type { TunGsoSupport } from './tun-gso-support.ts'

const READ_PACKETS = cellOf('inbound.packets.read')
const READ_BYTES = cellOf('inbound.bytes.read')
const PASSED_PACKETS = cellOf('inbound.packets.passed')
const PASSED_BYTES = cellOf('inbound.bytes.passed')
const WRITE_CALLS = cellOf('inbound.calls.write')
const SUPER_PACKETS = cellOf('inbound.super-packets')
const REFUSED = cellOf('inbound.super-packets.refused')
const PARTIAL_REFUSED = cellOf('inbound.checksum.refused')
/** A short write has no errno. */
const NO_ERRNO = 0

export class TunWriter {
  sink: StepSink | null = null
  drops: DropRecorder | null = null
  readonly #memory: PacketMemory
  readonly #device: PacketDevice
  readonly #counters: Counters
  readonly #header: number
  readonly #single: number
  readonly #support: TunGsoSupport
  readonly #softwareOffload: SoftwareOffload
  #isPlain = false

  constructor(memory: PacketMemory, device: PacketDevice, counters: Counters, support: TunGsoSupport) {
    this.#memory = memory
    this.#device = device
    this.#counters = counters
    this.#support = support
    this.#softwareOffload = new SoftwareOffload(memory)
    this.#header = memory.reserve(virtioNet.HEADER_LEN)
    this.#single = this.reserveIovecs(1)
  }

  /** Reserves an iovec for the virtio-net header, set once, and `iovecCount` more for the packet behind it. */
  reserveIovecs(iovecCount: number): number {
    const iovecs = this.#memory.reserve((1 + iovecCount) * IOVEC_BYTES)
    this.#memory.setIovec(iovecs, 0, this.#header, virtioNet.HEADER_LEN)
    return iovecs
  }

  /** Makes the header of the next write all zero: no offload. */
  #setPlain(): void {
    if (!this.#isPlain) virtioNet.write(this.#memory.view, this.#header, 0, 0, 0, 0, 0, 0)
    this.#isPlain = true
  }

  /**
   * Makes the next write leave the checksum to the kernel and, with a `gsoType`, the segmentation. `checksumStart` is the
   * length of the IP header; `headerBytes` includes the transport header.
   */
  setOffloaded(
    gsoType: number,
    gsoSize: number,
    headerBytes: number,
    checksumStart: number,
    checksumOffset: number,
  ): void {
    const flags = virtioNet.FLAG_NEEDS_CSUM
    this.#isPlain = false
    const { view } = this.#memory
    virtioNet.write(view, this.#header, flags, gsoType, headerBytes, gsoSize, checksumStart, checksumOffset)
  }

  /**
   * Writes the packet of `length` bytes at `at` without offloads; it was received as `frameBytes` of datagram. Returns as
   * {@link write}.
   */
  writePlain(id: number, at: number, length: number, frameBytes: number): number {
    this.#setPlain()
    this.#memory.setIovec(this.#single, 1, at, length)
    return this.write(id, this.#single, 1, 1, length, frameBytes)
  }

  /**
   * Writes the packet of `length` bytes at `at` behind the header of {@link setOffloaded}. Where the kernel refuses the
   * offload it is done in software. It counts as the `packets` that it stands for. The bytes at `at` may change.
   * Returns 0 or more when any packet was written, else -errno.
   */
  writeOffloaded(id: number, at: number, length: number, frameBytes: number, packets = 1): number {
    const { view } = this.#memory
    const gsoType = virtioNet.getGsoType(view, this.#header)
    const gsoSize = virtioNet.getGsoSize(view, this.#header)
    const hasShortTail = gsoSize > 0 && (length - virtioNet.getHeaderLength(view, this.#header)) % gsoSize !== 0
    this.#memory.setIovec(this.#single, 1, at, length)
    if (!this.#support.takes(gsoType, hasShortTail)) return this.#writeInSoftware(id, at, length, frameBytes, packets)
    const result = this.#call(id, this.#single, 1, packets, length)
    // EIO may also mean that the device is down: the write of the first single packet shows it.
    if (result >= 0 || !(isRefusedShape(-result) || result === -EIO)) {
      return this.#count(result, this.#single, packets, length, frameBytes)
    }
    this.#counters.add(gsoType === virtioNet.GSO_NONE ? PARTIAL_REFUSED : REFUSED, 1)
    const single = this.#writeInSoftware(id, at, length, frameBytes, packets)
    if (single >= 0 && result !== -EIO) this.#support.onRefused(gsoType, hasShortTail)
    return single
  }

  /**
   * Writes `packets` coalesced packets, `length` bytes gathered from `iovecCount` iovecs behind the header's. Returns
   * bytes written or -errno. After an errno of {@link isRefusedShape} for more than one packet none is counted: the caller
   * writes them one by one.
   */
  write(id: number, iovecs: number, iovecCount: number, packets: number, length: number, frameBytes: number): number {
    const result = this.#call(id, iovecs, iovecCount, packets, length)
    if (result < 0 && packets > 1 && isRefusedShape(-result)) {
      this.#counters.add(REFUSED, 1)
      return result
    }
    return this.#count(result, iovecs, packets, length, frameBytes)
  }

  /**
   * Does the requested offload in software and writes each resulting packet. Frame bytes are split by payload; the last
   * packet also counts the header bytes.
   */
  #writeInSoftware(id: number, at: number, length: number, frameBytes: number, packets: number): number {
    const offload = this.#softwareOffload
    if (!offload.begin(this.#header, at, length)) return this.#count(-EINVAL, this.#single, packets, length, frameBytes)
    this.#setPlain()
    let left = frameBytes
    let result = 0
    let passed = false
    for (let index = 0; index < offload.count; index++) {
      const share = index < offload.count - 1 ? offload.payloadOf(index) : left
      this.#memory.setIovec(this.#single, 1, offload.build(index), offload.lengthOf(index))
      // A device that is down refuses the other packets as well.
      if (result !== -EIO) result = this.#call(id, this.#single, 1, 1, offload.lengthOf(index))
      if (this.#count(result, this.#single, 1, offload.lengthOf(index), share) >= 0) passed = true
      left -= share
    }
    return passed ? 0 : result
  }

  #call(id: number, iovecs: number, iovecCount: number, packets: number, length: number): number {
    const sink = id === 0 ? null : this.sink
    sink?.beforeWrite?.()
    const result = this.#device.write(iovecs, 1 + iovecCount)
    this.#counters.add(WRITE_CALLS, 1)
    if (sink !== null) this.#trace(sink, id, packets, length, Math.max(-result, 0))
    return result
  }

  /** Counts the result of a write of `length` bytes and a header; returns it. */
  #count(result: number, iovecs: number, packets: number, length: number, frameBytes: number): number {
    const counters = this.#counters
    counters.add(READ_PACKETS, packets)
    counters.add(READ_BYTES, frameBytes)
    if (result >= virtioNet.HEADER_LEN + length) {
      counters.add(PASSED_PACKETS, packets)
      counters.add(PASSED_BYTES, frameBytes)
      if (packets > 1) counters.add(SUPER_PACKETS, 1)
    } else {
      // The rest of a short write would be a separate packet: it is not tried again.
      const reason = reasonForWriteErrno(result < 0 ? -result : NO_ERRNO)
      counters.drop('inbound', reason, packets, frameBytes)
      this.drops?.unwritten(reason, iovecs, length, packets)
    }
    return result
  }

  #trace(sink: StepSink, id: number, packets: number, bytes: number, errno: number): void {
    const gsoType = virtioNet.getGsoType(this.#memory.view, this.#header)
    const gsoSize = virtioNet.getGsoSize(this.#memory.view, this.#header)
    sink.step({ kind: 'tun-write', id, packets, bytes, gsoType, gsoSize, errno })
  }
}
