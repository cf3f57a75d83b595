// The TUN as the engine reads it while the network card is the bottleneck; scheduler/card-limit.ts explains the mechanism.
//
// A turn first reads all that the device has. A packet passes if there is room below the sockets, or if its flow is small.
// Otherwise it joins the backlog of its peer. The turn then fills the remaining room from those backlogs, and splits
// super-packets to fit. No packet overtakes its own flow.
import type { PacketDevice } from '../../driver/packet-device.ts'
import type { SendQueues } from '../../driver/send-queues.ts'
import { type ForwardingTable, NO_ENTRY } from '../../forwarding/forwarding-table.ts'
import type { PacketMemory } from '../../memory/packet-memory.ts'
import { CHUNK_BYTES, ChunkPool } from '../../memory/record-queue.ts'
import { PROTOCOL_TCP } from '../../wire/ipv4.ts'
import * as virtioNet from '../../wire/virtio-net.ts'
import { type Counters, cellOf } from '../accounting/counters.ts'
import { FlowHasher } from '../inner/flow-hasher.ts'
import { InnerPacket } from '../inner/inner-packet.ts'
import { copySegments } from '../offload/split.ts'
import type { CardHolding, CardVerdict } from '../options.ts'
import { FLOWS, SUPER_PACKET_BYTES } from '../scheduler/backlog.ts'
import { MAX_LIMIT_BYTES } from '../scheduler/card-limit.ts'
import { canCarrySignal } from '../scheduler/congestion-signal.ts'
import { PeerBacklog } from '../scheduler/peer-backlog.ts'
import type { TrafficMeter } from '../scheduler/traffic-meter.ts'
import { checkOutbound, entryOf, gsoSizeOf } from './check.ts'

/** A flow may send so much in each period although others wait: the initial window of TCP (RFC 6928). */
const SMALL_FLOW_BYTES = 15_000
/** Heavy flows get a signal once their packets wait so long. CUBIC then still fills a path with 200 ms of round trip. */
const CROWDED_MS = 100
/** A sender's reaction shows only after its waiting packets have left, so it is spared for this multiple of their wait. */
const SPARED_WAITS = 4
/** The peers that hold packets share this part of the memory. The rest is for the next peer. */
const SHARED_MEMORY = 0.8
/** A record begins with the number of its flow, and the time of its arrival. */
const ARRIVAL_OFFSET = 4
const PREFIX_BYTES = ARRIVAL_OFFSET + Float64Array.BYTES_PER_ELEMENT
/** Room that no turn uses up. */
const UNLIMITED_BYTES = 2 ** 29

const HELD_PACKETS = cellOf('outbound.held-for-card')

interface CardBacklogOptions {
  readonly memory: PacketMemory
  readonly device: PacketDevice
  readonly queues: SendQueues
  readonly counters: Counters
  /** Has the time of the turn. */
  readonly meter: TrafficMeter
  readonly maxBytes: number
}

export class CardBacklog implements PacketDevice, CardHolding {
  borrowedAt = 0
  verdict: CardVerdict = 'pass'
  table: ForwardingTable | null = null
  /** True if the last turn has left packets for which there is room. */
  mayRelease = false
  readonly #memory: PacketMemory
  readonly #device: PacketDevice
  readonly #queues: SendQueues
  readonly #counters: Counters
  readonly #clock: TrafficMeter
  readonly #pool: ChunkPool
  readonly #sharedBytes: number
  /** By the index of their queue. */
  readonly #peers: readonly PeerBacklog[]
  readonly #packet = new InnerPacket()
  readonly #hasher: FlowHasher
  /** For each flow: its waiting bytes, the last period in which it has overtaken others, and with how many bytes. */
  readonly #waitingOf = new Int32Array(FLOWS)
  readonly #periodOf = new Uint16Array(FLOWS)
  readonly #overtakenOf = new Int32Array(FLOWS)
  readonly #sparedUntilMs = new Float64Array(FLOWS)
  #holdingPeers = 0
  /** False while no packet can have to wait, so that a card that keeps up costs no work per packet. */
  #isSorting = false
  /** The index of the peer whose packets the turn releases; -1 while it still reads the device. */
  #releasing = -1

  constructor({ memory, device, queues, counters, meter, maxBytes }: CardBacklogOptions) {
    this.#memory = memory
    this.#device = device
    this.#queues = queues
    this.#counters = counters
    this.#clock = meter
    this.#pool = new ChunkPool(memory, maxBytes)
    this.#sharedBytes = Math.floor(SHARED_MEMORY * this.#pool.freeChunks * CHUNK_BYTES)
    this.#peers = queues.all.map((queue) => new PeerBacklog(queue, this.#pool, meter))
    this.#hasher = new FlowHasher(memory.view)
  }

  get isEmpty(): boolean {
    return this.#holdingPeers === 0
  }

  /** While this is on, a turn releases all packets, whatever waits below the sockets. */
  setDraining(isDraining: boolean): void {
    this.#queues.isDraining = isDraining
  }

  beginTurn(): void {
    const queues = this.#queues
    queues.nowMs = this.#clock.nowMs
    this.verdict = 'pass'
    this.mayRelease = false
    this.#releasing = -1
    if (queues.end > 0) {
      this.#updateLimits()
      this.#shareRoom()
    }
    this.#isSorting = queues.end > 0
  }

  read(at: number, capacity: number): number {
    if (this.#isSorting) return this.#readSorted(at, capacity)
    const bytes = this.#device.read(at, capacity)
    this.borrowedAt = this.#device.borrowedAt ?? 0
    return bytes
  }

  write(iovecs: number, count: number): number {
    return this.#device.write(iovecs, count)
  }

  /** Reads the queues, gives each peer its new limit, and forgets the peers for which nothing waits. */
  #updateLimits(): void {
    const queues = this.#queues
    queues.refresh()
    let drainedBytes = 0
    for (let index = 0; index < queues.end; index++) {
      const { queue, limit } = this.#peers[index]!
      if (limit.bytes < MAX_LIMIT_BYTES) drainedBytes += queue.drainedBytes
    }
    for (let index = 0; index < queues.end; index++) {
      const peer = this.#peers[index]!
      if (!peer.queue.isUsed) continue
      peer.update(drainedBytes)
      if (peer.queue.bytes > 0 || !peer.isEmpty || peer.limit.isWorthKeeping) continue
      queues.forget(peer.queue)
      peer.reset()
    }
  }

  /** Peers share MAX_LIMIT_BYTES, but each may have an equal part. Bytes that are stuck, as for a dead peer, do not count. */
  #shareRoom(): void {
    const queues = this.#queues
    let movingBytes = 0
    let movingPeers = 0
    let isAnySettling = false
    for (let index = 0; index < queues.end; index++) {
      const { queue, limit } = this.#peers[index]!
      if (!limit.isMoving) continue
      movingBytes += queue.bytes
      movingPeers += 1
      isAnySettling ||= limit.isSettling
    }
    const equalPart = (MAX_LIMIT_BYTES / Math.max(movingPeers, 1)) | 0
    for (let index = 0; index < queues.end; index++) {
      const peer = this.#peers[index]!
      const { bytes, isUsed } = peer.queue
      if (!isUsed) continue
      if (!peer.isEmpty) peer.limit.checkForOtherTraffic(isAnySettling)
      peer.setRoom(Math.min(Math.max(MAX_LIMIT_BYTES - movingBytes, equalPart - bytes), MAX_LIMIT_BYTES - bytes))
      if (queues.isDraining) peer.bulkRoom = UNLIMITED_BYTES
    }
  }

  #readSorted(at: number, capacity: number): number {
    this.verdict = 'pass'
    while (this.#releasing < 0) {
      const bytes = this.#device.read(at, capacity)
      this.borrowedAt = this.#device.borrowedAt ?? 0
      if (bytes < 0) return bytes
      if (bytes === 0) this.#releasing = 0
      else if (!this.#hold(this.borrowedAt || at, bytes)) return bytes
    }
    this.borrowedAt = 0
    for (; this.#releasing < this.#queues.end; this.#releasing++) {
      const peer = this.#peers[this.#releasing]!
      if (peer.isEmpty) continue
      if (peer.bulkRoom > 0) return this.#release(peer, at)
      if (peer.hasMoreRoom) this.mayRelease = true
    }
    return 0
  }

  /** Returns true if the read of `bytes` at `at` has joined a backlog, or false if the engine gets it now. */
  #hold(at: number, bytes: number): boolean {
    const packet = this.#packet
    const peer = this.#peerOf(at + virtioNet.HEADER_LEN, bytes - virtioNet.HEADER_LEN)
    if (peer === null) return false
    // The hasher must see each first fragment, also one that passes, to know the flow of the others.
    const flow = this.#hasher.hashOf(packet) & (FLOWS - 1)
    if (peer.isEmpty && bytes <= peer.bulkRoom) {
      peer.countBulk(bytes)
      return false
    }
    if (this.#tryToOvertake(peer, flow, bytes)) return false
    const isDatagram = packet.protocol !== PROTOCOL_TCP
    const fits = peer.records.hasRoom(PREFIX_BYTES + bytes)
    // Without memory for this peer, the qdisc must do the limiting (SendQueues.isOverfull).
    if (!fits && peer.isEmpty) return false
    if (!fits || peer.heldBytes >= this.#shareBytes() || (isDatagram && peer.isFlooded)) {
      this.verdict = 'overflow'
      return false
    }

    const { view } = this.#memory
    const frames = packet.segments(gsoSizeOf(view, packet, bytes - virtioNet.HEADER_LEN))
    if (peer.isEmpty) this.#holdingPeers += 1
    const record = peer.records.push(PREFIX_BYTES + bytes)
    view.setInt32(record, flow, true)
    view.setFloat64(record + ARRIVAL_OFFSET, this.#clock.nowMs, true)
    this.#memory.move(record + PREFIX_BYTES, at, bytes)
    this.#waitingOf[flow]! += bytes
    peer.heldBytes += bytes
    if (isDatagram) peer.heldDatagrams += frames
    return true
  }

  /** Parses the packet, and returns its peer. Returns `null` if nothing waits for that peer, or the engine will drop the packet. */
  #peerOf(at: number, length: number): PeerBacklog | null {
    const { view } = this.#memory
    const { table } = this
    if (table === null || checkOutbound(view, this.#packet, at, length) !== null) return null
    const entry = entryOf(view, this.#packet, table)
    const queue = entry === NO_ENTRY ? null : this.#queues.of(table.peer(entry))
    return queue === null ? null : this.#peers[queue.index]!
  }

  #tryToOvertake(peer: PeerBacklog, flow: number, bytes: number): boolean {
    const { period } = peer
    const overtakenBytes = bytes + (this.#periodOf[flow] === period ? this.#overtakenOf[flow]! : 0)
    if (this.#waitingOf[flow]! > 0 || overtakenBytes > SMALL_FLOW_BYTES || bytes > peer.overtakingRoom) return false
    this.#periodOf[flow] = period
    this.#overtakenOf[flow] = overtakenBytes
    peer.countOvertaking(bytes)
    return true
  }

  /** The memory that each peer with waiting packets may use. */
  #shareBytes(): number {
    return (this.#sharedBytes / Math.max(this.#holdingPeers, 1)) | 0
  }

  /** Copies the peer's first packet to `at`, or as many of its segments as there is room for. Returns the bytes of that read. */
  #release(peer: PeerBacklog, at: number): number {
    const memory = this.#memory
    const packet = this.#packet
    const record = peer.records.firstAt
    const recordBytes = peer.records.firstLength - PREFIX_BYTES
    const length = recordBytes - virtioNet.HEADER_LEN
    const flow = memory.view.getInt32(record, true)
    packet.read(memory.view, record + PREFIX_BYTES + virtioNet.HEADER_LEN, length)
    const gsoSize = gsoSizeOf(memory.view, packet, length)
    const segments = packet.segments(gsoSize)

    // One lost segment is as good a signal as a whole super-packet.
    const isSignal = this.#takeSignal(peer, flow, record)
    const fitting = isSignal || gsoSize === 0 ? 1 : Math.ceil(peer.bulkRoom / gsoSize)
    const count = Math.min(fitting, segments - peer.sentSegments)
    let bytes = recordBytes
    if (count === segments) memory.move(at, record + PREFIX_BYTES, bytes)
    else
      bytes = virtioNet.HEADER_LEN + copySegments(memory, packet, peer.sentSegments, count, at + virtioNet.HEADER_LEN)
    if (isSignal) this.verdict = 'signal'
    peer.countBulk(bytes)
    peer.sentSegments += count
    if (packet.protocol !== PROTOCOL_TCP) peer.heldDatagrams -= count
    this.#counters.add(HELD_PACKETS, count)

    if (peer.sentSegments === segments) this.#shift(peer, flow, recordBytes)
    return bytes
  }

  /**
   * Returns whether the peer's first packet pays for a crowded backlog. Much more of its flow must wait behind it, so that TCP
   * repairs a drop by fast retransmit. A peer that competes with other traffic needs its senders' whole windows.
   */
  #takeSignal(peer: PeerBacklog, flow: number, record: number): boolean {
    const { nowMs } = this.#clock
    if (this.#waitingOf[flow]! < 2 * SUPER_PACKET_BYTES || nowMs < this.#sparedUntilMs[flow]!) return false
    const waitedMs = nowMs - this.#memory.view.getFloat64(record + ARRIVAL_OFFSET, true)
    const isCrowded = (waitedMs >= CROWDED_MS && !peer.limit.isInDoubt) || 2 * peer.heldBytes >= this.#shareBytes()
    if (!isCrowded || this.#queues.isDraining || !canCarrySignal(this.#packet)) return false
    this.#sparedUntilMs[flow] = nowMs + SPARED_WAITS * waitedMs
    return true
  }

  #shift(peer: PeerBacklog, flow: number, bytes: number): void {
    peer.records.shift()
    peer.sentSegments = 0
    peer.heldBytes -= bytes
    this.#waitingOf[flow]! -= bytes
    if (peer.isEmpty) this.#holdingPeers -= 1
  }
}
