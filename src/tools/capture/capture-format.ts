// What the readers of pcap and pcapng share: both formats are sequences of records in the writer's byte order.
import type { CapturedPacket } from './captured-packet.ts'

export const NS_PER_SECOND = 1_000_000_000n

/** Both methods throw {@link DamagedRecord}. */
export interface CaptureFormat {
  /** Returns the length of the record at `start`, or the bytes needed to know it if fewer are left. */
  recordBytes(start: FieldReader): number
  /** Reads one whole record; null if it is not a packet. */
  read(record: FieldReader, number: number): CapturedPacket | null
}

/** The message names what was found, such as "a block of 7 bytes". */
export class DamagedRecord extends Error {}

/** Reads the fields of a record in order. Throws {@link DamagedRecord} at its end. */
export class FieldReader {
  littleEndian: boolean
  readonly #buffer: ArrayBufferLike
  /** Covers the whole buffer, and is shared: a new view costs more than reading a record. */
  readonly #view: DataView
  readonly #end: number
  #at: number

  static of({ buffer, byteOffset, length }: Uint8Array, littleEndian = true): FieldReader {
    return new FieldReader(buffer, new DataView(buffer), byteOffset, byteOffset + length, littleEndian)
  }

  private constructor(buffer: ArrayBufferLike, view: DataView, at: number, end: number, littleEndian: boolean) {
    this.#buffer = buffer
    this.#view = view
    this.#at = at
    this.#end = end
    this.littleEndian = littleEndian
  }

  get bytesLeft(): number {
    return this.#end - this.#at
  }

  /** Reads a field further on, without advancing. The bytes must be left. */
  peekUint32(offset: number, littleEndian: boolean): number {
    return this.#view.getUint32(this.#at + offset, littleEndian)
  }

  /** Advances by `count` bytes, and returns a reader for them. */
  part(count: number): FieldReader {
    const at = this.#advance(count)
    return new FieldReader(this.#buffer, this.#view, at, at + count, this.littleEndian)
  }

  uint8(): number {
    return this.#view.getUint8(this.#advance(1))
  }

  uint16(): number {
    return this.#view.getUint16(this.#advance(2), this.littleEndian)
  }

  uint32(): number {
    return this.#view.getUint32(this.#advance(4), this.littleEndian)
  }

  uint64(): bigint {
    return this.#view.getBigUint64(this.#advance(8), this.littleEndian)
  }

  bytes(count: number): Uint8Array {
    return new Uint8Array(this.#buffer, this.#advance(count), count)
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
