// An imagined packet, and the decisions that it meets in one direction.
import { parseIpAddress, samplePacket, type TunnelName } from '../../../dataplane/index.ts'
import { FAMILY_NAMES } from '../../base/ip-family.ts'
import type { DescribedPacket } from '../../host/packet.ts'

export interface ImaginedPacket
  extends Pick<DescribedPacket, 'family' | 'protocol' | 'state' | 'sourcePort' | 'destinationPort'> {
  /** In the text form of `ip`. */
  readonly source: string
  readonly destination: string
  /** Length of the IP packet; after fragmentation, that of the largest fragment. */
  readonly sizeBytes: number
  /** IPv4: DF is clear. IPv6: the sender fragments. */
  readonly mayFragment: boolean
  /** Kernels that have forwarded the packet so far. Default: 0. */
  readonly hops?: number
  /** True for a datagram of a tunnel, which is not followed through NAT: the peer's engine checks its addresses. */
  readonly isOuter?: true
}

/** A request as it has entered a stack, and as NAT has changed it there. */
export interface RequestTranslation {
  readonly where: string
  readonly before: ImaginedPacket
  readonly after: ImaginedPacket
}

/** The destinations among which NAT chooses, each as `ADDRESS:PORT`. */
export interface EndpointChoice {
  readonly followed: string
  readonly others: readonly string[]
}

/** Returns the packet as the JSON of an answer has it. */
export function packetData(packet: ImaginedPacket) {
  return { ...packet, family: FAMILY_NAMES[packet.family] }
}

export interface Decision {
  /** A host, a pod, or the `link` between two of them. */
  readonly where: string
  /** `route`, `firewall`, `neighbour`, …, or a step of the engine. */
  readonly step: string
  /** `unknown`: the packet may be lost here. `out-of-sight`: it comes from or goes to a place that cannot be read. */
  readonly result: 'passed' | 'stopped' | 'unknown' | 'out-of-sight'
  readonly text: string
  /** The drop reason, where the engine drops the packet. */
  readonly reason?: string
  readonly notes?: readonly string[]
  readonly remedy?: string
}

type Details = Pick<Decision, 'reason' | 'notes' | 'remedy'>

/** Ignores decisions after its end, so that a caller may make several checks before it tests `hasEnded`. */
export class Course {
  readonly decisions: Decision[] = []
  /** The payload of the first tunnel, behind the headers that the kernel writes. */
  frame: { readonly bytes: Uint8Array; readonly encapsulation: TunnelName } | null = null
  hasEnded = false
  /** `null` unless NAT has several destinations for the packet. */
  endpoints: EndpointChoice | null = null
  /** In the order of the request's path. */
  readonly translations: RequestTranslation[]

  /** @param translations for the course of a reply, those of its request */
  constructor(translations: RequestTranslation[] = []) {
    this.translations = translations
  }

  /** Returns the recorders for one step at one place. All return `null`; `stop` and `cannotFollow` end the course. */
  at(where: string, step: string) {
    const recorder = (result: Decision['result'], ends: boolean) => (text: string, details?: Details) => {
      if (!this.hasEnded) this.decisions.push({ where, step, result, text, ...details })
      this.hasEnded ||= ends
      return null
    }
    return {
      pass: recorder('passed', false),
      mayStop: recorder('unknown', false),
      outOfSight: recorder('out-of-sight', false),
      stop: recorder('stopped', true),
      cannotFollow: recorder('unknown', true),
    }
  }
}

/** Returns the number of a valid address in text form. */
export function addressValue(text: string): number | bigint {
  return parseIpAddress(text)!
}

export function imaginedBytes(packet: ImaginedPacket): Uint8Array {
  const addresses = { source: addressValue(packet.source), destination: addressValue(packet.destination) }
  return samplePacket({ ...packet, ...addresses, isReply: packet.state === 'established' })
}

export function forwarded(packet: ImaginedPacket): ImaginedPacket {
  return { ...packet, hops: (packet.hops ?? 0) + 1 }
}

export const IP_HEADER_BYTES = { ipv4: 20, ipv6: 40 } as const

/** Returns the bytes of the IP and the transport header. */
export function headerBytesOf({ family, protocol }: Pick<ImaginedPacket, 'family' | 'protocol'>): number {
  return IP_HEADER_BYTES[family] + { tcp: 20, udp: 8, icmp: 8, ipip: 0 }[protocol]
}

/** Returns a reply of the same size. Linux lets echo replies be fragmented, whatever the request says. */
export function replyTo(packet: ImaginedPacket): ImaginedPacket {
  return {
    ...packet,
    state: 'established',
    source: packet.destination,
    destination: packet.source,
    sourcePort: packet.destinationPort,
    destinationPort: packet.sourcePort,
    mayFragment: packet.mayFragment || packet.protocol === 'icmp',
  }
}
