// Where a packet is on its course.
import type { LinkInfo } from '../../host/ip.ts'
import type { ImaginedPacket } from './course.ts'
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
}

export function isDeparture(next: Departure | Position): next is Departure {
  return 'link' in next
}
