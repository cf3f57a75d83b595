// Packets as lists of headers: read from recorded bytes, made for an imagined packet, and added by a tunnel.

import { ethernet, icmpv4, vxlan } from '../../../../dataplane/headers.ts'
import { describeLayers, udp, wireguard } from '../../../../dataplane/index.ts'
import { familyOf } from '../../../base/ip-family.ts'
import { ENCAPSULATIONS } from '../../../config/encapsulations.ts'
import { firstValue, summarizePacket } from '../../capture/packet-summary.ts'
import type { CapturedBytes } from '../../trace/packet-trace.ts'
import { headerBytesOf, type ImaginedPacket, IP_HEADER_BYTES } from '../packet.ts'
import type { DeviceTunnel, HopHeader } from './hop.ts'

type IpHeader = Extract<HopHeader, { layer: 'ipv4' | 'ipv6' }>

/** The default of Linux, which a tunnel also gives to its outer header. */
export const FIRST_TTL = 64
const WORD_BYTES = 4
/** WireGuard's header and its tag are equally long, and it pads a packet to a multiple of as much. */
const WIREGUARD_BLOCK_BYTES = wireguard.DATA_OVERHEAD_BYTES / 2

export function ethernetHeader(part: HopHeader['part'], source: string | null, destination: string | null): HopHeader {
  return { layer: 'ethernet', part, bytes: ethernet.HEADER_LEN, source, destination }
}

function ipHeader(part: HopHeader['part'], source: string, destination: string, ttl: number | null): IpHeader {
  const layer = familyOf(source)
  return { layer, part, bytes: IP_HEADER_BYTES[layer], source, destination, ttl }
}

export function ipOf(headers: readonly HopHeader[]): IpHeader | undefined {
  return headers.find((header): header is IpHeader => header.layer === 'ipv4' || header.layer === 'ipv6')
}

/** Adds `change` to the TTL of the outermost IP header. */
export function withTtlChanged(headers: readonly HopHeader[], change: number): HopHeader[] {
  const ip = ipOf(headers)
  return headers.map((header) => (header === ip && ip.ttl !== null ? { ...ip, ttl: ip.ttl + change } : header))
}

/** Gives the outermost packet the addresses, ports and length that NAT or fragmentation have left it with. */
export function withFieldsOf(headers: readonly HopHeader[], packet: ImaginedPacket): HopHeader[] {
  const { source, destination, sourcePort, destinationPort, sizeBytes } = packet
  const excessBytes = Math.max(0, lengthOf(headers) - sizeBytes)
  return headers.map((header, index): HopHeader => {
    if (header === ipOf(headers)) return { ...header, source, destination } as IpHeader
    if (index === headers.length - 1 && header.bytes > excessBytes && !('sourcePort' in header)) {
      return { ...header, bytes: header.bytes - excessBytes }
    }
    // `why` only assumes the source port of a tunnel.
    const isTransport = index === 1 && header.part === 'packet' && 'sourcePort' in header
    return isTransport
      ? { ...header, sourcePort: sourcePort ?? null, destinationPort: destinationPort ?? null }
      : header
  })
}

function lengthOf(headers: readonly HopHeader[]): number {
  return headers.reduce((sum, { bytes }) => sum + bytes, 0)
}

function withData(headers: readonly HopHeader[], totalBytes: number): HopHeader[] {
  const bytes = totalBytes - lengthOf(headers)
  return bytes > 0 ? [...headers, { layer: 'data', part: 'packet', bytes }] : [...headers]
}

/** Returns the packet as its sender writes it. */
export function imaginedHeaders(packet: ImaginedPacket): HopHeader[] {
  const { protocol, sourcePort = null, destinationPort = null } = packet
  const ip = ipHeader('packet', packet.source, packet.destination, FIRST_TTL)
  const shared = { part: 'packet', bytes: headerBytesOf({ family: ip.layer, protocol }) - ip.bytes } as const
  const transport: HopHeader =
    protocol === 'tcp' || protocol === 'udp'
      ? { ...shared, layer: protocol, sourcePort, destinationPort }
      : { ...shared, layer: 'icmp' }
  return withData([ip, transport], packet.sizeBytes)
}

/** Accepts any bytes: what is no IP packet counts as data. Options and extensions count as part of the IP header. */
export function recordedHeaders(packet: Pick<CapturedBytes, 'bytes' | 'length'> | null): HopHeader[] {
  const summary = summarizePacket(packet)
  if (packet === null || summary === null) return withData([], packet?.length ?? 0)
  const { source, destination, protocol, sourcePort, destinationPort } = summary
  const family = familyOf(source)
  const notes = describeLayers(packet.bytes, 0, packet.bytes.length, family)
  const ttl = family === 'ipv4' ? firstValue(notes, 'IPv4', 'ttl') : firstValue(notes, 'IPv6', 'hopLimit')
  const ip = ipHeader('packet', source, destination, ttl === null ? null : Number(ttl))
  const transportAt = notes.find(({ layer }) => layer === protocol)!.at
  if (transportAt === 0) return withData([ip], packet.length)
  const ports = { part: 'packet', sourcePort, destinationPort } as const
  const transport: HopHeader =
    protocol === 'TCP'
      ? { ...ports, layer: 'tcp', bytes: WORD_BYTES * Number(firstValue(notes, protocol, 'headerWords')) }
      : protocol === 'UDP'
        ? { ...ports, layer: 'udp', bytes: udp.HEADER_LEN }
        : { part: 'packet', layer: 'icmp', bytes: icmpv4.HEADER_LEN }
  return withData([{ ...ip, bytes: transportAt }, transport], packet.length)
}

/** The fields of a tunnel's headers. The last three matter for VXLAN only. */
export interface Envelope {
  readonly source: string
  readonly destination: string
  readonly ttl: number | null
  readonly sourcePort: number | null
  readonly destinationPort: number
  readonly vni: number
  readonly sourceMac: string | null
  readonly destinationMac: string | null
}

export type VxlanFields = Pick<Envelope, 'vni' | 'sourceMac' | 'destinationMac'>

export function recordedVxlan({ bytes }: Pick<CapturedBytes, 'bytes'>): VxlanFields {
  const notes = describeLayers(bytes, 0, bytes.length, 'vxlan')
  return {
    vni: Number(firstValue(notes, 'VXLAN', 'vni')),
    sourceMac: firstValue(notes, 'Ethernet', 'source'),
    destinationMac: firstValue(notes, 'Ethernet', 'destination'),
  }
}

/** Returns the packet as the underlay carries it. `mtuBytes` is that of the tunnel device, and limits WireGuard's padding. */
export function encapsulated(
  packet: readonly HopHeader[],
  encapsulation: DeviceTunnel['encapsulation'],
  envelope: Envelope,
  mtuBytes = Infinity,
): HopHeader[] {
  const { source, destination, ttl, sourcePort, destinationPort, vni } = envelope
  const part = 'tunnel'
  const byLayer = {
    udp: { layer: 'udp', part, bytes: udp.HEADER_LEN, sourcePort, destinationPort },
    vxlan: { layer: 'vxlan', part, bytes: vxlan.HEADER_LEN, vni },
    ethernet: ethernetHeader(part, envelope.sourceMac, envelope.destinationMac),
    wireguard: { layer: 'wireguard', part, bytes: WIREGUARD_BLOCK_BYTES },
  } as const
  const { headers, nextHop } = ENCAPSULATIONS[encapsulation]
  const outer = [ipHeader(part, source, destination, ttl), ...headers.map((layer) => byLayer[layer])]
  if (nextHop !== 'key') return [...outer, ...packet]
  const bytes = lengthOf(packet)
  const padded = Math.min(Math.ceil(bytes / WIREGUARD_BLOCK_BYTES) * WIREGUARD_BLOCK_BYTES, Math.max(mtuBytes, bytes))
  return [...outer, { layer: 'encrypted', part: 'packet', bytes: padded + WIREGUARD_BLOCK_BYTES }]
}
