// Keeps the queue of a slow network card short.
//
// When pods send more than the card carries, a queue builds up below our sockets. It is often a plain FIFO, in which every
// request waits behind all the downloads. So a worker leaves only a few milliseconds of data there, and keeps the rest in its
// backlog (scheduler/backlog.ts), where each flow has its own queue. This file fills each peer's budget for a turn:
//
// - A peer's limit is the depth of the queue (queue-depth.ts) at the peer's own rate (peer-rate.ts). So the limits of all peers and
//   workers add up to that depth at the card's rate, and a dead peer or a slow tc class does not hold the others back.
// - All peers and workers together never leave more waiting than the kernel's VXLAN would. A qdisc cannot ensure that, because it
//   counts a batch as one packet. Only this bound applies while other traffic fills the FIFO (other-traffic.ts).
import { MAX_DATAGRAM_BYTES } from '../../driver/send-batch.ts'
import { MAX_SEND_QUEUE_BYTES, SendQueue, SendQueues } from '../../driver/send-queues.ts'
import { LARGE_PACKET_BYTES } from '../inner/bulk.ts'
import type { Backlog } from '../scheduler/backlog.ts'
import { Budget, QUANTUM_BYTES } from '../scheduler/budget.ts'
import { Lane } from '../scheduler/lane.ts'
import type { TrafficMeter } from '../scheduler/traffic-meter.ts'
import { OtherTraffic, SLOW_MS } from './other-traffic.ts'
import { PeerRate } from './peer-rate.ts'
import { QueueDepth } from './queue-depth.ts'

const FRAME_BYTES = 1500
/** A few frames on top of the limits. The peers share them by their numbers of waiting flows, and their rates converge on that ratio. */
const BASE_BYTES = 5000
/**
 * The backlog leaves in portions of this part of the limit, one in each turn. Smaller portions would cost more sends. Larger ones
 * would let the queue run empty, because the frames of one send leave it together.
 */
const PORTIONS = 4
/** A worker counts towards the bound for this time after it has held packets back. */
const HOLDING_MS = 100

class Peer {
  readonly lane: Lane
  readonly queue = new SendQueue()
  readonly rate: PeerRate
  isActive = false
  /** True if the last turn has left packets that wait for the card. */
  isHeld = false
  /** True if the next turn will have room for another portion at once. */
  hasMoreRoom = false

  constructor(clock: TrafficMeter, budget: Budget) {
    this.lane = new Lane(budget)
    this.rate = new PeerRate(clock)
  }
}

export class Card {
  readonly backlog: Backlog
  /** True if the last turn has left packets for which there is room. */
  hasRoomLeft = false
  /** True if a peer has a limit. */
  isLimiting = false
  /** False while nothing waits below the sockets and no peer has a limit, so that a card that keeps up costs no work per packet. */
  isInUse = false
  readonly #queues: SendQueues
  readonly #clock: TrafficMeter
  readonly #depth: QueueDepth
  readonly #otherTraffic: OtherTraffic
  readonly #total = { bytes: MAX_SEND_QUEUE_BYTES }
  /** By their signed IDs. */
  readonly #peers = new Map<number, Peer>()
  /** The first `#activeCount` are the peers that each turn visits. */
  readonly #active: Peer[] = []
  #activeCount = 0
  #drainedOfAllBytes = 0
  /** The workers that compete for the card, this one included, and their waiting flows, at least one for each peer. */
  #workers = 1
  #flows = 1

  /** Without `queues` the card always has room. `clock` has the time of the turn. */
  constructor(backlog: Backlog, queues: SendQueues | undefined, clock: TrafficMeter) {
    this.backlog = backlog
    this.#queues = queues ?? new SendQueues(0, () => 0)
    this.#queues.queueOf = (id) => this.#activate(id).queue
    this.#clock = clock
    this.#depth = new QueueDepth(clock, this.#queues.shared.card)
    this.#otherTraffic = new OtherTraffic(clock, this.#queues.shared.card)
  }

  laneOf(id: number): Lane {
    return this.#activate(id).lane
  }

  /** Frees the memory of peers that may have left the network. */
  forgetIdlePeers(): void {
    for (const [id, { isActive }] of this.#peers) if (!isActive) this.#peers.delete(id)
  }

  /** While this is on, a turn releases all packets, whatever waits below the sockets. */
  setDraining(isDraining: boolean): void {
    this.backlog.isDraining = isDraining
    this.#queues.isDraining = isDraining
  }

  /** Reads what waits below the sockets, and fills the budgets. */
  beginTurn(): void {
    const queues = this.#queues
    queues.nowMs = this.#clock.nowMs
    queues.refresh()
    this.#total.bytes = MAX_SEND_QUEUE_BYTES
    if (this.#activeCount > 0) {
      this.#countCompetitors()
      this.#updatePeers()
      this.#total.bytes = ((MAX_SEND_QUEUE_BYTES / this.#workers) | 0) - queues.bytes
    }
    this.isInUse = this.#activeCount > 0
    queues.watchesAll = this.isLimiting || queues.bytes > 0
  }

  /** Finds out what the remaining packets wait for. */
  endTurn(): void {
    const { backlog } = this
    const { shared } = this.#queues
    this.hasRoomLeft = false
    for (let index = 0; index < this.#activeCount; index++) {
      const peer = this.#active[index]!
      const { lane, queue, rate } = peer
      const hasMoreRoom = peer.hasMoreRoom && !lane.budget.isTotalSpent
      // A turn may use up its room although the card has kept up.
      const hasKeptUp = queue.bytes === 0 && this.#queues.bytes === 0
      const hasRoom = backlog.roomOf(lane) > 0 || hasMoreRoom || hasKeptUp
      peer.isHeld = lane.flows > 0 && (rate.isKnown || !hasRoom)
      if (lane.flows > 0 && hasRoom) this.hasRoomLeft = true
      if (!peer.isHeld || hasRoom) continue
      lane.budget.heldMs = this.#clock.nowMs
      shared.heldMs[shared.worker] = this.#clock.nowMs
      shared.heldFlows[shared.worker] = backlog.waitingFlows
    }
  }

  #activate(id: number): Peer {
    let peer = this.#peers.get(id)
    if (peer === undefined) {
      peer = new Peer(this.#clock, new Budget(this.#total))
      this.#peers.set(id, peer)
    }
    if (peer.isActive) return peer
    peer.isActive = true
    peer.rate.reset()
    this.#active[this.#activeCount] = peer
    this.#activeCount += 1
    this.#fillBudget(peer)
    return peer
  }

  #updatePeers(): void {
    const { nowMs } = this.#clock
    const wasLimiting = this.isLimiting
    const drainedOfAllBytes = wasLimiting ? this.#exchangeDrainedBytes() : 0
    this.isLimiting = false
    let ownDrainedBytes = 0
    let isHolding = false
    let isSlow = false
    for (let index = this.#activeCount - 1; index >= 0; index--) {
      const peer = this.#active[index]!
      const { lane, queue, rate } = peer
      const isLimitHolding = peer.isHeld && rate.isKnown
      isHolding ||= isLimitHolding
      isSlow ||= isLimitHolding && queue.bytes > 0 && nowMs - queue.oldestMs >= SLOW_MS
      rate.update(queue, peer.isHeld)
      if (rate.isKnown) ownDrainedBytes += queue.drainedBytes
      queue.drainedBytes = 0
      queue.isGuess = false
      if (queue.bytes === 0 && lane.flows === 0 && !rate.isWorthKeeping) this.#deactivate(index)
      else this.#fillBudget(peer)
    }
    if (!wasLimiting) return
    this.#depth.update(Math.max(drainedOfAllBytes, ownDrainedBytes), isHolding && !this.#otherTraffic.liftsLimits)
    this.#otherTraffic.update(drainedOfAllBytes, isHolding, isSlow)
  }

  /** Publishes what has left for the peers with a limit. Returns what has left for all workers since the last call. */
  #exchangeDrainedBytes(): number {
    let ownBytes = 0
    for (let index = 0; index < this.#activeCount; index++) {
      const { queue, rate } = this.#active[index]!
      if (rate.isKnown && !queue.isGuess) ownBytes += queue.drainedBytes
    }
    const before = this.#drainedOfAllBytes
    this.#drainedOfAllBytes = (Atomics.add(this.#queues.shared.drainedBytes, 0, ownBytes) + ownBytes) | 0
    return Math.max((this.#drainedOfAllBytes - before) | 0, 0)
  }

  #deactivate(index: number): void {
    this.#active[index]!.isActive = false
    this.#activeCount -= 1
    this.#active[index] = this.#active[this.#activeCount]!
  }

  #fillBudget(peer: Peer): void {
    const { lane, queue, rate } = peer
    const flows = Math.max(lane.flows, 1)
    const baseBytes = (BASE_BYTES * flows) / this.#flows
    const shortBytes = this.#depth.factor * (baseBytes + this.#depth.milliseconds * rate.bytesPerMs)
    const limitBytes = this.#otherTraffic.liftsLimits
      ? MAX_SEND_QUEUE_BYTES
      : Math.ceil(Math.min(shortBytes, MAX_SEND_QUEUE_BYTES))
    const room = limitBytes - queue.bytes
    const portion = Math.ceil(limitBytes / PORTIONS)
    // A long queue takes whole super-packets, of which the last may exceed the limit.
    const isLong = portion >= MAX_DATAGRAM_BYTES
    const heavyBytes = room < Math.min(portion, MAX_DATAGRAM_BYTES) ? 0 : isLong ? room : portion
    peer.hasMoreRoom = room - Math.max(heavyBytes, FRAME_BYTES) >= portion
    // A lane may always have one frame below the sockets. So nothing starves it, and the frame can overtake bytes that are stuck.
    const hasLastReleaseLeft = queue.bytes === 0 || queue.oldestMs > lane.releasedMs
    const { budget } = lane
    budget.fill(heavyBytes, room + Math.max(limitBytes, 2 * FRAME_BYTES), hasLastReleaseLeft ? LARGE_PACKET_BYTES : 0)
    const quantumBytes = Math.min(shortBytes / PORTIONS, QUANTUM_BYTES)
    budget.quantumBytes = Math.max(Math.ceil(quantumBytes), FRAME_BYTES) | 0
    budget.needsWholeWindows = this.#otherTraffic.isSuspected
    if (!peer.isHeld && room > 0) lane.refill()
    if (rate.isKnown) this.isLimiting = true
  }

  #countCompetitors(): void {
    const { heldMs, heldFlows, worker, workers } = this.#queues.shared
    this.#workers = 1
    this.#flows = Math.max(this.backlog.waitingFlows, this.#activeCount)
    for (let other = 0; other < workers; other++) {
      if (other === worker || this.#clock.nowMs - heldMs[other]! >= HOLDING_MS) continue
      this.#workers += 1
      this.#flows += heldFlows[other]!
    }
  }
}
