// What the readers of pcap and pcapng share: both formats are sequences of records in the writer's byte order.
import type { CapturedPacket } from './captured-packet.ts'

export const NS_PER_SECOND = 1_000_000_000n

/** Both methods throw {@link DamagedRecord}. */
export interface CaptureFormat {
  /** Returns the length of the record that begins with `start`, or the bytes needed to know it if `start` has fewer. */
  recordBytes(start: Uint8Array): number
  /** Reads one whole record; null if it is not a packet. */
  read(record: Uint8Array, number: number): CapturedPacket | null
}

/** The message names what was found, such as "a block of 7 bytes". */
export class DamagedRecord extends Error {}

/** Reads the fields of a record in order. Throws {@link DamagedRecord} at its end. */
export class FieldReader {
  readonly #bytes: Uint8Array
  readonly #view: DataView
  readonly #littleEndian: boolean
  #at = 0

  constructor(bytes: Uint8Array, littleEndian: boolean) {
    this.#bytes = bytes
    this.#view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
    this.#littleEndian = littleEndian
  }

  get bytesLeft(): number {
    return this.#bytes.length - this.#at
  }

  uint8(): number {
    return this.#view.getUint8(this.#advance(1))
  }

  uint16(): number {
    return this.#view.getUint16(this.#advance(2), this.#littleEndian)
  }

  uint32(): number {
    return this.#view.getUint32(this.#advance(4), this.#littleEndian)
  }

  uint64(): bigint {
    return this.#view.getBigUint64(this.#advance(8), this.#littleEndian)
  }

  bytes(count: number): Uint8Array {
    return this.#bytes.subarray(this.#advance(count), this.#at)
  }

  skip(count: number): this {
    this.#advance(count)
    return this
  }

  #advance(count: number): number {
    if (count > this.bytesLeft) throw new DamagedRecord('a field that is longer than its record')
    this.#at += count
    return this.#at - count
  }
}
