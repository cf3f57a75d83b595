// Headers that occur in captures only: the VLAN tag, MPLS and NSH, the headers that libpcap writes for `tcpdump -i any`
// and `-i nflog`, and the tunnel headers of other overlays.
import { ETHERTYPE_ARP, ETHERTYPE_IPV4, ETHERTYPE_IPV6 } from './ethernet.ts'
import { describeFields, type Field, type FieldNote, hexOf, lengthOf, offsetOf, readFields } from './field.ts'

const ETHERTYPE = { name: 'etherType', bits: 16, show: 'hex', about: 'what follows, as in Ethernet' } as const
const PACKET_TYPE = {
  name: 'packetType',
  about: '0 to this host, 1 broadcast, 2 multicast, 3 to another host, 4 sent',
} as const
const DEVICE_TYPE = { name: 'deviceType', bits: 16, about: '1 Ethernet, 772 loopback, 65534 TUN' } as const
const ADDRESS_LENGTH = {
  name: 'addressLength',
  about: 'valid bytes of the source: 6 for Ethernet, 0 for a TUN',
} as const
const SOURCE = { name: 'source', bits: 48, show: 'mac', about: 'link address of the sender' } as const
const UNUSED = { name: 'unused', bits: 16, show: 'hex', about: 'room for longer addresses' } as const

export const ETHERTYPE_VLAN = 0x8100
/** The outer of two tags (IEEE 802.1ad). */
export const ETHERTYPE_SERVICE_VLAN = 0x88a8

/** IEEE 802.1Q, behind the EtherType that announces it. */
export const VLAN_FIELDS = [
  { name: 'priority', bit: 0, bits: 3, about: 'class of service' },
  { name: 'dropEligible', bit: 3, bits: 1, about: '1 if a congested switch drops this frame first' },
  { name: 'id', bit: 4, bits: 12, about: 'which VLAN the frame belongs to' },
  { ...ETHERTYPE, bit: 16 },
] as const satisfies readonly Field[]

/** LINKTYPE_LINUX_SLL. */
export const SLL_FIELDS = [
  { ...PACKET_TYPE, bit: 0, bits: 16 },
  { ...DEVICE_TYPE, bit: 16 },
  { ...ADDRESS_LENGTH, bit: 32, bits: 16 },
  { ...SOURCE, bit: 48 },
  { ...UNUSED, bit: 96 },
  { ...ETHERTYPE, bit: 112 },
] as const satisfies readonly Field[]

/** LINKTYPE_LINUX_SLL2. */
export const SLL2_FIELDS = [
  { ...ETHERTYPE, bit: 0 },
  { name: 'reserved', bit: 16, bits: 16, show: 'hex', about: 'zero' },
  { name: 'interfaceIndex', bit: 32, bits: 32, about: 'the number that `ip link` prints before the name' },
  { ...DEVICE_TYPE, bit: 64 },
  { ...PACKET_TYPE, bit: 80, bits: 8 },
  { ...ADDRESS_LENGTH, bit: 88, bits: 8 },
  { ...SOURCE, bit: 96 },
  { ...UNUSED, bit: 144 },
] as const satisfies readonly Field[]

export const VLAN_LEN = lengthOf(VLAN_FIELDS)
export const SLL_LEN = lengthOf(SLL_FIELDS)
export const SLL2_LEN = lengthOf(SLL2_FIELDS)

const VLAN_ETHERTYPE = offsetOf(VLAN_FIELDS, 'etherType')
const SLL_ETHERTYPE = offsetOf(SLL_FIELDS, 'etherType')
const SLL_PACKET_TYPE = offsetOf(SLL_FIELDS, 'packetType')
const SLL2_ETHERTYPE = offsetOf(SLL2_FIELDS, 'etherType')
const SLL2_PACKET_TYPE = offsetOf(SLL2_FIELDS, 'packetType')
const SLL2_INTERFACE_INDEX = offsetOf(SLL2_FIELDS, 'interfaceIndex')
/** See packet(7). */
const PACKET_OTHERHOST = 3
const PACKET_OUTGOING = 4

export function getVlanEtherType(view: DataView, at: number): number {
  return view.getUint16(at + VLAN_ETHERTYPE)
}

export function getSllEtherType(view: DataView, at: number): number {
  return view.getUint16(at + SLL_ETHERTYPE)
}

export function isSllOutgoing(view: DataView, at: number): boolean {
  return view.getUint16(at + SLL_PACKET_TYPE) === PACKET_OUTGOING
}

export function getSll2EtherType(view: DataView, at: number): number {
  return view.getUint16(at + SLL2_ETHERTYPE)
}

export function isSll2Outgoing(view: DataView, at: number): boolean {
  return view.getUint8(at + SLL2_PACKET_TYPE) === PACKET_OUTGOING
}

export function isSll2ForOtherMac(view: DataView, at: number): boolean {
  return view.getUint8(at + SLL2_PACKET_TYPE) === PACKET_OTHERHOST
}

export function getSll2InterfaceIndex(view: DataView, at: number): number {
  return view.getUint32(at + SLL2_INTERFACE_INDEX)
}

/** A whole Ethernet frame follows (transparent Ethernet bridging). */
export const ETHERTYPE_ETHERNET = 0x6558

/** A header of varying length. */
interface VaryingHeader {
  readonly notes: readonly FieldNote[]
  /** Bytes of the header; more than are there if it is truncated. */
  readonly length: number
  /** What follows; absent if that is unknown. */
  readonly etherType?: number | undefined
}

/** Describes the header at `at`; `end` lies within `buf`. Never throws. */
export type DescribeVarying = (buf: Uint8Array, at: number, end: number) => VaryingHeader

/** Describes optional bytes behind the fixed fields of a header, in hex. */
function describeOptional(note: Omit<FieldNote, 'value'>, buf: Uint8Array, end: number): FieldNote[] {
  if (note.length === 0) return []
  if (note.at + note.length > end) return [{ ...note, value: '', problem: 'truncated' }]
  return [{ ...note, value: hexOf(buf.subarray(note.at, note.at + note.length)) }]
}

export const ETHERTYPE_MPLS = 0x8847
export const ETHERTYPE_MPLS_MULTICAST = 0x8848

/** One entry of a label stack (RFC 3032 §2.1). */
const MPLS_FIELDS = [
  { name: 'label', bit: 0, bits: 20, about: 'selects the next hop, in place of the IP destination' },
  { name: 'trafficClass', bit: 20, bits: 3, about: 'class of service' },
  { name: 'bottomOfStack', bit: 23, bits: 1, about: '1 in the last label' },
  { name: 'ttl', bit: 24, bits: 8, about: 'hops that the packet may still take' },
] as const satisfies readonly Field[]

const ETHERTYPE_OF_IP_VERSION: Readonly<Record<number, number>> = { 4: ETHERTYPE_IPV4, 6: ETHERTYPE_IPV6 }

/** No field names what follows the last label, so the version of IP is taken from the next four bits (RFC 4928 §2). */
export const describeMpls: DescribeVarying = (buf, at, end) => {
  const length = lengthOf(MPLS_FIELDS)
  const version = at + length < end ? buf[at + length]! >> 4 : 0
  const isLast = readFields(MPLS_FIELDS, buf, at).bottomOfStack === 1
  const etherType = isLast ? ETHERTYPE_OF_IP_VERSION[version] : ETHERTYPE_MPLS
  return { notes: describeFields('MPLS', MPLS_FIELDS, buf, at, end), length, etherType }
}

export const ETHERTYPE_NSH = 0x894f

/** The network service header (RFC 8300 §2.2, §2.3). */
const NSH_FIELDS = [
  { name: 'version', bit: 0, bits: 2, about: 'always 0' },
  { name: 'flags', bit: 2, bits: 2, about: '2 for a packet of operations and maintenance' },
  { name: 'ttl', bit: 4, bits: 6, about: 'service function forwarders that the packet may still pass' },
  { name: 'headerWords', bit: 10, bits: 6, about: 'length of the header in 32-bit words' },
  { name: 'reserved', bit: 16, bits: 4, about: 'sent as zero' },
  { name: 'metadataType', bit: 20, bits: 4, about: '1 a context of 16 bytes, 2 of any length' },
  { name: 'nextProtocol', bit: 24, bits: 8, about: 'what follows: 1 IPv4, 2 IPv6, 3 Ethernet, 4 NSH, 5 MPLS' },
  { name: 'servicePath', bit: 32, bits: 24, about: 'which chain of service functions the packet takes' },
  { name: 'serviceIndex', bit: 56, bits: 8, about: 'position in the chain; each function subtracts 1' },
] as const satisfies readonly Field[]

/** NSH and VXLAN-GPE number the next protocol alike. */
const ETHERTYPE_OF_NEXT_PROTOCOL: Readonly<Record<number, number>> = {
  1: ETHERTYPE_IPV4,
  2: ETHERTYPE_IPV6,
  3: ETHERTYPE_ETHERNET,
  4: ETHERTYPE_NSH,
  5: ETHERTYPE_MPLS,
}

export const describeNsh: DescribeVarying = (buf, at, end) => {
  const { headerWords, nextProtocol } = readFields(NSH_FIELDS, buf, at)
  const fixed = lengthOf(NSH_FIELDS)
  if (4 * headerWords < fixed) {
    const problems = { headerWords: `shorter than the ${fixed} bytes of the fixed fields` }
    return { notes: describeFields('NSH', NSH_FIELDS, buf, at, end, problems), length: fixed }
  }
  const length = 4 * headerWords
  const context = {
    layer: 'NSH',
    name: 'context',
    at: at + fixed,
    length: length - fixed,
    about: 'metadata of the chain',
  }
  const notes = [...describeFields('NSH', NSH_FIELDS, buf, at, end), ...describeOptional(context, buf, end)]
  return { notes, length, etherType: ETHERTYPE_OF_NEXT_PROTOCOL[nextProtocol] }
}

const VNI = { name: 'vni', bit: 32, bits: 24, about: 'which overlay network the packet belongs to' } as const
const LAST_RESERVED = { name: 'reserved2', bit: 56, bits: 8, show: 'hex', about: 'sent as zero' } as const

/** RFC 8926 §3.4. */
const GENEVE_FIELDS = [
  { name: 'version', bit: 0, bits: 2, about: 'always 0' },
  { name: 'optionWords', bit: 2, bits: 6, about: 'length of the options in 32-bit words' },
  { name: 'flags', bit: 8, bits: 8, show: 'hex', about: '0x80 control message, 0x40 critical options' },
  { ...ETHERTYPE, bit: 16, about: 'what follows: 0x6558 an Ethernet frame, else as in Ethernet' },
  VNI,
  LAST_RESERVED,
] as const satisfies readonly Field[]

export const describeGeneve: DescribeVarying = (buf, at, end) => {
  const { version, optionWords, etherType } = readFields(GENEVE_FIELDS, buf, at)
  const fixed = lengthOf(GENEVE_FIELDS)
  const options = {
    layer: 'Geneve',
    name: 'options',
    at: at + fixed,
    length: 4 * optionWords,
    about: 'metadata of the overlay',
  }
  const notes = describeFields('Geneve', GENEVE_FIELDS, buf, at, end, version === 0 ? {} : { version: 'not 0' })
  return { notes: [...notes, ...describeOptional(options, buf, end)], length: fixed + options.length, etherType }
}

/** draft-ietf-nvo3-vxlan-gpe §3.1. */
const GPE_FIELDS = [
  { name: 'flags', bit: 0, bits: 8, show: 'hex', about: 'I (0x08): the VNI is valid; P (0x04): the next protocol is' },
  { name: 'reserved1', bit: 8, bits: 16, show: 'hex', about: 'sent as zero' },
  { name: 'nextProtocol', bit: 24, bits: 8, about: 'what follows: 1 IPv4, 2 IPv6, 3 Ethernet, 4 NSH' },
  VNI,
  LAST_RESERVED,
] as const satisfies readonly Field[]

const GPE_NEXT_PROTOCOL_FLAG = 0x04
/** The reserved bits and the version, which is 0. */
const GPE_ZERO_FLAGS = 0xf0

/** Returns whether a VXLAN header names a known next protocol, as only VXLAN-GPE does. */
export function isGpe(buf: Uint8Array, at: number): boolean {
  const { flags, nextProtocol } = readFields(GPE_FIELDS, buf, at)
  return (
    (flags & (GPE_ZERO_FLAGS | GPE_NEXT_PROTOCOL_FLAG)) === GPE_NEXT_PROTOCOL_FLAG &&
    nextProtocol in ETHERTYPE_OF_NEXT_PROTOCOL
  )
}

const GPE_NEXT_PROTOCOL = offsetOf(GPE_FIELDS, 'nextProtocol')
const GENEVE_ETHERTYPE = offsetOf(GENEVE_FIELDS, 'etherType')
const GENEVE_VERSION_MASK = 0xc0
const CARRIED_ETHERTYPES = Object.values(ETHERTYPE_OF_NEXT_PROTOCOL)

/** Returns whether the eight bytes at `at` have the version of either header, and name a known protocol. */
export function resemblesGpeOrGeneve(view: DataView, at: number): boolean {
  const first = view.getUint8(at)
  if ((first & GPE_ZERO_FLAGS) === 0 && view.getUint8(at + GPE_NEXT_PROTOCOL) in ETHERTYPE_OF_NEXT_PROTOCOL) return true
  return (first & GENEVE_VERSION_MASK) === 0 && CARRIED_ETHERTYPES.includes(view.getUint16(at + GENEVE_ETHERTYPE))
}

export const describeGpe: DescribeVarying = (buf, at, end) => {
  const { flags, nextProtocol } = readFields(GPE_FIELDS, buf, at)
  const problems = (flags & GPE_ZERO_FLAGS) === 0 ? {} : { flags: 'the version is not 0, or reserved bits are set' }
  const etherType =
    (flags & GPE_NEXT_PROTOCOL_FLAG) === 0 ? ETHERTYPE_ETHERNET : ETHERTYPE_OF_NEXT_PROTOCOL[nextProtocol]
  return {
    notes: describeFields('VXLAN-GPE', GPE_FIELDS, buf, at, end, problems),
    length: lengthOf(GPE_FIELDS),
    etherType,
  }
}

/** RFC 2784 §2, RFC 2890 §2. */
const GRE_FIELDS = [
  { name: 'flags', bit: 0, bits: 8, show: 'hex', about: 'present: 0x80 checksum, 0x20 key, 0x10 sequence number' },
  { name: 'version', bit: 8, bits: 8, about: '0; PPTP has 1' },
  { ...ETHERTYPE, bit: 16, about: 'what follows: 0x6558 an Ethernet frame, else as in Ethernet' },
] as const satisfies readonly Field[]

/** Each of these flags adds four bytes. */
const GRE_OPTION_FLAGS = [0x80, 0x20, 0x10]

export const describeGre: DescribeVarying = (buf, at, end) => {
  const { flags, etherType } = readFields(GRE_FIELDS, buf, at)
  const fixed = lengthOf(GRE_FIELDS)
  const length = 4 * GRE_OPTION_FLAGS.filter((flag) => (flags & flag) !== 0).length
  const options = { layer: 'GRE', name: 'options', at: at + fixed, length, about: 'the words that the flags announce' }
  const notes = [...describeFields('GRE', GRE_FIELDS, buf, at, end), ...describeOptional(options, buf, end)]
  return { notes, length: fixed + length, etherType }
}

/** LINKTYPE_NFLOG. Attributes follow, each with length and type in the byte order of the capturing host. */
const NFLOG_FIELDS = [
  { name: 'family', bit: 0, bits: 8, about: 'of the logging rule: 2 IPv4, 10 IPv6, 7 bridge, 3 ARP' },
  { name: 'version', bit: 8, bits: 8, about: 'always 0' },
  { name: 'group', bit: 16, bits: 16, about: 'the group of the rule: `log group` of nft, --nflog-group of iptables' },
] as const satisfies readonly Field[]

const NFLOG_ETHERTYPES: Readonly<Record<number, number>> = { 2: ETHERTYPE_IPV4, 3: ETHERTYPE_ARP, 10: ETHERTYPE_IPV6 }
const ATTRIBUTE_HEADER_BYTES = 4
/** The upper bits of a type are flags. */
const ATTRIBUTE_TYPE_MASK = 0x3fff
/** The kernel writes fewer. */
const MAX_ATTRIBUTES = 32
// linux/netfilter/nfnetlink_log.h
const NFULA_PACKET_HDR = 1
const NFULA_PAYLOAD = 9
const NFULA_PREFIX = 10
/** The attributes that hold a 32-bit number in network byte order. */
const NUMBER_ATTRIBUTES: Readonly<Record<number, Pick<Field, 'name' | 'about'>>> = {
  2: { name: 'mark', about: 'the mark of the packet' },
  4: { name: 'inputIndex', about: 'the interface by which it arrived, as `ip link` numbers it' },
  5: { name: 'outputIndex', about: 'the interface by which it leaves, as `ip link` numbers it' },
}

export const describeNflog: DescribeVarying = (buf, at, end) => {
  const view = new DataView(buf.buffer, buf.byteOffset, buf.byteLength)
  const notes = describeFields('NFLOG', NFLOG_FIELDS, buf, at, end)
  let etherType = NFLOG_ETHERTYPES[readFields(NFLOG_FIELDS, buf, at).family]
  let next = at + lengthOf(NFLOG_FIELDS)
  // The type of the first attribute is below 256, which shows the byte order.
  const isLittleEndian = buf[next + 2] !== 0
  for (let count = 0; count < MAX_ATTRIBUTES && next + ATTRIBUTE_HEADER_BYTES <= end; count++) {
    const length = view.getUint16(next, isLittleEndian)
    const type = view.getUint16(next + 2, isLittleEndian) & ATTRIBUTE_TYPE_MASK
    const valueAt = next + ATTRIBUTE_HEADER_BYTES
    const note = { layer: 'NFLOG', at: next, length: ATTRIBUTE_HEADER_BYTES }
    if (type === NFULA_PAYLOAD) {
      notes.push({
        ...note,
        name: 'packet',
        value: String(Math.max(0, length - note.length)),
        about: 'bytes of the logged packet',
      })
      return { notes, length: valueAt - at, etherType }
    }
    if (length < ATTRIBUTE_HEADER_BYTES || next + length > end) break
    // Only a rule of the families bridge and netdev needs the EtherType; it is 0 in packets that the host sends.
    if (type === NFULA_PACKET_HDR && valueAt + 2 <= end) etherType ??= view.getUint16(valueAt)
    const padded = Math.min((length + 3) & ~3, end - next)
    notes.push({ ...note, length: padded, ...describeAttribute(type, buf.subarray(valueAt, next + length)) })
    next += padded
  }
  return { notes, length: next - at }
}

function describeAttribute(type: number, value: Uint8Array): Pick<FieldNote, 'name' | 'value' | 'about'> {
  const known = value.length === 4 ? NUMBER_ATTRIBUTES[type] : undefined
  if (known !== undefined) return { ...known, value: String(Number.parseInt(hexOf(value), 16)) }
  if (type !== NFULA_PREFIX) return { name: 'attribute', value: `type ${type}`, about: 'more that netfilter knows' }
  // The text comes from a file, so only printable ASCII is kept.
  const text = new TextDecoder()
    .decode(value)
    .replace(/\0.*/s, '')
    .replace(/[^ -~]/g, '?')
  return { name: 'prefix', value: text, about: 'the prefix of the logging rule' }
}
