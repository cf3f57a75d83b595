// Replaces a sending socket that stays full. Datagrams to a host that is off wait for its ARP reply, and meanwhile count against
// their socket. The kernel holds up to 208 KiB for each such host, so two of them fill the socket of an unprivileged daemon.

/** The time after which the kernel gives up on a neighbour and frees its datagrams, milliseconds. */
export const REPLACED_MS = 3000

export class SpareSenders {
  /** True while a socket is replaced. No send waits for room during this time. */
  isActive = false
  /** For each sender, the index of the socket that it uses. */
  readonly #socketOf: Uint16Array
  readonly #nowMs: () => number
  #untilMs = 0

  constructor(count: number, nowMs = () => performance.now()) {
    this.#socketOf = Uint16Array.from({ length: count }, (_, sender) => sender)
    this.#nowMs = nowMs
  }

  socketOf(sender: number): number {
    return this.#socketOf[sender]!
  }

  /** Gives the sender the next socket. */
  replace(sender: number): void {
    if (!this.isActive) this.#untilMs = this.#nowMs() + REPLACED_MS
    this.isActive = true
    this.#socketOf[sender] = (this.#socketOf[sender]! + 1) % this.#socketOf.length
  }

  /** Returns all senders to their own sockets, once their time is over. */
  expire(): void {
    if (!this.isActive || this.#nowMs() < this.#untilMs) return
    this.isActive = false
    for (let sender = 0; sender < this.#socketOf.length; sender++) this.#socketOf[sender] = sender
  }
}
