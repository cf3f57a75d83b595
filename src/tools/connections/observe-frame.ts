// Reduces a dissected frame to what the verdict of a connection needs.

import { type CapturedPacket, recordedFields } from '../capture/captured-packet.ts'
import {
  announcedLength,
  type Frame,
  fieldValue,
  type Header,
  isIpHeader,
  omitsLength,
} from '../capture/dissect/frame.ts'
import { headerTitle } from '../capture/dissect/header-text.ts'
import { isOfKind } from '../capture/header-kinds.ts'
import { tcpFlagNames } from '../capture/packet-summary.ts'
import {
  type IcmpErrorMessage,
  MAX_WIRE_PACKET_BYTES,
  millisecondsOfNs,
  type Observation,
  opaqueUdpMessage,
  type PacketEnds,
  type PacketMessage,
  type Sighting,
  usesDnsPort,
} from './observation.ts'

interface IpPacket extends PacketEnds {
  readonly ip: Header
  readonly transport: Header | undefined
}

/** By type, or type and code (RFC 792, RFC 1812 §5.2.7.1, RFC 4443). */
const ICMP_MEANINGS: Readonly<Record<string, IcmpErrorMessage['error'] | 'request' | 'reply'>> = {
  'ICMP 0': 'reply',
  'ICMP 3': 'unreachable',
  'ICMP 3 3': 'port-unreachable',
  'ICMP 3 4': 'too-big',
  'ICMP 3 9': 'prohibited',
  'ICMP 3 10': 'prohibited',
  'ICMP 3 13': 'prohibited',
  'ICMP 8': 'request',
  'ICMP 11 0': 'time-exceeded',
  'ICMPv6 1': 'unreachable',
  'ICMPv6 1 1': 'prohibited',
  'ICMPv6 1 4': 'port-unreachable',
  'ICMPv6 2': 'too-big',
  'ICMPv6 3 0': 'time-exceeded',
  'ICMPv6 128': 'request',
  'ICMPv6 129': 'reply',
}

/** PACKET_OUTGOING of packet(7). */
const OUTGOING = '4'
const ARP_REPLY = '2'
/** The QR bit in the first byte of the flags (RFC 1035 §4.1.1). */
const DNS_RESPONSE_FLAG = 0x80
/** The RCODE in the second byte. */
const DNS_CODE_MASK = 0x0f
const DNS_FAILURES: Readonly<Record<number, string>> = { 2: 'SERVFAIL', 5: 'REFUSED' }
const ONLY_RUN = { number: 1, filter: 'unknown' } as const

/** Returns `null` for a frame that holds neither IP nor ARP. */
export function observeFrame(
  frame: Frame,
  headers: readonly Header[],
  sighting: Sighting,
  number: number,
): Observation | null {
  const own = headers.filter(({ side }) => side !== 'quoted')
  const packets = ipPackets(own)
  const arp = own.find((header) => isOfKind(header, 'arp'))
  const { run, timeMs, node, device, direction, dropReason } = sighting
  const tunnel = packets.length > (arp === undefined ? 1 : 0) ? endpointsOf(packets[0]!) : null
  const wrongChecksum = wrongChecksumOf(own)
  // A literal takes far less memory than the result of a spread.
  const observation = ({ source, destination }: PacketEnds, message: PacketMessage): Observation => {
    return {
      run,
      timeMs,
      node,
      device,
      direction,
      dropReason,
      number,
      tunnel,
      wrongChecksum,
      source,
      destination,
      message,
    }
  }
  if (arp !== undefined) {
    const source = { host: fieldValue(arp, 'senderAddress'), port: null }
    const destination = { host: fieldValue(arp, 'targetAddress'), port: null }
    const isResponse = fieldValue(arp, 'operation') === ARP_REPLY
    const id = isResponse ? source.host : destination.host
    return observation({ source, destination }, { kind: 'arp', isResponse, id })
  }
  const inner = packets.at(-1)
  if (inner === undefined) return null
  return observation(inner, messageOf(inner, frame, headers))
}

/** Reads time and capture point from the record of a capture file, and from the header that `tcpdump -i any` adds. */
export function sightingOf(captured: CapturedPacket | null, headers: readonly Header[]): Sighting {
  const timeNs = captured?.timeNs ?? null
  const timeMs = timeNs === null ? null : millisecondsOfNs(timeNs)
  const run = ONLY_RUN
  if (captured?.interfaceName && recordedFields(captured).has('step')) {
    // `trace --pcapng` names an interface NODE:DEVICE.
    const device = captured.interfaceName
    const node = device.slice(0, device.lastIndexOf(':'))
    const dropReason = recordedFields(captured).get('reason') ?? undefined
    return { run, timeMs, node, device, direction: captured.direction === 'inbound' ? 'in' : 'out', dropReason }
  }
  const cooked = headers.find((header) => isOfKind(header, 'cooked'))
  if (cooked === undefined) return { run, timeMs, device: captured?.interfaceName ?? null, direction: null }
  const index = fieldValue(cooked, 'interfaceIndex')
  const direction = fieldValue(cooked, 'packetType') === OUTGOING ? 'out' : 'in'
  return { run, timeMs, device: index === '' ? null : `interface ${index}`, direction }
}

/** Returns the IP packets that lie inside each other, the outermost first. */
function ipPackets(headers: readonly Header[]): IpPacket[] {
  return headers.flatMap((ip, index) => {
    if (!isIpHeader(ip) || fieldValue(ip, 'destination') === '') return []
    const next = headers.slice(index + 1).find((header) => !isOfKind(header, 'ip-extension'))
    const isWhole = isOfKind(next, 'transport', 'icmp') && fieldValue(next!, 'checksum') !== ''
    const endpoint = (name: keyof PacketEnds) => ({
      host: fieldValue(ip, name),
      port: (next && fieldValue(next, `${name}Port`)) || null,
    })
    const transport = isWhole ? next : undefined
    return { ip, transport, source: endpoint('source'), destination: endpoint('destination') }
  })
}

/** Leaves out the headers, because observations stay in memory. */
function endpointsOf({ source, destination }: IpPacket): PacketEnds {
  return { source, destination }
}

function messageOf(packet: IpPacket, frame: Frame, headers: readonly Header[]): PacketMessage {
  const { ip, transport } = packet
  if (transport === undefined) return { kind: 'other' }
  const field = (name: string) => Number(fieldValue(transport, name))
  const end = omitsLength(ip) ? (frame.wireLength ?? frame.bytes.length) : ip.at + announcedLength(ip)
  const bytes = end - transport.at
  if (transport.layer === 'TCP') {
    const flags = tcpFlagNames(field('flags'))
    const acknowledgment = flags.includes('ACK') ? field('acknowledgment') : null
    const payloadBytes = bytes - 4 * field('headerWords')
    return {
      kind: 'tcp',
      flags,
      sequence: field('sequence'),
      acknowledgment,
      payloadBytes,
      hasZeroWindow: field('window') === 0,
    }
  }
  if (transport.layer === 'UDP') {
    const [idHigh, idLow, flags, code = 0] = frame.bytes.subarray(transport.at + transport.length)
    if (!usesDnsPort(packet) || flags === undefined) return opaqueUdpMessage(packet, bytes - transport.length)
    return {
      kind: 'dns',
      isResponse: (flags & DNS_RESPONSE_FLAG) !== 0,
      id: `${idHigh} ${idLow}`,
      failure: DNS_FAILURES[code & DNS_CODE_MASK],
    }
  }
  const type = `${transport.layer} ${field('type')}`
  const meaning = ICMP_MEANINGS[`${type} ${field('code')}`] ?? ICMP_MEANINGS[type]
  if (meaning === undefined) return { kind: 'other' }
  if (meaning === 'request' || meaning === 'reply') {
    return { kind: 'echo', isResponse: meaning === 'reply', id: `${field('identifier')} ${field('sequence')}`, bytes }
  }
  const quoted = ipPackets(headers.filter(({ side }) => side === 'quoted')).map(endpointsOf)
  return {
    kind: 'icmp-error',
    error: meaning,
    target: quoted[0]?.destination ?? null,
    mtu: field('mtu') || null,
    quoted,
  }
}

function wrongChecksumOf(headers: readonly Header[]): string | null {
  if (headers.some((header) => isIpHeader(header) && announcedLength(header) > MAX_WIRE_PACKET_BYTES)) return null
  // A sender that offloads the checksum of the IPv4 header, as Windows does, leaves it zero.
  const wrong = headers.find(({ fields }) =>
    fields.some(({ name, problem, value }) => name === 'checksum' && problem !== undefined && Number(value) > 0),
  )
  return wrong === undefined ? null : headerTitle(wrong)
}
