// The links of slow-card.ts: a queue and a rate. A message has `bytes`, and if it comes from the tunnel, a `socket`.

export const STEP_MS = 0.25

/** A card with a FIFO. */
export class Link {
  /** Messages, the oldest first. */
  queue = []
  queuedBytes = 0
  maxQueuedBytes = 0
  #credit = 0

  /** A message stays charged for `latencyMs` after it has had its turn, as on Wi-Fi. */
  constructor(megabits, latencyMs = 0) {
    this.megabits = megabits
    this.latencyMs = latencyMs
  }

  push(message) {
    this.queue.push(message)
    this.queuedBytes += message.bytes
    this.maxQueuedBytes = Math.max(this.maxQueuedBytes, this.queuedBytes)
  }

  /** Returns the messages that leave in one step. */
  step() {
    const sent = []
    this.#credit += 125 * this.megabits * STEP_MS
    while (this.queue.length > 0 && this.#credit >= this.queue[0].bytes) {
      sent.push(this.queue.shift())
      this.#credit -= sent.at(-1).bytes
      this.queuedBytes -= sent.at(-1).bytes
    }
    if (this.queue.length === 0) this.#credit = 0
    return sent
  }
}

/** A card whose qdisc gives each source port an equal share, by self-clocked fair queueing. */
export class FairLink extends Link {
  #lastTags = new Map()

  push(message) {
    const tag = Math.max(this.queue[0]?.tag ?? 0, this.#lastTags.get(message.socket) ?? 0) + message.bytes
    this.#lastTags.set(message.socket, tag)
    super.push({ ...message, tag })
    this.queue.sort((one, other) => one.tag - other.tag)
  }
}
