// TCP header, RFC 9293 §3.1 (ECN flags: RFC 3168; the AE bit: RFC 9768). Segmentation and coalescing rewrite it.
import type { DropReason } from '../drop-reason.ts'
import {
  describeFields,
  type Field,
  type FieldNote,
  type FieldValues,
  lengthOf,
  limitOf,
  offsetOf,
  readFields,
  writeFields,
} from './field.ts'
import { type IpContext, transportChecksumProblem } from './internet-checksum.ts'
import { PROTOCOL_TCP } from './ipv4.ts'
import { describeOptions, numberIn, type OptionName, parseOptions } from './options.ts'

export const FIELDS = [
  { name: 'sourcePort', bit: 0, bits: 16, about: 'port of the sender' },
  { name: 'destinationPort', bit: 16, bits: 16, about: 'port of the receiver' },
  { name: 'sequence', bit: 32, bits: 32, about: 'number of the first payload byte in the stream' },
  { name: 'acknowledgment', bit: 64, bits: 32, about: 'number of the next byte expected, when ACK is set' },
  { name: 'headerWords', bit: 96, bits: 4, about: 'header length in 32-bit words (data offset), 5 without options' },
  { name: 'reserved', bit: 100, bits: 3, about: 'sent as zero, ignored on receipt' },
  { name: 'accurateEcn', bit: 103, bits: 1, about: 'AE, once NS: third bit of the ECN counter (RFC 9768)' },
  {
    name: 'flags',
    bit: 104,
    bits: 8,
    show: 'hex',
    about: 'CWR 0x80, ECE 0x40, URG 0x20, ACK 0x10, PSH 0x08, RST 0x04, SYN 0x02, FIN 0x01',
  },
  { name: 'window', bit: 112, bits: 16, about: 'bytes the sender can receive, before window scaling' },
  {
    name: 'checksum',
    bit: 128,
    bits: 16,
    show: 'hex',
    about: 'Internet checksum of header and payload with pseudo header',
  },
  { name: 'urgentPointer', bit: 144, bits: 16, about: 'end of urgent data, when URG is set' },
] as const satisfies readonly Field[]

/** Bytes of the header without options; {@link getHeaderBytes} counts them too. */
export const HEADER_LEN = lengthOf(FIELDS)

export const FLAG_FIN = 0x01
export const FLAG_SYN = 0x02
export const FLAG_RST = 0x04
export const FLAG_PSH = 0x08
export const FLAG_ACK = 0x10
export const FLAG_URG = 0x20
export const FLAG_ECE = 0x40
export const FLAG_CWR = 0x80

/** The destination port by which the engine knows the connection attempts of `flannelette ping` and `doctor`. */
export const PROBE_PORT = 9

const SOURCE_PORT = offsetOf(FIELDS, 'sourcePort')
const DESTINATION_PORT = offsetOf(FIELDS, 'destinationPort')
const SEQUENCE = offsetOf(FIELDS, 'sequence')
const ACKNOWLEDGMENT = offsetOf(FIELDS, 'acknowledgment')
const HEADER_WORDS = offsetOf(FIELDS, 'headerWords')
const FLAGS = offsetOf(FIELDS, 'flags')
const WINDOW = offsetOf(FIELDS, 'window')
export const CHECKSUM_OFFSET = offsetOf(FIELDS, 'checksum')
const URGENT_POINTER = offsetOf(FIELDS, 'urgentPointer')

/** Both ports as one signed 32-bit number, the source in the upper half: an unsigned one above 2^31 would be boxed. */
export function getPorts(view: DataView, at: number): number {
  return view.getInt32(at + SOURCE_PORT)
}

export function getSourcePort(view: DataView, at: number): number {
  return view.getUint16(at + SOURCE_PORT)
}

export function getDestinationPort(view: DataView, at: number): number {
  return view.getUint16(at + DESTINATION_PORT)
}

export function getSequence(view: DataView, at: number): number {
  return view.getUint32(at + SEQUENCE)
}

/** Writes the sequence number modulo 2^32. */
export function setSequence(view: DataView, at: number, sequence: number): void {
  view.setUint32(at + SEQUENCE, sequence)
}

export function getAcknowledgment(view: DataView, at: number): number {
  return view.getUint32(at + ACKNOWLEDGMENT)
}

/** Header length in bytes, 0-60; invalid below {@link HEADER_LEN}. */
export function getHeaderBytes(view: DataView, at: number): number {
  return (view.getUint8(at + HEADER_WORDS) >>> 4) << 2
}

/** The three reserved bits. */
export function getReserved(view: DataView, at: number): number {
  return (view.getUint8(at + HEADER_WORDS) >>> 1) & 7
}

/** The byte CWR ECE URG ACK PSH RST SYN FIN. */
export function getFlags(view: DataView, at: number): number {
  return view.getUint8(at + FLAGS)
}

export function setFlags(view: DataView, at: number, flags: number): void {
  view.setUint8(at + FLAGS, flags)
}

/**
 * The AE bit (RFC 9768; NS before), 0 or 1. It is in the byte of the header length, not in the flags byte.
 */
export function getAccurateEcn(view: DataView, at: number): number {
  return view.getUint8(at + HEADER_WORDS) & 1
}

/**
 * Header length, reserved bits, flags and window as one unsigned 32-bit number: the same in segments that are coalesced,
 * except for PSH ({@link PSH_IN_CONTROL_WORD}).
 */
export function getControlWord(view: DataView, at: number): number {
  return view.getUint32(at + HEADER_WORDS)
}

/** {@link FLAG_PSH} in a {@link getControlWord} word. */
export const PSH_IN_CONTROL_WORD = FLAG_PSH << 16

const OPTION_END = 0
const OPTION_NOP = 1
const OPTION_SACK = 5
/** Kind, length, and the two edges of one block. */
const MIN_SACK_BYTES = 10

/** Returns how many bytes the first SACK block covers (RFC 2018), or 0 without one. The whole header must be readable. */
export function getFirstSackBytes(view: DataView, at: number): number {
  const lastStart = at + getHeaderBytes(view, at) - MIN_SACK_BYTES
  for (let option = at + HEADER_LEN; option <= lastStart; ) {
    const kind = view.getUint8(option)
    if (kind === OPTION_END) break
    if (kind === OPTION_SACK) return (view.getInt32(option + 6) - view.getInt32(option + 2)) | 0
    option += kind === OPTION_NOP ? 1 : Math.max(view.getUint8(option + 1), 2)
  }
  return 0
}

export function getWindow(view: DataView, at: number): number {
  return view.getUint16(at + WINDOW)
}

export function getChecksum(view: DataView, at: number): number {
  return view.getUint16(at + CHECKSUM_OFFSET)
}

export function setChecksum(view: DataView, at: number, checksum: number): void {
  view.setUint16(at + CHECKSUM_OFFSET, checksum)
}

export function getUrgentPointer(view: DataView, at: number): number {
  return view.getUint16(at + URGENT_POINTER)
}

/**
 * Options of at most 40 bytes, a multiple of 4, as `headerWords` says; parseOptions in options.ts parses them.
 */
export interface TcpHeader extends FieldValues<typeof FIELDS> {
  readonly options: Uint8Array
}

/**
 * The header at `at`, options copied. `truncated` with less than 20 bytes, `bad-header-length` when the
 * header length is below 20 or beyond `end`. The checksum is not verified.
 */
export function parse(buf: Uint8Array, at: number, end: number): TcpHeader | DropReason {
  const available = limitOf(buf, end) - at
  if (available < HEADER_LEN) return 'truncated'
  const fields = readFields(FIELDS, buf, at)
  const headerBytes = fields.headerWords * 4
  if (headerBytes < HEADER_LEN || headerBytes > available) return 'bad-header-length'
  return { ...fields, options: buf.slice(at + HEADER_LEN, at + headerBytes) }
}

/** Writes header and options, with the header length and checksum of `header`. */
export function emit(header: TcpHeader, buf: Uint8Array, at: number): void {
  writeFields(FIELDS, header, buf, at)
  buf.set(header.options, at + HEADER_LEN)
}

const OPTION_MSS = 2

/** Returns the largest segment that the sender accepts; `undefined` if the header at `at` does not announce it. */
export function getMss(view: DataView, at: number): number | undefined {
  const buf = new Uint8Array(view.buffer, view.byteOffset, view.byteLength)
  const options = parseOptions(buf, at + HEADER_LEN, at + getHeaderBytes(view, at))
  const data = options.find(({ kind }) => kind === OPTION_MSS)?.data
  return data?.length === 2 ? (data[0]! << 8) | data[1]! : undefined
}

const OPTION_NAMES: Readonly<Record<number, OptionName>> = {
  [OPTION_MSS]: {
    name: 'mss',
    about: 'largest segment the sender accepts, in bytes',
    show: (data) => numberIn(data, 0, 2),
  },
  3: { name: 'windowScale', about: 'shift for every later window', show: (data) => numberIn(data, 0, 1) },
  4: { name: 'sackPermitted', about: 'selective acknowledgments are supported (RFC 2018)' },
  5: { name: 'sack', about: 'blocks received beyond a gap (RFC 2018)' },
  8: {
    name: 'timestamps',
    about: 'clock of the sender, and the last clock received (RFC 7323)',
    show: (data) => `${numberIn(data, 0, 4)}, ${numberIn(data, 4, 4)}`,
  },
}

/** With `ipContext` the checksum is verified. */
export function describe(buf: Uint8Array, at: number, end: number, ipContext?: IpContext): FieldNote[] {
  const limit = limitOf(buf, end)
  if (limit - at < HEADER_LEN) return describeFields('TCP', FIELDS, buf, at, end)
  const { headerWords, reserved, checksum } = readFields(FIELDS, buf, at)
  const headerEnd = at + headerWords * 4
  const notes = describeFields('TCP', FIELDS, buf, at, end, {
    headerWords: headerWordsProblem(headerWords, ipContext?.partial === true ? Infinity : limit - at),
    reserved: reserved === 0 ? undefined : 'reserved bits are set',
    checksum: transportChecksumProblem(buf, at, limit - at, checksum, PROTOCOL_TCP, ipContext),
  })
  return headerEnd <= at + HEADER_LEN
    ? notes
    : [...notes, ...describeOptions('TCP', OPTION_NAMES, buf.subarray(0, limit), at + HEADER_LEN, headerEnd)]
}

function headerWordsProblem(words: number, available: number): string | undefined {
  if (words * 4 < HEADER_LEN) return 'below the 5 words of a header without options'
  return words * 4 > available ? 'the header would be longer than the packet' : undefined
}
