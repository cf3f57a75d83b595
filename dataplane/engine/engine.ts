// The engine: both directions, the table they share, and the sink for their steps. It uses no store, no logger and no
// timer; its owner calls `outbound()` when the TUN is readable and `inbound()` when the socket is.
import { encodeForwardingTable, ForwardingTable } from '../forwarding/forwarding-table.ts'
import type { Direction, StepSink } from '../step.ts'
import { activityMemory, PeerActivity } from './accounting/peer-activity.ts'
import { dropLogMemory } from './flight-recorder/drop-log.ts'
import { DropRecorder } from './flight-recorder/drop-recorder.ts'
import { Inbound } from './inbound/inbound.ts'
import { type EngineOptions, TURN_PACKETS } from './options.ts'
import { Outbound } from './outbound/outbound.ts'
import type { OutboundWait } from './outbound/wait.ts'
import { IPV4_PEER_ADDRESSES, type PeerAddresses } from './source-check/peer-addresses.ts'
import type { RejectedSources } from './source-check/rejected-sources.ts'

/** Packet memory that an engine reserves, rounded up: slots, areas and iovecs. */
export const ENGINE_MEMORY_BYTES = 2560 * 1024

export class Engine {
  readonly #outbound: Outbound
  readonly #inbound: Inbound
  readonly #activity: PeerActivity
  readonly #peerAddresses: PeerAddresses
  readonly #drops: DropRecorder
  #table = new ForwardingTable(encodeForwardingTable([], 0))
  #movedPackets = 0

  /** `wait` lets outbound packets wait in a backlog. Without it they leave in the order of their arrival. */
  constructor(options: EngineOptions, wait: OutboundWait | null = null) {
    const { nowMs, receiver = options.socket, peerAddresses = IPV4_PEER_ADDRESSES } = options
    this.#peerAddresses = peerAddresses
    this.#activity = new PeerActivity(nowMs, this.#table)
    const shared = { ...options, receiver, peerAddresses, table: this.#table, activity: this.#activity }
    this.#drops = new DropRecorder(options.dropLog ?? dropLogMemory(), shared)
    this.#outbound = new Outbound({ ...shared, drops: this.#drops }, wait)
    this.#inbound = new Inbound({ ...shared, drops: this.#drops })
  }

  get table(): ForwardingTable {
    return this.#table
  }

  /**
   * Forwards by this table from the next packet on, and counts the traffic of its peers in `activity` (see
   * peer-activity.ts). Never called while a direction runs: both are on one thread.
   */
  replaceTable(encoded: SharedArrayBuffer, activity?: SharedArrayBuffer): void {
    this.#table = new ForwardingTable(encoded)
    this.#peerAddresses.replaceTable(this.#table)
    this.#activity.replaceTable(this.#table, activity ?? activityMemory(this.#table.peers.count))
    this.#drops.table = this.#table
    this.#outbound.replaceTable(this.#table)
    this.#inbound.replaceTable(this.#table)
  }

  /** Sets the largest inner packet, bytes, from the next packet on. Never called while a direction runs. */
  setMtu(mtuBytes: number): void {
    this.#outbound.setMtu(mtuBytes)
    this.#inbound.setMtu(mtuBytes)
  }

  /** See {@link Outbound.recheckPaths}; to be called at least once a second. */
  recheckPaths(): void {
    this.#outbound.recheckPaths()
  }

  /** Emits the steps of the packets that `sink` selects; `null` emits none, which costs nothing. */
  setSink(sink: StepSink | null): void {
    this.#outbound.setSink(sink)
    this.#inbound.setSink(sink)
  }

  /** Sources that the source check has rejected since they were last taken. */
  get rejectedSources(): RejectedSources {
    return this.#inbound.rejectedSources
  }

  /**
   * Packets that the last call of {@link outbound} or {@link inbound} has moved. Fewer than its `maxPackets` mean that it
   * found the device or the socket empty.
   */
  get movedPackets(): number {
    return this.#movedPackets
  }

  /** Returns whether the last call of that direction has moved more than TCP's acknowledgments. */
  hasMovedData(direction: Direction): boolean {
    return direction === 'outbound' ? this.#outbound.hasMovedData : this.#inbound.hasMovedData
  }

  /** True while segments wait for the next {@link outbound}, which must come before a sleep or a change of the engine. */
  get isHolding(): boolean {
    return this.#outbound.isHolding
  }

  /** TUN → underlay; see {@link Outbound.run}. */
  outbound(maxPackets: number = TURN_PACKETS, holdsTail = false): number {
    this.#drops.isTimeStale = true
    const result = this.#outbound.run(maxPackets, holdsTail)
    this.#movedPackets = this.#outbound.movedPackets
    return result
  }

  /** Underlay → TUN; see {@link Inbound.run}. */
  inbound(maxPackets: number = TURN_PACKETS): number {
    this.#drops.isTimeStale = true
    const result = this.#inbound.run(maxPackets)
    this.#movedPackets = this.#inbound.movedPackets
    return result
  }
}
