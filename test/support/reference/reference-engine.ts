// The reference engine: one packet at a time, on plain arrays, without state between packets. It does not coalesce,
// batch or share memory; its result for a packet must be that of the fast engine, whatever came before. Segmentation is
// that of resplit.ts. Node A sends, node B receives; both are those of engine-pair.ts.
import type { DropReason } from '../../../dataplane/drop-reason.ts'
import { IPV4_OVERHEAD_BYTES } from '../../../dataplane/encap/overhead.ts'
import * as ethernet from '../../../dataplane/wire/ethernet.ts'
import { readFields } from '../../../dataplane/wire/field.ts'
import { finish, fold, sumWords } from '../../../dataplane/wire/internet-checksum.ts'
import * as ipv4 from '../../../dataplane/wire/ipv4.ts'
import * as ipv6 from '../../../dataplane/wire/ipv6.ts'
import * as tcp from '../../../dataplane/wire/tcp.ts'
import * as udp from '../../../dataplane/wire/udp.ts'
import * as virtioNet from '../../../dataplane/wire/virtio-net.ts'
import * as vxlan from '../../../dataplane/wire/vxlan.ts'
import { type EncapsulationName, NODE_A, NODE_B, VNI } from '../engine/engine-pair.ts'
import { type ChecksumState, ip, ip6, superFromTun, viewOf } from '../engine/packets.ts'
import { packetsOf, pseudoHeaderSum, resplit, withChecksums } from '../engine/resplit.ts'
import { vxlanFrame } from '../wire/vxlan-frame.ts'
import { referenceAnswer } from './reference-answer.ts'
import { type Inspected, inspect } from './reference-inspect.ts'

/** The required result for one packet: dropped for a reason, or forwarded as these packets. */
export interface Outcome {
  readonly reason: DropReason | null
  /** Packets to count: a super-packet is the packets it stands for, also when it is dropped. */
  readonly packets: number
  readonly bytes: number
  readonly out: readonly Uint8Array[]
  /** ECN bits of the outer header. */
  readonly outerEcn?: number
  /** The ICMP answer to the pod. */
  readonly answer?: Uint8Array | null
  /** The result for an inbound transport checksum that is verified. */
  readonly checksum?: ChecksumState
}

/** Longest headers of a super-packet that is segmented: the limit of the engine's memory for headers. */
const LONGEST_HEADERS = 120

const dropped = (reason: DropReason, bytes: number, packets = 1): Outcome => ({ reason, packets, bytes, out: [] })

/** Returns a test for whether an address is in the /24 or the /64 of a node. */
function subnetTest(node: typeof NODE_A): (version: number, address: bigint) => boolean {
  const ipv4Network = BigInt(ip(node.subnet)) >> 8n
  const ipv6Network = ip6(node.ipv6Subnet) >> 64n
  return (version, address) => (version === 4 ? address >> 8n === ipv4Network : address >> 64n === ipv6Network)
}

const isOfA = subnetTest(NODE_A)
const isOfB = subnetTest(NODE_B)

const mtuOf = (encapsulation: EncapsulationName): number => 1500 - IPV4_OVERHEAD_BYTES[encapsulation]

/** The result of node A for a read from its TUN, virtio-net header first; its only peer is node B. */
export function referenceOutbound(read: Uint8Array, encapsulation: EncapsulationName): Outcome {
  const bytes = read.slice(virtioNet.HEADER_LEN)
  const packet = inspect(bytes)
  if (typeof packet === 'string') return dropped(packet, bytes.length)
  const vnet = readFields(virtioNet.FIELDS, read, 0)
  const gsoType = vnet.gsoType & ~virtioNet.GSO_ECN
  const fault =
    gsoType === virtioNet.GSO_NONE ? faultOfPlainPacket(vnet, packet) : faultOfSuperPacket(vnet, packet, bytes.length)
  const isSuper = gsoType !== virtioNet.GSO_NONE && fault !== 'vnet-inconsistent'
  const packets = isSuper ? Math.ceil((bytes.length - packet.headerBytes) / vnet.gsoSize) : 1
  const refuse = (reason: DropReason) => dropped(reason, bytes.length + (packets - 1) * packet.headerBytes, packets)
  if (isLinkLocalOrMulticast(packet)) return refuse('link-local-or-multicast')
  if (fault !== null) return refuse(fault)
  const refuseAndAnswer = (reason: DropReason): Outcome => {
    return { ...refuse(reason), answer: referenceAnswer(bytes, packet, reason, mtuOf(encapsulation)) }
  }
  if (!isOfB(packet.version, packet.destination)) return refuseAndAnswer('no-route')
  const size = isSuper ? packet.headerBytes + vnet.gsoSize : packet.length
  if (size > mtuOf(encapsulation) && !packet.mayFragment) return refuseAndAnswer('too-big')
  let whole: Uint8Array = bytes.subarray(0, packet.length)
  if (encapsulation === 'udp') {
    if (packet.ttl <= 1) return refuseAndAnswer('ttl-expired')
    whole = withOneHopLess(whole, packet)
  }
  const out = isSuper
    ? resplit({ vnet: { ...vnet, flags: virtioNet.FLAG_NEEDS_CSUM, gsoType }, packet: whole })
    : [completed(whole, vnet)]
  const total = out.reduce((sum, segment) => sum + segment.length, 0)
  // CE is not copied outside: the underlay sees an ECN-capable packet.
  const outerEcn = (packet.tos & 3) === 3 ? 2 : packet.tos & 3
  const frames = encapsulation === 'udp' ? out : out.map((segment) => vxlanFrame(segment))
  return { reason: null, packets: out.length, bytes: total, out: frames, outerEcn }
}

type Vnet = virtioNet.VirtioNetHeader

function isLinkLocalOrMulticast({ version, destination }: Inspected): boolean {
  if (version === 6) return destination >> 120n === 0xffn || destination >> 118n === 0xfe80n >> 6n
  return destination >> 28n >= 0xen || destination >> 16n === 0xa9fen
}

function faultOfPlainPacket(vnet: Vnet, packet: Inspected): DropReason | null {
  if ((vnet.flags & virtioNet.FLAG_NEEDS_CSUM) === 0) return null
  const field = vnet.checksumStart + vnet.checksumOffset
  return vnet.checksumStart < packet.ipBytes || field + 2 > packet.length ? 'vnet-inconsistent' : null
}

function faultOfSuperPacket(vnet: Vnet, packet: Inspected, length: number): DropReason | null {
  const gsoType = vnet.gsoType & ~virtioNet.GSO_ECN
  const right: Record<string, number> = {
    '4 6': virtioNet.GSO_TCPV4,
    '6 6': virtioNet.GSO_TCPV6,
    '4 17': virtioNet.GSO_UDP_L4,
    '6 17': virtioNet.GSO_UDP_L4,
  }
  const isConsistent =
    gsoType === right[`${packet.version} ${packet.protocol}`] &&
    vnet.gsoSize > 0 &&
    packet.headerBytes > 0 &&
    packet.length === length &&
    packet.length > packet.headerBytes
  if (!isConsistent) return 'vnet-inconsistent'
  return packet.headerBytes > LONGEST_HEADERS ? 'headers-too-long' : null
}

/** Completes a partial checksum where the virtio-net header requests it. */
function completed(packet: Uint8Array, vnet: Vnet): Uint8Array {
  if ((vnet.flags & virtioNet.FLAG_NEEDS_CSUM) === 0) return packet
  const checksum = finish(sumWords(packet, vnet.checksumStart, packet.length))
  const isUdp = vnet.checksumOffset === udp.CHECKSUM_OFFSET
  const done = packet.slice()
  viewOf(done).setUint16(vnet.checksumStart + vnet.checksumOffset, checksum || (isUdp ? 0xffff : 0))
  return done
}

/** Updates the IPv4 header checksum with the TTL: a wrong one stays wrong by the same difference. */
function withOneHopLess(packet: Uint8Array, { version, ttl }: Inspected): Uint8Array {
  const next = packet.slice()
  const view = viewOf(next)
  if (version === 6) ipv6.setHopLimit(view, 0, ttl - 1)
  else {
    ipv4.setTtl(view, 0, ttl - 1)
    const checksum = fold(ipv4.getChecksum(view, 0) + 0x0100)
    ipv4.setChecksum(view, 0, checksum === 0xffff ? 0 : checksum)
  }
  return next
}

/** A datagram as the kernel delivers it to node B. */
export interface Arriving {
  readonly bytes: Uint8Array
  /** Underlay address of the sender. */
  readonly from: string
  readonly tos: number
  /** Segment size of a merged GRO batch, or of a kernel's inner super-packet; 0 for neither. */
  readonly segmentSize: number
}

/** The results of node B for a datagram, one for each frame in it. Its only peer is node A. */
export function referenceInbound(datagram: Arriving, encapsulation: EncapsulationName): Outcome[] {
  const { bytes, segmentSize } = datagram
  if (bytes.length === 0) return [] // a probe
  const inner = inspect(bytes.subarray(headersOf(encapsulation)))
  const fills = typeof inner !== 'string' && inner.length === bytes.length - headersOf(encapsulation)
  if (segmentSize === 0 || segmentSize >= bytes.length || fills) return [frameOutcome(datagram, encapsulation)]
  const outcomes: Outcome[] = []
  for (let at = 0; at < bytes.length; at += segmentSize) {
    const frame = { ...datagram, bytes: bytes.subarray(at, at + segmentSize), segmentSize: 0 }
    outcomes.push(frameOutcome(frame, encapsulation))
  }
  return outcomes
}

const headersOf = (encapsulation: EncapsulationName): number =>
  encapsulation === 'udp' ? 0 : vxlan.HEADER_LEN + ethernet.HEADER_LEN

function frameOutcome({ bytes, from, tos, segmentSize }: Arriving, encapsulation: EncapsulationName): Outcome {
  const behind = bytes.subarray(headersOf(encapsulation))
  const packet = inspect(behind)
  const mtu = mtuOf(encapsulation)
  const refuse = (reason: DropReason): Outcome => {
    if (typeof packet === 'string' || packet.headerBytes === 0) return dropped(reason, bytes.length)
    const inner = behind.slice(0, packet.length)
    if (checksumOf(inner, packet, segmentSize, mtu) !== 'partial') return dropped(reason, bytes.length)
    return dropped(reason, bytes.length, countOf(inner, packet, segmentSize, mtu))
  }
  const fault = encapsulation === 'udp' ? null : faultOfVxlan(bytes)
  if (fault !== null) return refuse(fault)
  if (typeof packet === 'string') return refuse(packet)
  if (packet.version === 4 && fold(sumWords(behind, 0, packet.optionsEnd)) !== 0xffff) return refuse('bad-checksum')
  if (!isOfB(packet.version, packet.destination)) return refuse('inner-destination-foreign')
  if (from !== NODE_A.underlay) return refuse('unknown-peer')
  if (!isOfA(packet.version, packet.source) && !isErrorAboutA(behind, packet)) return refuse('inner-source-spoofed')
  let whole = marked(behind.subarray(0, packet.length), packet, tos & 3)
  if (whole === null) return refuse('ecn-illegal')
  if (encapsulation === 'udp') {
    if (packet.ttl <= 1) return refuse('ttl-expired')
    whole = withOneHopLess(whole, packet)
  }
  const checksum = packet.headerBytes === 0 ? 'unused' : checksumOf(whole, packet, segmentSize, mtu)
  if (checksum !== 'partial') return { reason: null, packets: 1, bytes: bytes.length, out: [whole], checksum }
  const out = finished(whole, packet, segmentSize, mtu)
  return { reason: null, packets: countOf(whole, packet, segmentSize, mtu), bytes: bytes.length, out, checksum }
}

/** Returns whether the packet is an ICMP error, not a redirect, that quotes the IP header of a packet to node A. */
function isErrorAboutA(bytes: Uint8Array, { version, protocol, ipBytes, length }: Inspected): boolean {
  const icmp = bytes.subarray(ipBytes, length)
  const quoted = icmp.subarray(8)
  if (quoted.length < (version === 4 ? 20 : 40) || quoted[0]! >> 4 !== version) return false
  const view = viewOf(quoted)
  if (version === 6) return protocol === 58 && icmp[0]! < 128 && isOfA(6, view.getBigUint64(24) << 64n)
  const isFragment = (viewOf(bytes).getUint16(6) & ~ipv4.DONT_FRAGMENT) !== 0
  return protocol === 1 && !isFragment && [3, 4, 11, 12].includes(icmp[0]!) && isOfA(4, BigInt(view.getUint32(16)))
}

function faultOfVxlan(bytes: Uint8Array): DropReason | null {
  if (bytes.length < headersOf('vxlan')) return 'vxlan-short'
  const tunnel = readFields(vxlan.FIELDS, bytes, 0)
  if ((tunnel.flags & vxlan.FLAG_VNI_VALID) === 0) return 'vxlan-no-vni'
  if (tunnel.vni !== VNI) return 'vni-unknown'
  if (tunnel.flags !== vxlan.FLAG_VNI_VALID || tunnel.reserved1 + tunnel.reserved2 > 0) return 'vxlan-reserved-bits'
  const link = readFields(ethernet.FIELDS, bytes, vxlan.HEADER_LEN)
  if (link.destination !== NODE_B.mac) return 'inner-destination-mac'
  const isGroup = Math.floor(link.source / 2 ** 40) % 2 === 1
  if (isGroup || link.source === 0 || link.source === NODE_B.mac) return 'inner-source-mac'
  const versions: Record<number, number> = { [ethernet.ETHERTYPE_IPV4]: 4, [ethernet.ETHERTYPE_IPV6]: 6 }
  const version = versions[link.etherType]
  if (version === undefined) return 'inner-ethertype'
  const first = bytes[headersOf('vxlan')]
  if (first === undefined) return 'truncated'
  return first >> 4 === version ? null : 'bad-version'
}

/** RFC 6040 section 4.2, a row for each inner mark: the result for each outer mark. */
const ECN_TABLE: readonly (readonly (number | null)[])[] = [
  // outer Not-ECT, ECT(1), ECT(0), CE
  [0, 0, 0, null],
  [1, 1, 1, 3],
  [2, 1, 2, 3],
  [3, 3, 3, 3],
]

/** The packet with its congestion mark; null when the combination is illegal. */
function marked(packet: Uint8Array, { version, tos, optionsEnd }: Inspected, outer: number): Uint8Array | null {
  const ecn = ECN_TABLE[tos & 3]![outer]!
  if (ecn === null) return null
  const next = packet.slice()
  const view = viewOf(next)
  if (version === 6) ipv6.setTrafficClass(view, 0, (tos & ~3) | ecn)
  else if (ecn !== (tos & 3)) {
    ipv4.setTos(view, 0, (tos & ~3) | ecn)
    ipv4.setChecksum(view, 0, 0)
    ipv4.setChecksum(view, 0, finish(sumWords(next, 0, optionsEnd)))
  }
  return next
}

/** What the pod's stack sees of a partial checksum or super-packet: the checksum complete, the packet segmented. */
function finished(packet: Uint8Array, facts: Inspected, segmentSize: number, mtu: number): readonly Uint8Array[] {
  const isTcp = facts.protocol === ipv4.PROTOCOL_TCP
  const isSuper =
    isOverlong(packet, facts, segmentSize, mtu) || (isTcp && segmentSize === 0 && isPushedData(packet, facts))
  if (!isSuper || (!isTcp && segmentSize === 0)) return [withChecksums(packet)]
  const gsoSize = segmentSize > 0 ? segmentSize : LEAST_MTU[facts.version]! - facts.headerBytes
  return packet.length - facts.headerBytes > gsoSize
    ? packetsOf(superFromTun(packet, gsoSize))
    : [withChecksums(packet)]
}

function isOverlong(packet: Uint8Array, facts: Inspected, segmentSize: number, mtu: number): boolean {
  const hasSegmentSize = facts.protocol === ipv4.PROTOCOL_UDP && segmentSize > 0
  return packet.length > mtu || (hasSegmentSize && packet.length - facts.headerBytes > segmentSize)
}

const LEAST_MTU: Readonly<Record<number, number>> = { 4: 576, 6: 1280 }

/** Returns whether a TCP packet has PSH, no SYN, RST or URG, and no more options than timestamps take. */
function isPushedData(packet: Uint8Array, { version, ipBytes, headerBytes }: Inspected): boolean {
  const flags = tcp.getFlags(viewOf(packet), ipBytes)
  const isUsual = (flags & (tcp.FLAG_SYN | tcp.FLAG_RST | tcp.FLAG_URG)) === 0
  return (flags & tcp.FLAG_PSH) !== 0 && isUsual && headerBytes <= (version === 4 ? 52 : 72)
}

/** Packets that one with a partial checksum counts as: TCP without a segment size as if its segments filled the MTU. */
function countOf(packet: Uint8Array, facts: Inspected, segmentSize: number, mtu: number): number {
  if (facts.protocol !== ipv4.PROTOCOL_TCP || segmentSize > 0) return finished(packet, facts, segmentSize, mtu).length
  return Math.max(1, Math.ceil((packet.length - facts.headerBytes) / (mtu - facts.headerBytes)))
}

/** A checksum is partial if it equals the pseudo-header sum. If it is also correct, the packet's length decides. */
function checksumOf(packet: Uint8Array, facts: Inspected, segmentSize: number, mtu: number): ChecksumState {
  const { version, protocol, ipBytes } = facts
  const pseudo = pseudoHeaderSum(packet, protocol, ipBytes)
  const view = viewOf(packet)
  const isUdp = protocol === ipv4.PROTOCOL_UDP
  const stored = isUdp ? udp.getChecksum(view, ipBytes) : tcp.getChecksum(view, ipBytes)
  if (isUdp && stored === 0) return version === 4 ? 'unused' : 'bad'
  if (stored === fold(pseudo) && isOverlong(packet, facts, segmentSize, mtu)) return 'partial'
  if (fold(sumWords(packet, ipBytes, packet.length, pseudo)) === 0xffff) return 'good'
  return stored === fold(pseudo) ? 'partial' : 'bad'
}
