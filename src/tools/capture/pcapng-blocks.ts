// The numbers of the pcapng format (draft-ietf-opsawg-pcapng), and its blocks, little-endian. All interfaces are Ethernet with
// one snap length, because libpcap, and so tcpdump and Zeek, refuse a file in which they differ.

import { type Direction, parseIpAddress } from '../../../dataplane/index.ts'
import { bytesOfHex, concatBytes, viewOf, zeroBytes } from '../../base/bytes.ts'
import { LINKTYPE_ETHERNET } from './capture-format.ts'

export const BLOCK_TYPE = {
  sectionHeader: 0x0a0d0d0a,
  interfaceDescription: 1,
  obsoletePacket: 2,
  simplePacket: 3,
  nameResolution: 4,
  interfaceStatistics: 5,
  enhancedPacket: 6,
} as const

/** Blocks that hold no packet and still get a number in Wireshark: journal entries, Sysdig events, custom blocks. */
export const NUMBERED_BLOCK_TYPES: readonly number[] = [0x9, 0x204, 0x216, 0x221, 0xbad, 0x40000bad]

/** Named as in the draft: the prefix says in which block a code has this meaning. */
export const OPTION_CODE = {
  endOfOptions: 0,
  comment: 1,
  shbOs: 3,
  shbUserAppl: 4,
  ifName: 2,
  ifDescription: 3,
  ifTsResol: 9,
  ifTsOffset: 14,
  epbFlags: 2,
  epbDropCount: 4,
  epbPacketId: 5,
  epbQueue: 6,
  nrbRecordIpv4: 1,
  nrbRecordIpv6: 2,
  isbIfRecv: 4,
  isbIfDrop: 5,
} as const

export const BYTE_ORDER_MAGIC = 0x1a2b3c4d
export const PCAPNG_MAJOR_VERSION = 1
/** Type and length before the body of a block, and the length again after it. */
export const BLOCK_FRAME_BYTES = 12
/** By the lowest two bits of `epb_flags`. */
export const FLAG_DIRECTIONS = [null, 'inbound', 'outbound'] as const

/** Returns the bytes that fill a field up to a multiple of four. */
export function paddingAfter(length: number): number {
  return -length & 3
}

/** libpcap's maximum. */
const SNAP_BYTES = 262_144
const NANOSECONDS = 9
const UNKNOWN_SECTION_LENGTH = [0xffff_ffff, 0xffff_ffff]
const OPTION_HEADER_BYTES = 4
const OPTION_LENGTH_OFFSET = 2
const WORD_BYTES = 4
const UTF8 = new TextEncoder()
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

export function sectionBlock(application: string, os: string, comment: string): Uint8Array {
  const words = [BYTE_ORDER_MAGIC, PCAPNG_MAJOR_VERSION, ...UNKNOWN_SECTION_LENGTH]
  return block(BLOCK_TYPE.sectionHeader, words, [
    [OPTION_CODE.comment, comment],
    [OPTION_CODE.shbOs, os],
    [OPTION_CODE.shbUserAppl, application],
  ])
}

export function interfaceBlock(name: string, description: string): Uint8Array {
  const words = [LINKTYPE_ETHERNET, SNAP_BYTES]
  return block(BLOCK_TYPE.interfaceDescription, words, [
    [OPTION_CODE.ifName, name],
    [OPTION_CODE.ifDescription, description],
    [OPTION_CODE.ifTsResol, Uint8Array.of(NANOSECONDS)],
  ])
}

/** Takes names by IP address as text. The records of this block have the layout of options. */
export function namesBlock(names: ReadonlyMap<string, string>): Uint8Array {
  const records = [...names].flatMap(([text, name]): BlockOption[] => {
    const address = parseIpAddress(text)
    if (address === null) return []
    const isIpv4 = typeof address === 'number'
    const bytes = bytesOfHex(address.toString(16).padStart(isIpv4 ? 8 : 32, '0'))
    const code = isIpv4 ? OPTION_CODE.nrbRecordIpv4 : OPTION_CODE.nrbRecordIpv6
    return [[code, concatBytes([bytes, UTF8.encode(`${name}\0`)])]]
  })
  return block(BLOCK_TYPE.nameResolution, [], records)
}

export function packetBlock(record: PacketRecord): Uint8Array {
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
export function statisticsBlock(interfaceIndex: number, timeNs: bigint, received: number, lost: number): Uint8Array {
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
): Uint8Array {
  const optionBytes = options.reduce((sum, [, value]) => sum + OPTION_HEADER_BYTES + padded(mostBytesOf(value)), 0)
  // The zeros are the padding and the end of the options.
  const bytes = zeroBytes(
    BLOCK_FRAME_BYTES + 4 * words.length + padded(data.length) + optionBytes + OPTION_HEADER_BYTES,
  )
  const view = viewOf(bytes)
  let at = 0
  for (const word of [type, 0, ...words]) {
    view.setUint32(at, word, true)
    at += WORD_BYTES
  }
  bytes.set(data, at)
  at += padded(data.length)
  for (const [code, value] of options) {
    const valueAt = at + OPTION_HEADER_BYTES
    let size = mostBytesOf(value)
    if (typeof value === 'number') view.setUint32(valueAt, value, true)
    else if (typeof value === 'bigint') view.setBigUint64(valueAt, value, true)
    else if (typeof value === 'string') size = UTF8.encodeInto(value, bytes.subarray(valueAt)).written
    else bytes.set(value, valueAt)
    view.setUint16(at, code, true)
    view.setUint16(at + OPTION_LENGTH_OFFSET, size, true)
    at = valueAt + padded(size)
  }
  const length = at + OPTION_HEADER_BYTES + WORD_BYTES
  view.setUint32(WORD_BYTES, length, true)
  view.setUint32(length - WORD_BYTES, length, true)
  return bytes.subarray(0, length)
}

/** Exact but for text, where a UTF-16 code unit takes up to 3 bytes. */
function mostBytesOf(value: BlockOption[1]): number {
  if (typeof value === 'number') return 4
  if (typeof value === 'bigint') return 8
  return typeof value === 'string' ? 3 * value.length : value.length
}

function padded(length: number): number {
  return length + paddingAfter(length)
}
