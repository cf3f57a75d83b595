// Where a packet is on its path.
import type { LinkInfo } from '../../host/ip.ts'
import type { RouteDecision } from '../../host/routes/route-lookup.ts'
import type { ImaginedPacket } from './packet.ts'
import type { PacketPath } from './path.ts'
import type { Stack } from './stack.ts'

/** A packet in a stack, before it is routed. */
export interface Position {
  readonly stack: Stack
  readonly packet: ImaginedPacket
  /** Absent for a packet that this stack sends. */
  readonly inputDevice?: string | undefined
  readonly boundDevice?: string | undefined
}

/** A packet that leaves a stack. */
export interface Departure {
  readonly stack: Stack
  readonly packet: ImaginedPacket
  readonly link: LinkInfo
  /** The gateway, or the destination on the link itself. */
  readonly nextHop: string
  /** The route that has chosen the link. */
  readonly route?: RouteDecision
}

/** A packet that an overlay device has encapsulated. */
export interface InTunnel {
  readonly outer: ImaginedPacket
  readonly boundDevice?: string | undefined
  /** True if the ends must exchange a handshake before the packet is sent. */
  readonly needsHandshake?: boolean
  /** Hands the outer packet, which a stack has accepted, to its overlay device. Returns `null` if the path has ended. */
  leave(path: PacketPath, stack: Stack): Position | null
}

export function isDeparture(next: Departure | Position): next is Departure {
  return 'link' in next
}
