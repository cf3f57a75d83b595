// The pcap file format (draft-ietf-opsawg-pcap): a file header, then one record for each packet.
import { type CapturedPacket, type CaptureFormat, FieldReader, NS_PER_SECOND } from './capture-format.ts'

export const MICROSECONDS_MAGIC = 0xa1b2c3d4
const NS_PER_TICK_BY_MAGIC = new Map([
  [MICROSECONDS_MAGIC, 1000n],
  [0xa1b23c4d, 1n],
])
export const FILE_HEADER_BYTES = 24
export const LINK_TYPE_AT = 20
/** The upper bits describe a frame check sequence. */
const LINK_TYPE_MASK = 0xffff
export const RECORD_HEADER_BYTES = 16
export const TICKS_AT = 4
export const CAPTURED_LENGTH_AT = 8
export const WIRE_LENGTH_AT = 12

export class PcapReader implements CaptureFormat {
  readonly #littleEndian: boolean
  readonly #nsPerTick: bigint
  /** Null until the file header is read. */
  #linkType: number | null = null

  /** Returns a reader if the first four bytes are a magic number of pcap. */
  static forMagic(start: Uint8Array): PcapReader | null {
    for (const littleEndian of [true, false]) {
      const nsPerTick = NS_PER_TICK_BY_MAGIC.get(FieldReader.of(start, littleEndian).uint32())
      if (nsPerTick !== undefined) return new PcapReader(littleEndian, nsPerTick)
    }
    return null
  }

  private constructor(littleEndian: boolean, nsPerTick: bigint) {
    this.#littleEndian = littleEndian
    this.#nsPerTick = nsPerTick
  }

  recordBytes(start: FieldReader): number {
    if (this.#linkType === null) return FILE_HEADER_BYTES
    if (start.bytesLeft < RECORD_HEADER_BYTES) return RECORD_HEADER_BYTES
    return RECORD_HEADER_BYTES + start.peekUint32(CAPTURED_LENGTH_AT, this.#littleEndian)
  }

  read(fields: FieldReader, number: number): CapturedPacket | null {
    fields.littleEndian = this.#littleEndian
    if (this.#linkType === null) {
      this.#linkType = fields.skip(LINK_TYPE_AT).uint32() & LINK_TYPE_MASK
      return null
    }
    const seconds = BigInt(fields.uint32())
    const ticks = BigInt(fields.uint32())
    const capturedLength = fields.uint32()
    const wireLength = Math.max(fields.uint32(), capturedLength)
    return {
      number,
      timeNs: seconds * NS_PER_SECOND + ticks * this.#nsPerTick,
      linkType: this.#linkType,
      bytes: fields.bytes(capturedLength),
      wireLength,
      interfaceName: null,
      direction: null,
      comments: [],
    }
  }
}
