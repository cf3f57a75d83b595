// What the verdict of a capture needs to know about a packet. Both its bytes and tcpdump's text provide this.
import { WIREGUARD_PORTS } from '../../config/backends/wireguard.ts'

export interface PacketEnd {
  /** An address, or the name that tcpdump printed for it. */
  readonly host: string
  /** A number or the name of a service; `null` for a protocol without ports. */
  readonly port: string | null
}

export interface TcpMessage {
  readonly kind: 'tcp'
  readonly flags: readonly string[]
  /** tcpdump omits it in a segment without data. */
  readonly sequence: number | null
  readonly acknowledgment: number | null
  readonly payloadBytes: number
}

/** A request, or the response with the same `id`. */
export interface ExchangeMessage {
  readonly kind: 'echo' | 'dns' | 'arp' | 'handshake'
  readonly isResponse: boolean
  readonly id: string
  /** The length of an echo message. */
  readonly bytes?: number
}

export interface IcmpErrorMessage {
  readonly kind: 'icmp-error'
  readonly error: 'prohibited' | 'port-unreachable' | 'unreachable' | 'too-big' | 'time-exceeded'
  /** The destination of the packet that caused the error; `null` if tcpdump does not print it. */
  readonly target: PacketEnd | null
  readonly mtu: number | null
}

export type PacketMessage = TcpMessage | ExchangeMessage | IcmpErrorMessage | { readonly kind: 'other' }

export interface PacketEnds {
  readonly source: PacketEnd
  readonly destination: PacketEnd
}

/** One run of a capture program. Pasted text can hold several, often of different hosts. */
export interface CaptureRun {
  /** Position in the input, from 1. */
  readonly number: number
  /** `unknown` unless the input shows the command. */
  readonly filter: 'one-way' | 'both-ways' | 'unknown'
}

/** When and where a packet was captured. */
export interface Sighting {
  readonly run: CaptureRun
  /** Only differences within one run have a meaning. */
  readonly timeMs: number | null
  readonly device: string | null
  readonly direction: 'in' | 'out' | null
}

/** The endpoints and the message are those of the innermost packet. */
export interface Observation extends Sighting, PacketEnds {
  readonly number: number
  readonly message: PacketMessage
  /** The endpoints of the outermost packet; `null` without a tunnel. */
  readonly tunnel: PacketEnds | null
  /** The header whose checksum is wrong for another reason than offload, such as `outer UDP`. */
  readonly wrongChecksum: string | null
}

/** A longer packet may be the result of coalescing (GRO), which leaves stale checksums. */
export const MAX_WIRE_PACKET_BYTES = 1500

/** The default ports of flannel's WireGuard devices. */
export const HANDSHAKE_PORTS: readonly (string | null)[] = Object.values(WIREGUARD_PORTS).map(String)
const INITIATION_BYTES = 148
const HANDSHAKE_RESPONSE_BYTES = 92

/** Recognises WireGuard's handshake by port and length, because tcpdump prints no more of it. */
export function opaqueUdpMessage({ source, destination }: PacketEnds, payloadBytes: number): PacketMessage {
  const isRequest = payloadBytes === INITIATION_BYTES && HANDSHAKE_PORTS.includes(destination.port)
  const isResponse = payloadBytes === HANDSHAKE_RESPONSE_BYTES && HANDSHAKE_PORTS.includes(source.port)
  return isRequest || isResponse ? { kind: 'handshake', isResponse, id: '' } : { kind: 'other' }
}

export function usesDnsPort({ source, destination }: PacketEnds): boolean {
  return [source, destination].some(({ port }) => port === '53' || port === 'domain')
}

/** `10.244.2.2 port 80`. */
export function hostAndPort({ host, port }: PacketEnd): string {
  return port === null ? host : `${host} port ${port}`
}
