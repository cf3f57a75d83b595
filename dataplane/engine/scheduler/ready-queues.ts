// The kernel's queues of one direction that may hold packets. A worker has one socket and one queue of the TUN. If a
// user of the library gives it more queues, it reads them in rotation.

export class ReadyQueues {
  readonly #queues: number
  readonly #isReady: Uint8Array
  readonly #select: (queue: number) => void
  #ready = 0
  #current = 0

  /** `select` directs the next reads to that queue. It is not called for a single queue. */
  constructor(queues: number, select: (queue: number) => void = () => {}) {
    this.#queues = queues
    this.#isReady = new Uint8Array(queues)
    this.#select = select
  }

  get isEmpty(): boolean {
    return this.#ready === 0
  }

  set(queue: number, isReady: boolean): void {
    const value = isReady ? 1 : 0
    this.#ready += value - this.#isReady[queue]!
    this.#isReady[queue] = value
  }

  setAll(isReady: boolean): void {
    for (let queue = 0; queue < this.#queues; queue++) this.set(queue, isReady)
  }

  /** Selects the next queue that is ready, of which there must be one, and returns it. */
  selectNext(): number {
    if (this.#queues === 1) return 0
    do this.#current = this.#current + 1 < this.#queues ? this.#current + 1 : 0
    while (this.#isReady[this.#current] === 0)
    this.#select(this.#current)
    return this.#current
  }
}
