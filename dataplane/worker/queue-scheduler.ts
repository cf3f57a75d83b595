// The order in which a worker serves the queues of one direction, after FQ-CoDel's scheduler (RFC 8290, section 4). A queue
// that wakes up is light, and goes before the bulk. It becomes bulk when it has used its quantum of the round. Bulk queues
// take turns of one quantum, and a round has one turn for each. The scheduler knows neither packets nor time.

export const NO_QUEUE = -1
export const LIGHT = 0
export const BULK = 1
export type Lane = typeof LIGHT | typeof BULK

/** Queues in the order of their arrival; each is listed at most once. */
class QueueList {
  length = 0
  readonly #ring: Int32Array
  #head = 0

  constructor(queues: number) {
    this.#ring = new Int32Array(queues)
  }

  get first(): number {
    return this.length === 0 ? NO_QUEUE : this.#ring[this.#head]!
  }

  push(queue: number): void {
    this.#ring[(this.#head + this.length) % this.#ring.length] = queue
    this.length += 1
  }

  shift(): void {
    this.#head = (this.#head + 1) % this.#ring.length
    this.length -= 1
  }
}

export class QueueScheduler {
  #quantum: number
  readonly #lanes: readonly [light: QueueList, bulk: QueueList]
  readonly #isListed: Uint8Array
  /** What each queue may still move before it goes to the end of the bulk. */
  readonly #credit: Int32Array
  /** The round in which each queue last received a quantum. */
  readonly #creditRound: Uint16Array
  #round = 1
  #turnsLeftInRound = 0

  /** `quantum` is in the unit of {@link charge}. */
  constructor(queues: number, quantum: number) {
    this.#quantum = quantum
    this.#lanes = [new QueueList(queues), new QueueList(queues)]
    this.#isListed = new Uint8Array(queues)
    this.#credit = new Int32Array(queues)
    this.#creditRound = new Uint16Array(queues)
  }

  /** A smaller quantum holds at once, a larger one from the next turn of each queue on. */
  setQuantum(quantum: number): void {
    this.#quantum = quantum
    for (let queue = 0; queue < this.#credit.length; queue++)
      this.#credit[queue] = Math.min(this.#credit[queue]!, quantum)
  }

  /** True if a queue may hold packets. */
  get hasWork(): boolean {
    return this.#lanes[LIGHT].length + this.#lanes[BULK].length > 0
  }

  /**
   * Notes that a queue holds packets. Beside bulk a queue receives one quantum a round, however often it runs empty, so that
   * it gains no bandwidth by being light.
   */
  wake(queue: number): void {
    if (this.#isListed[queue] === 1) return
    this.#isListed[queue] = 1
    if (this.#lanes[BULK].length === 0 || this.#creditRound[queue] !== this.#round) this.#refill(queue)
    this.#lanes[LIGHT].push(queue)
  }

  /** The queue of that lane to serve now, or NO_QUEUE. */
  next(lane: Lane): number {
    return this.#lanes[lane].first
  }

  /** What the {@link next} queue may still move; at least 1. */
  credit(lane: Lane): number {
    return this.#credit[this.next(lane)]!
  }

  /** Notes what the {@link next} queue has moved. Returns true if that has used up its quantum, and ended its turn. */
  charge(lane: Lane, cost: number): boolean {
    const queue = this.next(lane)
    this.#credit[queue]! -= cost
    if (this.#credit[queue]! > 0) return false
    this.#lanes[BULK].push(this.#endTurn(lane))
    this.#refill(queue)
    return true
  }

  /** Removes the {@link next} queue until it wakes up again. */
  emptied(lane: Lane): void {
    this.#isListed[this.#endTurn(lane)] = 0
  }

  /** Takes the first queue from its lane, and returns it. */
  #endTurn(lane: Lane): number {
    const list = this.#lanes[lane]
    const queue = list.first
    if (lane === BULK) {
      if (this.#turnsLeftInRound === 0) this.#turnsLeftInRound = list.length
      this.#turnsLeftInRound -= 1
      if (this.#turnsLeftInRound === 0) this.#round = (this.#round % 0xffff) + 1
    }
    list.shift()
    return queue
  }

  #refill(queue: number): void {
    this.#credit[queue] = this.#quantum
    this.#creditRound[queue] = this.#round
  }
}
