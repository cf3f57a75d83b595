// Traffic of each peer and the time of its last packet: cells in shared memory, for the peers of one forwarding table.
// One writer (the engine that forwards by that table), readable by any thread. Written once a message or GRO batch, not
// once a packet. Cells are 64-bit floats, as counters are.
//
// Each forwarding table has its own counters for its peers. A worker finds them by the peer's index in the table, so it needs no
// map and never frees anything.

import type { ForwardingTable } from '../../forwarding/forwarding-table.ts'
import type { UnderlayAddress } from '../../forwarding/remote-vtep.ts'
import { DOUBLE_ZERO } from '../../memory/double.ts'
import { sharedMemory } from '../../memory/shared-memory.ts'

const SENT_PACKETS = 0
const SENT_BYTES = 1
const LAST_SENT = 2
const RECEIVED_PACKETS = 3
const RECEIVED_BYTES = 4
const LAST_RECEIVED = 5
const PATH_LIMIT = 6
const ANSWERS = 7
const BATCHED_BYTES = 8
const TIMEOUTS = 9
const CELLS = 10
/** Result of a lookup for an ID that belongs to no peer. */
const NONE = -1

/** Sums since the peer is known. Bytes are those of inner packets; times are the engine's clock in ms, 0 for never. */
export interface PeerTraffic {
  readonly sentPackets: number
  readonly sentBytes: number
  readonly lastSentMs: number
  /** Packets that passed the source check. A super-packet counts as the packets it stands for. */
  readonly receivedPackets: number
  readonly receivedBytes: number
  readonly lastReceivedMs: number
  /** Grows with received packets that prove that the peer receives ours (inbound/answers.ts); absent while there are none. */
  readonly answers?: number
  /** Bytes that the engine has put into batches for the peer, whether or not they left; absent while there are none. */
  readonly batchedBytes?: number
  /** Timeouts of TCP connections to the peer (outbound/connection-table.ts); absent while there are none. */
  readonly timeouts?: number
}

/** Memory for the cells of a table's peers. */
export function activityMemory(peers: number): SharedArrayBuffer {
  return sharedMemory(peers * CELLS * 8)
}

/** Counts for one engine. */
export class PeerActivity {
  readonly #nowMs: () => number
  #table: ForwardingTable
  #cells: Float64Array
  #now = DOUBLE_ZERO
  /** Signed peer ID of the last lookup: consecutive messages often have the same peer. */
  #lastPeer = 0
  #lastCell = NONE

  /** `nowMs`: any origin, but positive. */
  constructor(nowMs: () => number, table: ForwardingTable) {
    this.#nowMs = nowMs
    this.#table = table
    this.#cells = new Float64Array(activityMemory(table.peers.count))
  }

  /** Counts the peers of this table from now on, in that memory. */
  replaceTable(table: ForwardingTable, memory: SharedArrayBuffer): void {
    this.#table = table
    this.#cells = new Float64Array(memory)
    this.#lastPeer = 0
    this.#lastCell = NONE
  }

  /** Caches the time for a batch of packets: V8 allocates a number for each reading of the clock. */
  readClock(): void {
    this.#now = this.#nowMs()
  }

  /** Milliseconds, as of {@link readClock}. */
  get nowMs(): number {
    return this.#now
  }

  /** `peer` is a signed peer ID (see peer-addresses.ts). Unknown sources are not counted. */
  sent(peer: number, packets: number, bytes: number): void {
    const cell = this.#cellOf(peer)
    if (cell === NONE) return
    const cells = this.#cells
    cells[cell + SENT_PACKETS]! += packets
    cells[cell + SENT_BYTES]! += bytes
    cells[cell + LAST_SENT] = this.#now
  }

  batched(peer: number, bytes: number): void {
    const cell = this.#cellOf(peer)
    if (cell !== NONE) this.#cells[cell + BATCHED_BYTES]! += bytes
  }

  timedOut(peer: number): void {
    const cell = this.#cellOf(peer)
    if (cell !== NONE) this.#cells[cell + TIMEOUTS]! += 1
  }

  received(peer: number, packets: number, bytes: number, answers = 0): void {
    const cell = this.#cellOf(peer)
    if (cell === NONE) return
    const cells = this.#cells
    cells[cell + RECEIVED_PACKETS]! += packets
    cells[cell + RECEIVED_BYTES]! += bytes
    cells[cell + LAST_RECEIVED] = this.#now
    cells[cell + ANSWERS]! += answers
  }

  /** Sets the largest inner packet of the path to the peer, bytes; 0 for no limit. */
  setLimit(peer: number, bytes: number): void {
    const cell = this.#cellOf(peer)
    if (cell !== NONE) this.#cells[cell + PATH_LIMIT] = bytes
  }

  clearLimits(): void {
    for (let at = PATH_LIMIT; at < this.#cells.length; at += CELLS) this.#cells[at] = 0
  }

  #cellOf(peer: number): number {
    if (peer !== this.#lastPeer) {
      const index = this.#table.peers.indexOf(peer)
      this.#lastPeer = peer
      this.#lastCell = index === NONE ? NONE : index * CELLS
    }
    return this.#lastCell
  }
}

/** One object for all peers without traffic, which saves an allocation per idle peer in each status. */
const NOTHING: PeerTraffic = Object.freeze({
  sentPackets: 0,
  sentBytes: 0,
  lastSentMs: 0,
  receivedPackets: 0,
  receivedBytes: 0,
  lastReceivedMs: 0,
})

/** Adds the traffic of a table's peers to `total`, by underlay address, and skips idle peers. Safe on any thread. */
export function addTraffic(
  total: Map<UnderlayAddress, PeerTraffic>,
  table: ForwardingTable,
  memory: SharedArrayBuffer,
): void {
  const cells = new Float64Array(memory)
  for (let peer = 0; peer < table.peers.count; peer++) {
    const at = peer * CELLS
    if (!isSilent(cells, at)) add(total, table.peers.address(peer), trafficAt(cells, at))
  }
}

/** Returns an entry for each peer of the table: the one in `known`, or else zeros. */
export function trafficOfPeers(
  { peers }: ForwardingTable,
  known: ReadonlyMap<UnderlayAddress, PeerTraffic>,
): Map<UnderlayAddress, PeerTraffic> {
  const traffic = new Map<UnderlayAddress, PeerTraffic>()
  for (const address of peers.addresses()) traffic.set(address, known.get(address) ?? NOTHING)
  return traffic
}

/** Largest inner packets of the paths to peers, where a limit is known. Safe on any thread. */
export function pathLimits(table: ForwardingTable, memory: SharedArrayBuffer): Map<UnderlayAddress, number> {
  const cells = new Float64Array(memory)
  const limits = new Map<UnderlayAddress, number>()
  for (let peer = 0; peer < table.peers.count; peer++) {
    const bytes = cells[peer * CELLS + PATH_LIMIT]!
    if (bytes > 0) limits.set(table.peers.address(peer), bytes)
  }
  return limits
}

/** Adds the traffic of another engine to `total`. */
export function mergeTraffic(
  total: Map<UnderlayAddress, PeerTraffic>,
  more: ReadonlyMap<UnderlayAddress, PeerTraffic>,
): void {
  for (const [address, one] of more) add(total, address, one)
}

function isSilent(cells: Float64Array, at: number): boolean {
  return cells[at + SENT_PACKETS] === 0 && cells[at + RECEIVED_PACKETS] === 0 && cells[at + BATCHED_BYTES] === 0
}

function trafficAt(cells: Float64Array, at: number): PeerTraffic {
  return {
    sentPackets: cells[at + SENT_PACKETS]!,
    sentBytes: cells[at + SENT_BYTES]!,
    lastSentMs: cells[at + LAST_SENT]!,
    receivedPackets: cells[at + RECEIVED_PACKETS]!,
    receivedBytes: cells[at + RECEIVED_BYTES]!,
    lastReceivedMs: cells[at + LAST_RECEIVED]!,
    ...unlessZero('answers', cells[at + ANSWERS]!),
    ...unlessZero('batchedBytes', cells[at + BATCHED_BYTES]!),
    ...unlessZero('timeouts', cells[at + TIMEOUTS]!),
  }
}

function unlessZero(field: keyof PeerTraffic, count: number): Partial<PeerTraffic> | null {
  return count === 0 ? null : { [field]: count }
}

function add(total: Map<UnderlayAddress, PeerTraffic>, address: UnderlayAddress, more: PeerTraffic): void {
  const before = total.get(address)
  if (before === undefined || before === NOTHING) total.set(address, more)
  else if (more !== NOTHING) total.set(address, sumTraffic(before, more))
}

/** The sum of one peer's traffic in two engines. */
export function sumTraffic(one: PeerTraffic, other: PeerTraffic): PeerTraffic {
  return {
    sentPackets: one.sentPackets + other.sentPackets,
    sentBytes: one.sentBytes + other.sentBytes,
    lastSentMs: Math.max(one.lastSentMs, other.lastSentMs),
    receivedPackets: one.receivedPackets + other.receivedPackets,
    receivedBytes: one.receivedBytes + other.receivedBytes,
    lastReceivedMs: Math.max(one.lastReceivedMs, other.lastReceivedMs),
    ...unlessZero('answers', (one.answers ?? 0) + (other.answers ?? 0)),
    ...unlessZero('batchedBytes', (one.batchedBytes ?? 0) + (other.batchedBytes ?? 0)),
    ...unlessZero('timeouts', (one.timeouts ?? 0) + (other.timeouts ?? 0)),
  }
}
