// One watch stream and its received messages. Every wait is bounded: a stream that is not opened in time, or is silent
// for too long, fails like a stream that broke. An idle stream is asked for a progress message. `etcd grpc-proxy` ignores
// that request, so the caller is then told to read the keys, which shows whether the stream has missed a change.
import type { Clock, Timer } from '../../../base/clock.ts'
import { FlanneletteError } from '../../../base/errors.ts'
import { CompactedError, type EtcdCalls, type KeyRange, type WatchMessage, type WatchStream } from './calls.ts'

/** Milliseconds in which the server must confirm a watch. */
export const OPEN_LIMIT_MS = 5000
/** Milliseconds of silence after which a progress message is requested. */
export const PROGRESS_MS = 10_000
/** Milliseconds without a message or a read after which the stream has failed. */
export const SILENCE_LIMIT_MS = 25_000
/** Milliseconds between two checks by the clock that includes suspended time. */
const CHECK_MS = 5000
/**
 * Milliseconds after which a progress message is requested for a created watch, and again until the watch receives a
 * message. A server that has created a watch may still find its start compacted; it checks that every 100 ms and sends
 * nothing before.
 */
const CONFIRM_MS = 250
/** Number of such requests without a response after which the watch counts as open. */
const CONFIRM_REQUESTS = 3

export class WatchSession {
  readonly #clock: Clock
  readonly #signal: AbortSignal
  /** The revision of the read that the stream continues. */
  #readRevision = 0
  #stream: WatchStream | null = null
  readonly #received: WatchMessage[] = []
  #failure: Error | null = null
  #wake: () => void = () => {}
  #receivedAtMs = 0
  #created = false
  /** True once the server has sent a message after it created the watch, or has had the time to cancel it. */
  #confirmed = false
  /** Progress requests since the last message. */
  #unanswered = 0
  #isReadDue = false
  #timer: Timer | null = null

  /** The session is closed when `signal` aborts. */
  constructor(clock: Clock, signal: AbortSignal) {
    this.#clock = clock
    this.#signal = signal
    signal.addEventListener('abort', this.close)
  }

  /**
   * Opens a stream of the changes after `readRevision`. Resolves once the server has sent a message on it, or has created
   * it and not cancelled it for a second. @throws the reason of an earlier end
   */
  async open(calls: EtcdCalls, range: KeyRange, readRevision: number): Promise<void> {
    if (this.#failure !== null) throw this.#failure
    this.#readRevision = readRevision
    this.#arm(OPEN_LIMIT_MS)
    // Not from the next revision: etcd 3.7 answers no progress request of a watch that starts in the future.
    const opening = calls.watch(range, readRevision, {
      onMessage: (message) => this.#receive(message),
      onEnd: (error) => this.#fail(error),
    })
    opening.then((stream) => this.#keep(stream)).catch((error) => this.#fail(error as Error))
    while (!this.#confirmed) await this.#nextEvent()
  }

  /**
   * Returns the messages received since the last call. None means that the server ignores progress requests: the caller
   * reads the keys, and calls {@link keepAlive} if they are as it knows them.
   * @throws the reason for which the stream ended
   */
  async next(): Promise<readonly WatchMessage[]> {
    while (this.#received.length === 0 && !(this.#isReadDue && this.#failure === null)) await this.#nextEvent()
    return this.#received.splice(0)
  }

  /** Counts a read that found no change as a sign of life. */
  keepAlive(): void {
    if (this.#failure !== null) return
    this.#receivedAtMs = this.#clock.bootMs()
    this.#isReadDue = false
    this.#arm(CHECK_MS)
  }

  readonly close = (): void => this.#fail(new FlanneletteError('interrupted', 'the watch was ended'))

  /** Ends the stream; a waiting caller receives the error. */
  #fail(error: Error): void {
    if (this.#failure !== null) return
    this.#failure = error
    this.#signal.removeEventListener('abort', this.close)
    this.#timer?.cancel()
    this.#stream?.cancel()
    this.#wake()
  }

  #keep(stream: WatchStream): void {
    if (this.#failure !== null) stream.cancel()
    this.#stream = stream
  }

  #receive(message: WatchMessage): void {
    if (this.#failure !== null) return
    this.#receivedAtMs = this.#clock.bootMs()
    this.#unanswered = 0
    this.#isReadDue = false
    if (message.compactRevision !== 0) {
      this.#fail(new CompactedError(message.compactRevision))
    } else if (message.canceled) {
      this.#fail(watchError(`the server cancelled the watch: ${message.reason || 'no reason'}`))
    } else if (message.created) {
      this.#created = true
      this.#arm(CONFIRM_MS)
    } else if (message.revision < this.#readRevision) {
      this.#fail(watchError(`the revision went back from ${this.#readRevision} to ${message.revision}`))
    } else {
      if (!this.#confirmed) this.#arm(CHECK_MS)
      this.#confirmed = true
      const events = message.events.filter(({ pair }) => pair.modRevision > this.#readRevision)
      this.#received.push({ ...message, events })
    }
    this.#wake()
  }

  #arm(delayMs: number): void {
    this.#timer?.cancel()
    this.#timer = this.#clock.after(delayMs, () => this.#check())
  }

  #check(): void {
    const silentMs = this.#clock.bootMs() - this.#receivedAtMs
    if (!this.#created) {
      this.#fail(watchError(`the watch of the leases did not start within ${OPEN_LIMIT_MS / 1000} s`))
    } else if (silentMs >= SILENCE_LIMIT_MS) {
      this.#fail(watchError(`the watch received no message for ${Math.round(silentMs / 1000)} s`))
    } else if (!this.#confirmed && this.#unanswered < CONFIRM_REQUESTS) {
      this.#arm(CONFIRM_MS)
      this.#requestProgress()
    } else {
      this.#confirmed = true
      this.#arm(CHECK_MS)
      if (silentMs >= PROGRESS_MS && this.#unanswered > 0) this.#isReadDue = true
      else if (silentMs >= PROGRESS_MS) this.#requestProgress()
      this.#wake()
    }
  }

  #requestProgress(): void {
    this.#unanswered++
    this.#stream?.requestProgress()
  }

  /** Resolves at the next message or failure. @throws the reason for which the stream ended earlier */
  #nextEvent(): Promise<void> {
    if (this.#failure !== null) throw this.#failure
    return new Promise((resolve) => {
      this.#wake = resolve
    })
  }
}

export function watchError(why: string): FlanneletteError {
  const remedy = 'The daemon reconnects by itself. If this continues, check that etcd is running and reachable.'
  return new FlanneletteError('store-unreadable', `etcd: ${why}`, { remedy, retryable: true })
}
