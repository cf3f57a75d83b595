// The outer source must be the address of a peer, and the inner source must lie behind that peer: in its lease, in a range
// that the host routes through it, or among its own addresses. The kernel's VXLAN accepts frames from every host that can
// reach the port; this engine does not.
import type { DropReason } from '../../drop-reason.ts'
import { type ForwardingTable, NO_ENTRY } from '../../forwarding/forwarding-table.ts'
import { encodePrefixMap, PrefixMap } from '../../forwarding/prefix-map.ts'
import type { EngineSettings, SourceCheckMode } from '../../settings.ts'
import type { StepSink } from '../../step.ts'
import { prefixAround } from '../../wire/prefix.ts'
import type { InnerPacket } from '../inner/inner-packet.ts'
import type { OwnSubnets } from '../inner/own-subnets.ts'
import { readAddress } from '../inner/read-address.ts'
import { NOT_QUOTED, quotedDestinationOf } from './quoted-destination.ts'
import type { RejectedSources } from './rejected-sources.ts'

/** Words of the longest address. */
const WORDS = 4

export class SourceCheck {
  sink: StepSink | null = null
  readonly #mode: SourceCheckMode
  readonly #own: OwnSubnets
  readonly #rejectedSources: RejectedSources
  /** Inner sources that any peer may forward. */
  readonly #allowed: PrefixMap
  #table: ForwardingTable
  /** The last pair that passed passes again until the table changes. Signed, so that nothing is boxed. */
  #lastOuter = 0
  #lastVersion = 0
  readonly #lastInner = new Int32Array(WORDS)

  constructor(
    settings: Pick<EngineSettings, 'sourceCheck' | 'sourceAllow'>,
    own: OwnSubnets,
    table: ForwardingTable,
    rejectedSources: RejectedSources,
  ) {
    this.#mode = settings.sourceCheck
    this.#allowed = new PrefixMap(encodePrefixMap(settings.sourceAllow, [...settings.sourceAllow.keys()]))
    this.#rejectedSources = rejectedSources
    this.#own = own
    this.#table = table
  }

  replaceTable(table: ForwardingTable): void {
    this.#table = table
    this.#lastVersion = 0
  }

  /** `null` when the packet from `outerSource`, a signed peer ID (see peer-addresses.ts), may pass. */
  check(id: number, view: DataView, packet: InnerPacket, outerSource: number): DropReason | null {
    if (this.#mode === 'off') return null
    const reason = this.#reasonAgainst(id, view, packet, outerSource)
    if (reason !== null) this.#rejectedSources.record(view, packet, outerSource, reason)
    return reason
  }

  /**
   * Returns the signed ID of the peer that has sent a packet which passed. Without the check, a port forwarder in front of
   * the node may have replaced the outer source: the inner source then identifies the peer.
   */
  senderOf(view: DataView, packet: InnerPacket, outerSource: number): number {
    if (this.#mode !== 'off' || this.#table.peers.indexOf(outerSource) !== NO_ENTRY) return outerSource
    const entry = lookupIn(this.#table, view, packet.version, packet.addressesAt)
    return entry === NO_ENTRY ? outerSource : this.#table.peer(entry)
  }

  #reasonAgainst(id: number, view: DataView, packet: InnerPacket, outerSource: number): DropReason | null {
    const { version, addressesAt } = packet
    const isForNode =
      this.#own.containsDestination(view, packet) ||
      this.#table.admissions.admitsDestination(view, version, addressesAt + (packet.addressBytes >> 1))
    if (!isForNode) return 'inner-destination-foreign'
    if (id === 0 && this.#isRemembered(view, packet, outerSource)) return null
    if (id !== 0 && this.sink !== null) this.#trace(this.sink, id, view, packet, outerSource)
    if (!this.#isBehind(view, version, addressesAt, outerSource)) {
      if (this.#table.peers.indexOf(outerSource) === NO_ENTRY) return 'unknown-peer'
      const isAllowed = this.#mode === 'peer' || this.#allowed.ownerOf(view, version, addressesAt) !== NO_ENTRY
      // An error is not remembered: other packets from its source must not pass.
      if (!isAllowed) return this.#isErrorOfPath(view, packet, outerSource) ? null : 'inner-source-spoofed'
    }
    this.#remember(view, packet, outerSource)
    return null
  }

  /** Returns whether the address at `at` is one of the peer, or is routed through it. */
  #isBehind(view: DataView, version: number, at: number, peer: number): boolean {
    const entry = lookupIn(this.#table, view, version, at)
    if (entry !== NO_ENTRY && this.#table.peer(entry) === peer) return true
    return this.#admittingRow(view, version, at, peer) !== NO_ENTRY
  }

  #admittingRow(view: DataView, version: number, at: number, peer: number): number {
    const { admissions } = this.#table
    for (let row = admissions.firstRow(view, version, at); row !== NO_ENTRY; row = admissions.nextRow(row)) {
      const entry = admissions.entry(row)
      if (entry !== NO_ENTRY && this.#table.peer(entry) === peer) return row
    }
    return NO_ENTRY
  }

  /** Returns whether the packet is an ICMP error about a packet to an address behind the peer. */
  #isErrorOfPath(view: DataView, packet: InnerPacket, peer: number): boolean {
    const at = quotedDestinationOf(view, packet)
    return at !== NOT_QUOTED && this.#isBehind(view, packet.version, at, peer)
  }

  #isRemembered(view: DataView, packet: InnerPacket, outerSource: number): boolean {
    if (outerSource !== this.#lastOuter || packet.version !== this.#lastVersion) return false
    const words = packet.addressBytes / 8
    for (let word = 0; word < words; word++) {
      if (view.getInt32(packet.addressesAt + word * 4) !== this.#lastInner[word]) return false
    }
    return true
  }

  #remember(view: DataView, packet: InnerPacket, outerSource: number): void {
    this.#lastOuter = outerSource
    this.#lastVersion = packet.version
    const words = packet.addressBytes / 8
    for (let word = 0; word < words; word++) this.#lastInner[word] = view.getInt32(packet.addressesAt + word * 4)
  }

  #trace(sink: StepSink, id: number, view: DataView, packet: InnerPacket, outerSource: number): void {
    const table = this.#table
    const source = readAddress(view, packet.version, packet.addressesAt)
    const entry = lookupIn(table, view, packet.version, packet.addressesAt)
    const row = this.#admittingRow(view, packet.version, packet.addressesAt, outerSource)
    let found = entry === NO_ENTRY ? null : table.entry(entry)
    if (row !== NO_ENTRY) {
      const { vtep } = table.entry(table.admissions.entry(row))
      found = { prefix: prefixAround(source, table.admissions.prefixLength(row)), vtep }
    }
    sink.step({ kind: 'source-check', id, source, generation: table.generation, entry: found })
  }
}

function lookupIn(table: ForwardingTable, view: DataView, version: number, at: number): number {
  return version === 4 ? table.lookup(view.getInt32(at)) : table.lookupIpv6(view, at)
}
