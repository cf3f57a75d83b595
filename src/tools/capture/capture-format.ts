// What the readers of pcap and pcapng share: both formats are sequences of records in the writer's byte order, and have the same
// link types (tcpdump.org/linktypes.html).
import type { Layer } from '../../../dataplane/index.ts'
import { memoizeLast } from '../../base/memoize.ts'
import { ipLayerByVersion } from './packet-summary.ts'

export interface CapturedPacket {
  /** Position in the file, from 1: Wireshark's `frame.number`. */
  readonly number: number
  /** Nanoseconds since the epoch; null where the file records no time. */
  readonly timeNs: bigint | null
  /** The LINKTYPE_ value that says how `bytes` begin; {@link linkStart} interprets it. */
  readonly linkType: number
  /** The captured bytes. They stay valid after the next packet is read. */
  readonly bytes: Uint8Array
  /** Bytes on the wire: more than `bytes.length` if a snap length applied. */
  readonly wireLength: number
  /** `if_name` of pcapng. Text of the file: escape it before printing. */
  readonly interfaceName: string | null
  /** From `epb_flags` of pcapng. */
  readonly direction: 'inbound' | 'outbound' | null
  /** `opt_comment` of pcapng. Text of the file: escape it before printing. */
  readonly comments: readonly string[]
  /** `epb_dropcount` of pcapng says that packets before this one are missing. */
  readonly followsGap?: true
  /** Addresses with their names, from the last name resolution block of pcapng; absent without one. */
  readonly names?: ReadonlyMap<number | bigint, string> | undefined
}

const NO_FIELDS: ReadonlyMap<string, string> = new Map()
const fieldsIn = memoizeLast((comment: string) => new Map(new URLSearchParams(comment.replaceAll(' ', '&'))))

/** Returns the `key=value` words that `trace --pcapng` writes into the first comment, such as `verdict`. */
export function recordedFields(captured: CapturedPacket | null): ReadonlyMap<string, string> {
  const comment = captured?.comments[0]
  return comment === undefined ? NO_FIELDS : fieldsIn(comment)
}

export const LINKTYPE_ETHERNET = 1

/** Link types whose header is dissected. */
export const LINK_LAYERS: Readonly<Record<number, Layer>> = {
  [LINKTYPE_ETHERNET]: 'ethernet',
  113: 'sll',
  239: 'nflog',
  276: 'sll2',
}

/** Offset of the IP header in the other link types, in bytes. */
const IP_OFFSETS: Readonly<Record<number, number>> = {
  0: 4, // BSD loopback
  12: 0, // DLT_RAW, which some programs write in place of 101
  101: 0, // raw IP
  108: 4, // OpenBSD loopback
  228: 0, // raw IPv4
  229: 0, // raw IPv6
}

/** Returns the first header to dissect and its offset in bytes; `null` for an unknown link type. Accepts any bytes. */
export function linkStart({ linkType, bytes }: CapturedPacket): { layer: Layer; at: number } | null {
  const layer = LINK_LAYERS[linkType]
  if (layer !== undefined) return { layer, at: 0 }
  const at = IP_OFFSETS[linkType]
  if (at === undefined) return null
  return { layer: ipLayerByVersion(bytes.subarray(at)) ?? 'ipv4', at: Math.min(at, bytes.length) }
}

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
