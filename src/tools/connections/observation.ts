// What the verdict of a connection needs to know about a packet. Both its bytes and tcpdump's text provide this.
import { WIREGUARD_PORTS } from '../../config/backends/wireguard.ts'
import { SHARED_DOMAIN } from '../../names/stable-range.ts'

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
  readonly headerBytes?: number
  /** Of a SYN: the largest segment that its sender accepts. */
  readonly mssBytes?: number | undefined
  /** The receive buffer of the sender is full. */
  readonly hasZeroWindow: boolean
}

/** A request, or the response with the same `id`. */
export interface ExchangeMessage {
  readonly kind: 'echo' | 'dns' | 'arp' | 'handshake'
  readonly isResponse: boolean
  readonly id: string
  /** The length of an echo message. */
  readonly bytes?: number
  /** A hash of bytes that NAT leaves alone, as it may not leave the ID of a ping. */
  readonly digest?: number | undefined
  /** The code of a DNS response by which the server fails or refuses to look the name up. */
  readonly failure?: string | undefined
  /** The name for which a DNS message seeks an address, in lower case. */
  readonly name?: string | undefined
  /** Present if a DNS response has an address, or says that the name has no IPv4 address. */
  readonly hasAddress?: boolean | undefined
}

export interface IcmpErrorMessage {
  readonly kind: 'icmp-error'
  readonly error: 'prohibited' | 'port-unreachable' | 'unreachable' | 'too-big' | 'time-exceeded'
  /** The destination of the packet that caused the error; `null` if tcpdump does not print it. */
  readonly target: PacketEnd | null
  readonly mtu: number | null
  /** The ends of that packet, and of the packet in it if it is a tunnel packet. Absent in tcpdump's text. */
  readonly quoted?: readonly PacketEnds[]
  /** The destination itself reports a closed port for a packet with a low TTL, which is how a traceroute ends. */
  readonly endsTraceroute?: boolean
}

export type PacketMessage =
  | TcpMessage
  | ExchangeMessage
  | IcmpErrorMessage
  | { readonly kind: 'datagram'; readonly bytes?: number; readonly digest?: number | undefined }
  | { readonly kind: 'other' }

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
  /** Present if the run captures on all devices of nodes that can be read. */
  readonly scope?: CaptureScope | undefined
}

export interface CaptureScope {
  /** Returns whether the packet may begin a connection. Those of a node's own sockets are left out. */
  includes(packet: Observation): boolean
  /** For an arriving packet. `due`: it must be seen to leave. `none`: it may be for the node. `hidden`: by the filter. */
  nextSighting(packet: Observation): 'due' | 'none' | 'hidden'
  /** Returns whether the packet leaves a node for one of its pods. */
  isAtPod(packet: Observation): boolean
}

/** When and where a packet was captured. */
export interface Sighting {
  readonly run: CaptureRun
  /** Only differences within one run have a meaning. */
  readonly timeMs: number | null
  readonly device: string | null
  readonly direction: 'in' | 'out' | null
  /** Absent in a capture that does not name its nodes. */
  readonly node?: string | undefined
  /** The frame has another destination MAC than the device. Only the port of a bridge accepts such a frame. */
  readonly isForOtherMac?: boolean | undefined
  /** The reason for which the daemon of that node dropped the packet. */
  readonly dropReason?: string | undefined
}

/** The endpoints and the message are those of the innermost packet. */
export interface Observation extends Sighting, PacketEnds {
  readonly number: number
  readonly message: PacketMessage
  /** The endpoints of the outermost packet; `null` without a tunnel. */
  readonly tunnel: PacketEnds | null
  /** The header whose checksum is wrong for another reason than offload, such as `outer UDP`. */
  readonly wrongChecksum: string | null
  /** Of an arriving datagram: its copy that leaves. That is part of another connection if NAT changes the port of DNS. */
  readonly leftAs?: Observation
  /** The packet comes straight from its pod, so no earlier packet was lost on the way to the capture point. */
  readonly isAtSender?: boolean
}

/** The default ports of flannel's WireGuard devices. */
export const HANDSHAKE_PORTS: readonly (string | null)[] = Object.values(WIREGUARD_PORTS).map(String)
const INITIATION_BYTES = 148
const HANDSHAKE_RESPONSE_BYTES = 92

/** Recognises WireGuard's handshake by port and length, because tcpdump prints no more of it. */
export function opaqueUdpMessage(
  { source, destination }: PacketEnds,
  payloadBytes: number,
  digest?: number,
): PacketMessage {
  const isRequest = payloadBytes === INITIATION_BYTES && HANDSHAKE_PORTS.includes(destination.port)
  const isResponse = payloadBytes === HANDSHAKE_RESPONSE_BYTES && HANDSHAKE_PORTS.includes(source.port)
  if (isRequest || isResponse) return { kind: 'handshake', isResponse, id: '', digest }
  return { kind: 'datagram', bytes: payloadBytes, digest }
}

/** The node diverts such a request, and holds it for 3 s if the name is unknown. */
export function isForSharedName({ message }: Observation): boolean {
  return message.kind === 'dns' && `${message.name}.`.includes(`.${SHARED_DOMAIN}.`)
}

export function usesDnsPort({ source, destination }: PacketEnds): boolean {
  return [source, destination].some(({ port }) => port === '53' || port === 'domain')
}

/** `10.244.2.2 port 80`. */
export function hostAndPort({ host, port }: PacketEnd): string {
  return port === null ? host : `${host} port ${port}`
}

/** `from 10.244.1.2 to 10.244.2.2 port 80`. */
export function fromTo({ source, destination }: PacketEnds): string {
  return `from ${source.host} to ${hostAndPort(destination)}`
}

export function endsKey(source: PacketEnd, destination: PacketEnd): string {
  return [source.host, source.port, destination.host, destination.port].join(' ')
}

/** Returns `null` if the capture has no times. */
export function elapsedMs(from: Pick<Sighting, 'timeMs'>, to: Pick<Sighting, 'timeMs'>): number | null {
  return from.timeMs === null || to.timeMs === null ? null : to.timeMs - from.timeMs
}

export function millisecondsOfNs(timeNs: bigint): number {
  return Number(timeNs / 1000n) / 1000
}

export function isSameEnd(a: PacketEnd, b: PacketEnd): boolean {
  return a.host === b.host && a.port === b.port
}

export function isSamePoint(a: Observation, b: Observation): boolean {
  const isSameDevice = a.node === b.node && a.device === b.device
  return isSameDevice && a.direction === b.direction && (a.tunnel === null) === (b.tunnel === null)
}

/** Returns what a pcap-filter(7) expression may hide. A direction, a length or a header field selects a part of a connection. */
export function filterScope(expression: string): CaptureRun['filter'] {
  return /\b(src|dst|len|less|greater)\b|\[/.test(expression) ? 'one-way' : 'both-ways'
}
