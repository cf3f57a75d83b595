// Reads from the bytes of a frame what the verdict of a connection needs.

import { arp, icmpv4, icmpv6, link, tcp, udp } from '../../../dataplane/headers.ts'
import { formatIpv4, type Layer } from '../../../dataplane/index.ts'
import { sanitize } from '../../base/text.ts'
import { type CapturedPacket, recordedFields } from '../capture/capture-format.ts'
import {
  destinationHost,
  echoKind,
  type FrameLayout,
  fixedHeaderBytes,
  hasPorts,
  hasTcpValues,
  hopLimit,
  type IpLayout,
  sourceHost,
} from '../capture/values/layout.ts'
import { tcpFlagNames } from '../capture/values/value-names.ts'
import {
  type CaptureRun,
  type IcmpErrorMessage,
  millisecondsOfNs,
  type Observation,
  opaqueUdpMessage,
  type PacketEnds,
  type PacketMessage,
  type Sighting,
  type TcpMessage,
} from './observation.ts'

/** An observation that its source may still complete, until it enters a table. */
export type DraftObservation = { -readonly [Field in keyof Observation]: Observation[Field] }

type IcmpErrorRow = readonly [type: number, code: number | 'any', error: IcmpErrorMessage['error']]

/** The first row that matches counts (RFC 792, RFC 1812 §5.2.7.1). */
const ICMPV4_ERRORS: readonly IcmpErrorRow[] = [
  [icmpv4.TYPE_UNREACHABLE, 3, 'port-unreachable'],
  [icmpv4.TYPE_UNREACHABLE, icmpv4.CODE_FRAGMENTATION_NEEDED, 'too-big'],
  [icmpv4.TYPE_UNREACHABLE, 9, 'prohibited'],
  [icmpv4.TYPE_UNREACHABLE, 10, 'prohibited'],
  [icmpv4.TYPE_UNREACHABLE, 13, 'prohibited'],
  [icmpv4.TYPE_UNREACHABLE, 'any', 'unreachable'],
  [icmpv4.TYPE_TIME_EXCEEDED, 0, 'time-exceeded'],
]
/** RFC 4443. */
const ICMPV6_ERRORS: readonly IcmpErrorRow[] = [
  [icmpv6.TYPE_UNREACHABLE, 1, 'prohibited'],
  [icmpv6.TYPE_UNREACHABLE, 4, 'port-unreachable'],
  [icmpv6.TYPE_UNREACHABLE, 'any', 'unreachable'],
  [icmpv6.TYPE_PACKET_TOO_BIG, 'any', 'too-big'],
  [icmpv6.TYPE_TIME_EXCEEDED, 0, 'time-exceeded'],
]

/** The default limit of traceroute, tracepath and mtr. Other packets start with a TTL of 64 or more. */
const MAX_PROBE_TTL = 30
const DNS_PORT = 53
const MAX_NAME_CHARACTERS = 253
/** A DNS message begins with 16 bits of ID and 16 bits of flags (RFC 1035 §4.1.1). */
const DNS_ID_AND_FLAGS_BYTES = 4
const DNS_HEADER_BYTES = 12
const DNS_ANSWER_COUNT_OFFSET = 6
const DNS_TYPES = { a: 1, aaaa: 28 }
const DNS_RESPONSE_FLAG = 0x8000
const DNS_TRUNCATED_FLAG = 0x0200
const DNS_CODE_MASK = 0x000f
const DNS_FAILURES: Readonly<Record<number, string>> = { 2: 'SERVFAIL', 5: 'REFUSED' }
/** Holds the timestamp of an NTP request. */
const DIGEST_BYTES = 48
/** Behind the identifier. */
const ECHO_SEQUENCE_OFFSET = icmpv4.HEADER_LEN - 2
const ONLY_RUN: CaptureRun = { number: 1, filter: 'unknown' }
const OTHER: PacketMessage = { kind: 'other' }
const MAX_DEVICE_NAMES = 10_000
/** By interface index. Two references to one string are compared at once. */
const DEVICE_NAMES = new Map<number, string>()

/** Returns `null` for a frame that holds neither IP nor ARP. */
export function observeFrame(layout: FrameLayout, sighting: Sighting, number: number): DraftObservation | null {
  const { view, packets, arpAt } = layout
  if (arpAt === null && packets.length === 0) return null
  const inner = packets[packets.length - 1]!
  const ends = arpAt === null ? endsOf(view, inner) : arpEnds(view, arpAt)
  // A literal with all fields is far faster and smaller than the result of a spread.
  return {
    run: sighting.run,
    timeMs: sighting.timeMs,
    node: sighting.node,
    device: sighting.device,
    direction: sighting.direction,
    isForOtherMac: sighting.isForOtherMac,
    dropReason: sighting.dropReason,
    number,
    tunnel: packets.length > (arpAt === null ? 1 : 0) ? endsOf(view, packets[0]!) : null,
    wrongChecksum: layout.wrongChecksum,
    source: ends.source,
    destination: ends.destination,
    message: arpAt === null ? messageOf(layout, inner, ends) : arpMessage(view, arpAt, ends),
    isAtSender: false,
  }
}

/** Reads time and capture point from the record of a capture file, and from the header that `tcpdump -i any` adds. */
export function sightingOf(captured: CapturedPacket | null, first: Layer, layout: FrameLayout): Sighting {
  const timeNs = captured?.timeNs ?? null
  const timeMs = timeNs === null ? null : millisecondsOfNs(timeNs)
  const run = ONLY_RUN
  if (captured?.interfaceName && recordedFields(captured).has('step')) {
    // `trace --pcapng` names an interface NODE:DEVICE.
    const device = captured.interfaceName
    const node = device.slice(0, device.lastIndexOf(':'))
    const dropReason = recordedFields(captured).get('reason')
    return { run, timeMs, node, device, direction: captured.direction === 'inbound' ? 'in' : 'out', dropReason }
  }
  return (
    cookedSighting(timeMs, first, layout) ?? { run, timeMs, device: captured?.interfaceName ?? null, direction: null }
  )
}

/** Returns `null` unless the frame has the header of `tcpdump -i any`, and IP or ARP behind it. */
export function cookedSighting(timeMs: number | null, first: Layer, layout: FrameLayout): Sighting | null {
  const { view, start, packets, arpAt } = layout
  if ((first !== 'sll' && first !== 'sll2') || (packets.length === 0 && arpAt === null)) return null
  const device = first === 'sll2' ? deviceName(link.getSll2InterfaceIndex(view, start)) : null
  const isOutgoing = first === 'sll2' ? link.isSll2Outgoing(view, start) : link.isSllOutgoing(view, start)
  const isForOtherMac = first === 'sll2' && link.isSll2ForOtherMac(view, start)
  return { run: ONLY_RUN, timeMs, device, direction: isOutgoing ? 'out' : 'in', isForOtherMac }
}

export function deviceName(index: number): string {
  const known = DEVICE_NAMES.get(index)
  if (known !== undefined) return known
  const name = `interface ${index}`
  if (DEVICE_NAMES.size < MAX_DEVICE_NAMES) DEVICE_NAMES.set(index, name)
  return name
}

function endsOf(view: DataView, packet: IpLayout): PacketEnds {
  const at = hasPorts(packet) ? packet.transportAt : null
  return {
    source: { host: sourceHost(view, packet), port: at === null ? null : `${udp.getSourcePort(view, at)}` },
    destination: {
      host: destinationHost(view, packet),
      port: at === null ? null : `${udp.getDestinationPort(view, at)}`,
    },
  }
}

function arpEnds(view: DataView, at: number): PacketEnds {
  return {
    source: { host: formatIpv4(arp.getSenderAddress(view, at)), port: null },
    destination: { host: formatIpv4(arp.getTargetAddress(view, at)), port: null },
  }
}

function arpMessage(view: DataView, at: number, { source, destination }: PacketEnds): PacketMessage {
  const isResponse = arp.getOperation(view, at) === arp.OPERATION_REPLY
  return { kind: 'arp', isResponse, id: isResponse ? source.host : destination.host }
}

function messageOf(layout: FrameLayout, packet: IpLayout, ends: PacketEnds): PacketMessage {
  const { transport, transportHeaderBytes } = packet
  if (hasTcpValues(packet)) return tcpMessageAt(layout.view, packet.transportAt, packet.end)
  if (transport === null || transportHeaderBytes < fixedHeaderBytes(transport)) return OTHER
  return transport === 'UDP' ? udpMessage(layout, packet, ends) : icmpMessage(layout, packet)
}

/** `end` is that of the IP packet. */
export function tcpMessageAt(view: DataView, at: number, end: number): TcpMessage {
  const flags = tcp.getFlags(view, at)
  const headerBytes = tcp.getHeaderBytes(view, at)
  return {
    kind: 'tcp',
    flags: tcpFlagNames(flags),
    sequence: tcp.getSequence(view, at),
    acknowledgment: (flags & tcp.FLAG_ACK) === 0 ? null : tcp.getAcknowledgment(view, at),
    payloadBytes: end - at - headerBytes,
    headerBytes,
    mssBytes: (flags & tcp.FLAG_SYN) === 0 ? undefined : tcp.getMss(view, at),
    hasZeroWindow: tcp.getWindow(view, at) === 0,
  }
}

/** Returns `undefined` if the bytes were not captured. Segmentation and fragmentation keep the first bytes together. */
function digestOf({ view, limit }: FrameLayout, start: number, end: number): number | undefined {
  const stop = Math.min(end, start + DIGEST_BYTES)
  if (stop > limit) return undefined
  let digest = 0
  for (let at = start; at < stop; at++) digest = (Math.imul(digest, 31) + view.getUint8(at)) | 0
  return digest
}

function udpMessage(layout: FrameLayout, { transportAt: at, end }: IpLayout, ends: PacketEnds): PacketMessage {
  const { view, limit } = layout
  const payloadAt = at + udp.HEADER_LEN
  const isDns = udp.getSourcePort(view, at) === DNS_PORT || udp.getDestinationPort(view, at) === DNS_PORT
  const digest = digestOf(layout, payloadAt, end)
  if (!isDns || Math.min(end, limit) - payloadAt < DNS_ID_AND_FLAGS_BYTES)
    return opaqueUdpMessage(ends, end - payloadAt, digest)
  const idAndFlags = view.getInt32(payloadAt)
  const isResponse = (idAndFlags & DNS_RESPONSE_FLAG) !== 0
  const failure = DNS_FAILURES[idAndFlags & DNS_CODE_MASK]
  const question = addressQuestionAt(view, payloadAt + DNS_HEADER_BYTES, Math.min(end, limit))
  const message = {
    kind: 'dns',
    isResponse,
    id: `${idAndFlags >>> 16}`,
    failure,
    digest,
    name: question?.name,
  } as const
  if (!isResponse || question === null || failure !== undefined || idAndFlags & DNS_TRUNCATED_FLAG) return message
  const hasAddress = view.getUint16(payloadAt + DNS_ANSWER_COUNT_OFFSET) > 0
  // Many names that work have no IPv6 address.
  return hasAddress || question.type === DNS_TYPES.a ? { ...message, hasAddress } : message
}

/** A name is a series of labels, each behind its length, and ends with an empty one. Its type follows (RFC 1035 §4.1.2). */
function addressQuestionAt(view: DataView, nameAt: number, end: number): { name: string; type: number } | null {
  const labels: Uint8Array[] = []
  let at = nameAt
  while (at < end && view.getUint8(at) !== 0) {
    const next = Math.min(at + 1 + view.getUint8(at), end)
    labels.push(new Uint8Array(view.buffer, view.byteOffset + at + 1, next - at - 1))
    at = next
  }
  const typeAt = at + 1
  const type = typeAt + Uint16Array.BYTES_PER_ELEMENT <= end ? view.getUint16(typeAt) : 0
  if (type !== DNS_TYPES.a && type !== DNS_TYPES.aaaa) return null
  const name = labels.map((label) => String.fromCharCode(...label)).join('.')
  return { name: sanitize(name.toLowerCase(), MAX_NAME_CHARACTERS), type }
}

function icmpMessage(layout: FrameLayout, packet: IpLayout): PacketMessage {
  const { view } = layout
  const { version, transportAt: at, end } = packet
  const echo = echoKind(view, packet)
  if (echo !== null) {
    const id = `${icmpv4.getIdentifier(view, at)} ${icmpv4.getSequence(view, at)}`
    const digest = digestOf(layout, at + ECHO_SEQUENCE_OFFSET, end)
    return { kind: 'echo', isResponse: echo === 'reply', id, bytes: end - at, digest }
  }
  const row = (version === 4 ? ICMPV4_ERRORS : ICMPV6_ERRORS).find(
    ([type, code]) => type === icmpv4.getType(view, at) && (code === 'any' || code === icmpv4.getCode(view, at)),
  )
  if (row === undefined) return OTHER
  const [, , error] = row
  const mtu = version === 4 ? icmpv4.getMtu(view, at) : icmpv6.getMtu(view, at)
  const quoted = layout.quoted.map((quote) => endsOf(view, quote))
  const target = quoted[0]?.destination ?? null
  const isClosedPort = error === 'port-unreachable' && target?.host === sourceHost(view, packet)
  const endsTraceroute = isClosedPort && hopLimit(view, layout.quoted[0]!) <= MAX_PROBE_TTL
  return { kind: 'icmp-error', error, target, mtu: error === 'too-big' && mtu > 0 ? mtu : null, quoted, endsTraceroute }
}
