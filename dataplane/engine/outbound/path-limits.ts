// The largest inner packet of the path to each peer, where outer datagrams have DF set. The kernel learns a limit from
// ICMP of the underlay and forgets it again (10 minutes, ip-sysctl.rst: mtu_expires). The engine queries it when a send
// was refused, keeps the response by peer, and queries again from time to time, so that it notices when a path has grown.
// While no path has a limit nothing is done per packet.
//
// A super-packet whose segments do not fit gets ICMP too: with smaller segments its sender would never learn the MTU. An IPv4
// packet without DF leaves through a separate socket for the kernel to fragment; the first one is lost, because the limit is
// not known yet. A limit below 576 bytes, or 1280 with IPv6, is not reported, so that forged ICMP cannot slow pods down.
import type { UnderlayPaths } from '../../driver/underlay-socket.ts'
import { type ForwardingTable, NO_ENTRY } from '../../forwarding/forwarding-table.ts'
import type { EngineSettings } from '../../settings.ts'
import * as ipv4 from '../../wire/ipv4.ts'
import * as ipv6 from '../../wire/ipv6.ts'
import { type Counters, cellOf } from '../accounting/counters.ts'
import type { PeerActivity } from '../accounting/peer-activity.ts'

/** For how long a response of the kernel is used, milliseconds. */
export const RECHECK_MS = 5000

const LOWERED = cellOf('path-mtu.lowered')
const RAISED = cellOf('path-mtu.raised')
const IGNORED = cellOf('path-mtu.ignored')

interface Limit {
  /** Largest inner packet that the kernel sends with DF set; may be implausible, even negative. */
  bytes: number
  /** True if it leaves room for what every host must accept. An implausible limit is never advertised. */
  plausible: boolean
  port: number
}

interface PathLimitsOptions {
  /** `null` where DF is clear: no path has a limit. */
  readonly paths: UnderlayPaths | null
  /** Bytes of the tunnel header in front of an inner packet, within UDP. */
  readonly encapBytes: number
  readonly settings: Pick<EngineSettings, 'ipv6Subnet'>
  readonly counters: Counters
  readonly activity: Pick<PeerActivity, 'setLimit' | 'clearLimits'>
  readonly nowMs: () => number
}

export class PathLimits {
  /** Peers whose path has a limit. */
  count = 0
  readonly #options: PathLimitsOptions
  /** By signed peer ID. */
  readonly #limits = new Map<number, Limit>()
  readonly #leastBytes: number
  #recheckDueMs = 0

  constructor(options: PathLimitsOptions) {
    this.#options = options
    this.#leastBytes = options.settings.ipv6Subnet === null ? ipv4.LEAST_MTU_BYTES : ipv6.LEAST_MTU_BYTES
  }

  /** Largest inner packet that reaches the peer in one datagram with DF set, 0 to `mtuBytes`. */
  unfragmented(peer: number, mtuBytes: number): number {
    const limit = this.#limits.get(peer)
    return limit === undefined ? mtuBytes : Math.max(0, Math.min(limit.bytes, mtuBytes))
  }

  /**
   * The MTU that ICMP errors name to senders: never an implausible one. Packets between it and {@link unfragmented} leave
   * with DF clear, for the underlay to fragment.
   */
  advertised(peer: number, mtuBytes: number): number {
    return this.#limits.get(peer)?.plausible ? this.unfragmented(peer, mtuBytes) : mtuBytes
  }

  /**
   * Asks the kernel for the limit of the path to the peer, for an overlay of `mtuBytes`. Returns whether it has changed.
   */
  query(peer: number, port: number, mtuBytes: number): boolean {
    const payload = this.#options.paths?.payloadTo(peer, port) ?? 0
    // Without a response everything stays as it is.
    if (payload <= 0) return false
    const bytes = payload - this.#options.encapBytes
    const before = this.#limits.get(peer)
    if (bytes >= mtuBytes) return before !== undefined && this.#lift(peer)
    if (before?.bytes === bytes) return false
    this.#set(peer, bytes, port)
    if (this.count === 1) this.#recheckDueMs = this.#options.nowMs() + RECHECK_MS
    if (bytes < this.#leastBytes) this.#options.counters.add(IGNORED, 1)
    else this.#options.counters.add(before?.plausible && before.bytes < bytes ? RAISED : LOWERED, 1)
    return true
  }

  #set(peer: number, bytes: number, port: number): void {
    const plausible = bytes >= this.#leastBytes
    this.#limits.set(peer, { bytes, plausible, port })
    this.count = this.#limits.size
    this.#options.activity.setLimit(peer, plausible ? bytes : 0)
  }

  #lift(peer: number): true {
    this.#limits.delete(peer)
    this.count = this.#limits.size
    this.#options.activity.setLimit(peer, 0)
    this.#options.counters.add(RAISED, 1)
    return true
  }

  /** Queries every path with a limit again, once {@link RECHECK_MS} are over. Returns whether any limit has changed. */
  recheck(mtuBytes: number): boolean {
    if (this.count === 0) return false
    const nowMs = this.#options.nowMs()
    if (nowMs < this.#recheckDueMs) return false
    this.#recheckDueMs = nowMs + RECHECK_MS
    let changed = false
    for (const [peer, { port }] of [...this.#limits]) if (this.query(peer, port, mtuBytes)) changed = true
    return changed
  }

  /** Keeps the limits of peers that stay, and writes them into the new table's memory. */
  replaceTable({ peers }: ForwardingTable): void {
    if (this.#options.paths === null) return
    // A worker that died may have left limits in this memory.
    this.#options.activity.clearLimits()
    for (const [peer, { bytes, plausible }] of [...this.#limits]) {
      if (peers.indexOf(peer) === NO_ENTRY) this.#limits.delete(peer)
      else if (plausible) this.#options.activity.setLimit(peer, bytes)
    }
    this.count = this.#limits.size
  }
}
