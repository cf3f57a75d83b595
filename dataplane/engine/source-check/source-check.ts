// The outer source must be the address of the lease in which the inner source lies. The kernel's VXLAN accepts frames
// from every host that can reach the port; this engine does not.
import type { DropReason } from '../../drop-reason.ts'
import { encodeForwardingTable, ForwardingTable, NO_ENTRY } from '../../forwarding/forwarding-table.ts'
import type { EngineSettings, SourceCheckMode } from '../../settings.ts'
import type { StepSink } from '../../step.ts'
import type { Prefix } from '../../wire/prefix.ts'
import type { InnerPacket } from '../inner/inner-packet.ts'
import type { OwnSubnets } from '../inner/own-subnets.ts'
import { readAddress } from '../inner/read-address.ts'
import type { RejectedSources } from './rejected-sources.ts'

/** Words of the longest address. */
const WORDS = 4

export class SourceCheck {
  sink: StepSink | null = null
  readonly #mode: SourceCheckMode
  readonly #own: OwnSubnets
  readonly #rejectedSources: RejectedSources
  /** Inner sources that any peer may forward. A table for its lookup alone: nothing is sent by it. */
  readonly #allowed: ForwardingTable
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
    this.#allowed = tableOf(settings.sourceAllow)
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

  #reasonAgainst(id: number, view: DataView, packet: InnerPacket, outerSource: number): DropReason | null {
    if (!this.#own.containsDestination(view, packet)) return 'inner-destination-foreign'
    if (id === 0 && this.#isRemembered(view, packet, outerSource)) return null
    const entry = lookupSource(this.#table, view, packet)
    if (id !== 0 && this.sink !== null) this.#trace(this.sink, id, view, packet, entry)
    const holds = entry !== NO_ENTRY && this.#table.peer(entry) === outerSource
    if (!holds) {
      if (this.#table.peers.indexOf(outerSource) === NO_ENTRY) return 'unknown-peer'
      const admitted = this.#mode === 'peer' || lookupSource(this.#allowed, view, packet) !== NO_ENTRY
      if (!admitted) return 'inner-source-spoofed'
    }
    this.#remember(view, packet, outerSource)
    return null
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

  #trace(sink: StepSink, id: number, view: DataView, packet: InnerPacket, entry: number): void {
    const source = readAddress(view, packet.version, packet.addressesAt)
    const found = entry === NO_ENTRY ? null : this.#table.entry(entry)
    sink.step({ kind: 'source-check', id, source, generation: this.#table.generation, entry: found })
  }
}

function lookupSource(table: ForwardingTable, view: DataView, packet: InnerPacket): number {
  return packet.version === 4
    ? table.lookup(view.getInt32(packet.addressesAt))
    : table.lookupIpv6(view, packet.addressesAt)
}

function tableOf(prefixes: readonly Prefix[]): ForwardingTable {
  const vtep = { underlayAddress: 0, port: 0, mac: 0, vni: 0 }
  const entries = prefixes.map((prefix) => ({ prefix, vtep }))
  return new ForwardingTable(encodeForwardingTable(entries, 0))
}
