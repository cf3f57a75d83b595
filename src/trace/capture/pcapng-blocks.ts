// Encodes the blocks of pcapng, little-endian. All interfaces are Ethernet with one snap length, because libpcap, and
// so tcpdump and Zeek, refuse a file in which they differ.
import { type Direction, parseIpAddress } from '../../../dataplane/index.ts'
import { LINKTYPE_ETHERNET } from './link-layer.ts'
import {
  BLOCK_FRAME_BYTES,
  BLOCK_TYPE,
  BYTE_ORDER_MAGIC,
  FLAG_DIRECTIONS,
  OPTION_CODE,
  PCAPNG_MAJOR_VERSION,
  paddingAfter,
} from './pcapng-codes.ts'

/** libpcap's maximum. */
const SNAP_BYTES = 262_144
const NANOSECONDS = 9
const UNKNOWN_SECTION_LENGTH = [0xffff_ffff, 0xffff_ffff]
const OPTION_HEADER_BYTES = 4
const NO_DATA = new Uint8Array(0)

/** A number takes 32 bits, a bigint 64, and text is UTF-8. A value has fewer than 65,536 bytes. */
type BlockOption = readonly [code: number, value: number | bigint | string | Uint8Array]

export interface PacketRecord {
  /** Position of its interface block in the section, from 0. */
  readonly interfaceIndex: number
  /** Nanoseconds since 1970. */
  readonly timeNs: bigint
  /** The beginning of an Ethernet frame of `wireLength` bytes. */
  readonly bytes: Uint8Array
  readonly wireLength: number
  readonly direction: Direction
  readonly packetId: number
  readonly queue: number
  /** Records lost before this one. */
  readonly dropCount: number
  readonly comments: readonly string[]
}

export function sectionBlock(application: string, os: string, comment: string): Buffer {
  const words = [BYTE_ORDER_MAGIC, PCAPNG_MAJOR_VERSION, ...UNKNOWN_SECTION_LENGTH]
  return block(BLOCK_TYPE.sectionHeader, words, [
    [OPTION_CODE.comment, comment],
    [OPTION_CODE.shbOs, os],
    [OPTION_CODE.shbUserAppl, application],
  ])
}

export function interfaceBlock(name: string, description: string): Buffer {
  const words = [LINKTYPE_ETHERNET, SNAP_BYTES]
  return block(BLOCK_TYPE.interfaceDescription, words, [
    [OPTION_CODE.ifName, name],
    [OPTION_CODE.ifDescription, description],
    [OPTION_CODE.ifTsResol, Uint8Array.of(NANOSECONDS)],
  ])
}

/** Takes names by IP address as text. The records of this block have the layout of options. */
export function namesBlock(names: ReadonlyMap<string, string>): Buffer {
  const records = [...names].flatMap(([text, name]): BlockOption[] => {
    const address = parseIpAddress(text)
    if (address === null) return []
    const isIpv4 = typeof address === 'number'
    const bytes = Buffer.from(address.toString(16).padStart(isIpv4 ? 8 : 32, '0'), 'hex')
    const code = isIpv4 ? OPTION_CODE.nrbRecordIpv4 : OPTION_CODE.nrbRecordIpv6
    return [[code, Buffer.concat([bytes, Buffer.from(`${name}\0`)])]]
  })
  return block(BLOCK_TYPE.nameResolution, [], records)
}

export function packetBlock(record: PacketRecord): Buffer {
  const bytes = record.bytes.subarray(0, SNAP_BYTES)
  const words = [record.interfaceIndex, ...timeWords(record.timeNs), bytes.length, record.wireLength]
  const options: BlockOption[] = [
    [OPTION_CODE.epbFlags, FLAG_DIRECTIONS.indexOf(record.direction)],
    [OPTION_CODE.epbPacketId, BigInt(record.packetId)],
    [OPTION_CODE.epbQueue, record.queue],
    [OPTION_CODE.epbDropCount, BigInt(record.dropCount)],
  ]
  for (const comment of record.comments) options.push([OPTION_CODE.comment, comment])
  return block(BLOCK_TYPE.enhancedPacket, words, options, bytes)
}

/** `lost` counts what the capture missed, not what the network dropped. */
export function statisticsBlock(interfaceIndex: number, timeNs: bigint, received: number, lost: number): Buffer {
  const words = [interfaceIndex, ...timeWords(timeNs)]
  return block(BLOCK_TYPE.interfaceStatistics, words, [
    [OPTION_CODE.isbIfRecv, BigInt(received)],
    [OPTION_CODE.isbIfDrop, BigInt(lost)],
  ])
}

/** The high word comes first in either byte order. */
function timeWords(timeNs: bigint): number[] {
  return [Number(timeNs >> 32n), Number(BigInt.asUintN(32, timeNs))]
}

function block(
  type: number,
  words: readonly number[],
  options: readonly BlockOption[],
  data: Uint8Array = NO_DATA,
): Buffer {
  const optionBytes = options.reduce((sum, [, value]) => sum + OPTION_HEADER_BYTES + padded(sizeOf(value)), 0)
  const length = BLOCK_FRAME_BYTES + 4 * words.length + padded(data.length) + optionBytes + OPTION_HEADER_BYTES
  // The zeros are the padding and the end of the options. Buffer.alloc would bypass Node's pool.
  const bytes = Buffer.allocUnsafe(length).fill(0)
  let at = 0
  for (const word of [type, length, ...words]) at = bytes.writeUInt32LE(word, at)
  bytes.set(data, at)
  at += padded(data.length)
  for (const [code, value] of options) {
    const size = sizeOf(value)
    at = bytes.writeUInt16LE(size, bytes.writeUInt16LE(code, at))
    if (typeof value === 'number') bytes.writeUInt32LE(value, at)
    else if (typeof value === 'bigint') bytes.writeBigUInt64LE(value, at)
    else if (typeof value === 'string') bytes.write(value, at)
    else bytes.set(value, at)
    at += padded(size)
  }
  bytes.writeUInt32LE(length, at + OPTION_HEADER_BYTES)
  return bytes
}

function sizeOf(value: BlockOption[1]): number {
  if (typeof value === 'number') return 4
  return typeof value === 'bigint' ? 8 : Buffer.byteLength(value)
}

function padded(length: number): number {
  return length + paddingAfter(length)
}
