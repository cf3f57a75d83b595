// Counts how often a packet was sent. `tcpdump -i any` shows one transmission once for each device that it crosses.
import type { Observation } from '../observation.ts'

/** Half of Linux's shortest retransmission timeout, and far more than a packet needs to cross a host. */
const MIN_RETRANSMISSION_GAP_MS = 100

export class Transmissions {
  readonly first: Observation
  /** The latest copy, at any capture point. */
  last: Observation
  count = 1
  wasInTunnel: boolean
  wasOutsideTunnel: boolean
  /** Whether any copy of the latest transmission has a wrong checksum. */
  hasWrongChecksum: boolean
  #counted: Observation

  constructor(packet: Observation) {
    this.first = packet
    this.last = packet
    this.#counted = packet
    this.hasWrongChecksum = packet.wrongChecksum !== null
    this.wasInTunnel = packet.tunnel !== null
    this.wasOutsideTunnel = packet.tunnel === null
  }

  add(packet: Observation): this {
    this.last = packet
    if (packet.tunnel === null) this.wasOutsideTunnel = true
    else this.wasInTunnel = true
    const gapMs = elapsedMs(this.#counted, packet) ?? Infinity
    if (isSamePoint(this.first, packet) && gapMs >= MIN_RETRANSMISSION_GAP_MS) {
      this.count++
      this.#counted = packet
      this.hasWrongChecksum = false
    }
    if (packet.wrongChecksum !== null) this.hasWrongChecksum = true
    return this
  }
}

/** Returns `null` if the capture has no times. */
export function elapsedMs(from: Observation, to: Observation): number | null {
  return from.timeMs === null || to.timeMs === null ? null : to.timeMs - from.timeMs
}

function isSamePoint(a: Observation, b: Observation): boolean {
  return a.device === b.device && a.direction === b.direction && (a.tunnel === null) === (b.tunnel === null)
}
