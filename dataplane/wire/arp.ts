// ARP for IPv4 over Ethernet, RFC 826. The tunnel carries no ARP, because a TUN has no link layer. A request arrives from a
// peer whose VTEP has no neighbour entry; it is dropped and described.
import type { DropReason } from '../drop-reason.ts'
import { ETHERTYPE_IPV4 } from './ethernet.ts'
import {
  describeFields,
  type Field,
  type FieldNote,
  type FieldProblems,
  type FieldValues,
  lengthOf,
  limitOf,
  offsetOf,
  readFields,
  writeFields,
} from './field.ts'

export const FIELDS = [
  { name: 'hardwareType', bit: 0, bits: 16, about: 'link layer: 1 Ethernet' },
  { name: 'protocolType', bit: 16, bits: 16, show: 'hex', about: 'protocol of the addresses: 0x0800 IPv4' },
  { name: 'hardwareLength', bit: 32, bits: 8, about: 'bytes of a link-layer address: 6' },
  { name: 'protocolLength', bit: 40, bits: 8, about: 'bytes of a protocol address: 4' },
  { name: 'operation', bit: 48, bits: 16, about: '1 request, 2 reply' },
  { name: 'senderMac', bit: 64, bits: 48, show: 'mac', about: 'MAC of the sender' },
  { name: 'senderAddress', bit: 112, bits: 32, show: 'ipv4', about: 'address of the sender' },
  { name: 'targetMac', bit: 144, bits: 48, show: 'mac', about: 'requested MAC, zero in a request' },
  { name: 'targetAddress', bit: 192, bits: 32, show: 'ipv4', about: 'address whose MAC is requested' },
] as const satisfies readonly Field[]

export const HEADER_LEN = lengthOf(FIELDS)

export const OPERATION_REQUEST = 1
export const OPERATION_REPLY = 2

export const HARDWARE_ETHERNET = 1
export const MAC_BYTES = 6
export const IPV4_BYTES = 4

const OPERATION = offsetOf(FIELDS, 'operation')
const SENDER_ADDRESS = offsetOf(FIELDS, 'senderAddress')
const TARGET_ADDRESS = offsetOf(FIELDS, 'targetAddress')

export function getOperation(view: DataView, at: number): number {
  return view.getUint16(at + OPERATION)
}

/** The sender's address, unsigned 32-bit. */
export function getSenderAddress(view: DataView, at: number): number {
  return view.getUint32(at + SENDER_ADDRESS)
}

/** The target address, unsigned 32-bit. */
export function getTargetAddress(view: DataView, at: number): number {
  return view.getUint32(at + TARGET_ADDRESS)
}

export type ArpPacket = FieldValues<typeof FIELDS>

/** `truncated`, or `bad-header-length` when its addresses do not have the lengths of MAC and IPv4. */
export function parse(buf: Uint8Array, at: number, end: number): ArpPacket | DropReason {
  if (limitOf(buf, end) - at < HEADER_LEN) return 'truncated'
  const packet = readFields(FIELDS, buf, at)
  const fits = packet.hardwareLength === MAC_BYTES && packet.protocolLength === IPV4_BYTES
  return fits ? packet : 'bad-header-length'
}

/** Writes {@link HEADER_LEN} bytes. */
export function emit(packet: ArpPacket, buf: Uint8Array, at: number): void {
  writeFields(FIELDS, packet, buf, at)
}

export function describe(buf: Uint8Array, at: number, end: number): FieldNote[] {
  if (limitOf(buf, end) - at < HEADER_LEN) return describeFields('ARP', FIELDS, buf, at, end)
  const { hardwareType, protocolType, hardwareLength, protocolLength } = readFields(FIELDS, buf, at)
  const problems: FieldProblems<typeof FIELDS> = {}
  if (hardwareType !== HARDWARE_ETHERNET) problems.hardwareType = 'not Ethernet'
  if (protocolType !== ETHERTYPE_IPV4) problems.protocolType = 'not IPv4'
  if (hardwareLength !== MAC_BYTES) problems.hardwareLength = 'not 6'
  if (protocolLength !== IPV4_BYTES) problems.protocolLength = 'not 4'
  return describeFields('ARP', FIELDS, buf, at, end, problems)
}
