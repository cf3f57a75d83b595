// What rules can read of a packet, as the numbers that the kernel compares, and logic with a third value: `undefined`
// stands for "not known" everywhere in this folder.

import { formatAddress, parseIpAddress } from '../../../../dataplane/index.ts'
import type { IpFamily } from '../../../base/ip-family.ts'
import type { DescribedPacket } from '../../packet.ts'

export type Truth = boolean | undefined

/** Returns the opposite if `isNegated`. */
export function negated(truth: Truth, isNegated: boolean): Truth {
  return truth === undefined ? undefined : truth !== isNegated
}

export function anyOf(truths: readonly Truth[]): Truth {
  return truths.includes(true) || (truths.includes(undefined) ? undefined : false)
}

export function allOf(truths: readonly Truth[]): Truth {
  return !truths.includes(false) && (truths.includes(undefined) ? undefined : true)
}

/** Names that programs print in place of numbers. */
export type Symbols = Readonly<Record<string, bigint>>

/** IANA's protocol numbers. The name of 4 differs between distributions. */
export const PROTOCOLS = { icmp: 1n, ipencap: 4n, ipv4: 4n, tcp: 6n, udp: 17n, icmpv6: 58n, 'ipv6-icmp': 58n } as const
/** NFPROTO_* of linux/netfilter.h. */
export const NETFILTER_FAMILIES = { ipv4: 2n, ipv6: 10n } as const
/** NF_CT_STATE_* of linux/netfilter/nf_conntrack_common.h. */
export const CT_STATES = { invalid: 1n, established: 2n, related: 4n, new: 8n, untracked: 64n } as const
/** IPS_* of linux/netfilter/nf_conntrack_common.h. */
export const CT_STATUS = { snat: 16n, dnat: 32n } as const
/** IP_CT_DIR_* of linux/netfilter/nf_conntrack_tuple_common.h. */
export const CT_DIRECTIONS = { original: 0n, reply: 1n } as const
/** RFC 9293 §3.1. */
export const TCP_FLAGS = { fin: 1n, syn: 2n, rst: 4n, psh: 8n, ack: 16n, urg: 32n, ecn: 64n, cwr: 128n } as const
/** RTN_* of linux/rtnetlink.h. */
export const ADDRESS_TYPES = { unicast: 1n, local: 2n, broadcast: 3n, anycast: 4n, multicast: 5n } as const
/** RFC 792, RFC 4443 §4. */
export const ECHO_TYPES = {
  ipv4: { 'echo-request': 8n, 'echo-reply': 0n },
  ipv6: { 'echo-request': 128n, 'echo-reply': 129n },
} as const
/** RFC 4861 §4.3, §4.4. */
export const NEIGHBOUR_TYPES = { 'nd-neighbor-solicit': 135n, 'nd-neighbor-advert': 136n } as const

export interface PacketFields {
  readonly family: bigint
  readonly protocol: bigint
  readonly source: bigint | undefined
  readonly destination: bigint | undefined
  readonly sourceType: bigint | undefined
  readonly destinationType: bigint
  readonly sourcePort: bigint | undefined
  readonly destinationPort: bigint | undefined
  readonly tcpFlags: bigint
  readonly icmpType: bigint
  readonly vni: bigint | undefined
  readonly innerDestination: bigint | undefined
  /** Empty for a packet of this host. */
  readonly inputDevice: string | undefined
  /** Empty before routing, and for a packet to this host. */
  readonly outputDevice: string | undefined
  readonly hasReversePath: Truth
  readonly mark: bigint | undefined
  /** `invalid` until connection tracking has seen the packet. */
  readonly ctState: bigint
  /** Only the bits of {@link CT_STATUS}. */
  readonly ctStatus: bigint
  readonly ctMark: bigint | undefined
  readonly ctDirection: bigint
  /** The destination of the request before NAT; unknown in a reply. */
  readonly ctDestination: bigint | undefined
}

/** Returns the fields of a packet before the first hook. */
export function fieldsOf(packet: DescribedPacket): PacketFields {
  const { family, direction, protocol, sourcePort, neighbour, original, restored } = packet
  const isNew = packet.state === 'new'
  const firstFlags = isNew ? TCP_FLAGS.syn : TCP_FLAGS.syn | TCP_FLAGS.ack
  const echoType = ECHO_TYPES[family][isNew ? 'echo-request' : 'echo-reply']
  const { destination, destinationPort, destinationType } = destinationFields(
    original ?? {
      destination: packet.destination,
      destinationPort: packet.destinationPort,
      isLocal: direction === 'input',
    },
  )
  return {
    family: NETFILTER_FAMILIES[family],
    protocol:
      PROTOCOLS[protocol === 'ipip' ? 'ipencap' : protocol === 'icmp' && family === 'ipv6' ? 'icmpv6' : protocol],
    source: numberOf(packet.source ?? ''),
    destination,
    destinationPort,
    destinationType,
    sourceType: ADDRESS_TYPES[direction === 'output' ? 'local' : 'unicast'],
    sourcePort: sourcePort === undefined ? undefined : BigInt(sourcePort),
    tcpFlags: packet.isOpen ? TCP_FLAGS.ack : firstFlags,
    icmpType: neighbour === undefined ? echoType : NEIGHBOUR_TYPES[`nd-neighbor-${neighbour}`],
    vni: packet.vni === undefined ? undefined : BigInt(packet.vni),
    innerDestination: protocol === 'ipip' ? numberOf(packet.innerDestination ?? '') : undefined,
    inputDevice: direction === 'output' ? '' : packet.inputDevice,
    outputDevice: direction === 'output' ? packet.outputDevice : '',
    hasReversePath: packet.hasReversePath,
    mark: 0n,
    ctState: neighbour === undefined ? CT_STATES.invalid : CT_STATES.untracked,
    // A reply is translated in the opposite direction of its request.
    ctStatus: isNew ? 0n : (original ? CT_STATUS.snat : 0n) | (restored ? CT_STATUS.dnat : 0n),
    ctMark: isNew && !packet.isOpen ? 0n : undefined,
    ctDirection: CT_DIRECTIONS[isNew ? 'original' : 'reply'],
    ctDestination: isNew ? destination : undefined,
  }
}

export type DestinationFields = Pick<PacketFields, 'destination' | 'destinationPort' | 'destinationType'>

export function destinationFields({
  destination = '',
  destinationPort,
  isLocal,
}: Pick<DescribedPacket, 'destination' | 'destinationPort'> & { readonly isLocal: boolean }): DestinationFields {
  const address = numberOf(destination)
  const remoteType = address !== undefined && address >> 28n === 0xen ? 'multicast' : 'unicast' // 224.0.0.0/4
  return {
    destination: address,
    destinationPort: destinationPort === undefined ? undefined : BigInt(destinationPort),
    destinationType: ADDRESS_TYPES[isLocal ? 'local' : remoteType],
  }
}

/** Returns whether the packet belongs to a tracked connection. */
export function isTracked({ ctState }: PacketFields): boolean {
  return ctState !== CT_STATES.invalid && ctState !== CT_STATES.untracked
}

/** Returns the change by `notrack`, which has no effect after connection tracking. */
export function untrack(fields: PacketFields): Partial<PacketFields> {
  return isTracked(fields) ? {} : { ctState: CT_STATES.untracked }
}

/** Parses a decimal or hexadecimal number, an address, or one of the symbols. */
export function numberOf(text: string, symbols: Symbols = {}): bigint | undefined {
  if (/^(\d+|0x[\da-f]+)$/i.test(text)) return BigInt(text)
  const address = parseIpAddress(text)
  if (address !== null) return BigInt(address)
  return Object.hasOwn(symbols, text.toLowerCase()) ? symbols[text.toLowerCase()] : undefined
}

export function addressText(address: bigint, family: IpFamily): string {
  return formatAddress(family === 'ipv4' ? Number(address) : address)
}

/** Returns the netmask of a prefix whose address is in text form. */
export function netmaskOf(address: string, length: number): bigint {
  return -1n << BigInt((address.includes(':') ? 128 : 32) - length)
}

type Operand = bigint | undefined

/** Returns whether `low ≤ value ≤ high`. */
export function isBetween(value: Operand, low: Operand, high: Operand): Truth {
  return value === undefined || low === undefined || high === undefined ? undefined : low <= value && value <= high
}

/** Returns whether `value & mask` is `wanted`. */
export function hasBits(value: Operand, mask: Operand, wanted: Operand): Truth {
  return value === undefined || mask === undefined || wanted === undefined ? undefined : (value & mask) === wanted
}

/** Returns the union of bits. */
export function unionOf(bits: readonly Operand[]): Operand {
  return bits.reduce((all, one) => (all === undefined || one === undefined ? undefined : all | one), 0n)
}

/** Returns whether a device has that name, which may end with the program's wildcard. */
export function isDevice(device: string | undefined, name: string, wildcard: '+' | '*'): Truth {
  if (device === undefined) return undefined
  return name.endsWith(wildcard) ? device.startsWith(name.slice(0, -1)) : device === name
}
