// One watch stream and its received messages. Every wait is bounded: a stream that is not opened in time, or is silent
// although a progress message was requested, fails like a stream that broke.
import type { Clock, Timer } from '../../base/clock.ts'
import { FlanneletteError } from '../../base/errors.ts'
import { CompactedError, type EtcdCalls, type KeyRange, type WatchMessage, type WatchStream } from './calls.ts'

/** Milliseconds in which the server must confirm a watch. */
export const OPEN_LIMIT_MS = 5000
/** Milliseconds of silence after which a progress message is requested. */
export const PROGRESS_MS = 10_000
/** Milliseconds of silence after which the stream has failed. */
export const SILENCE_LIMIT_MS = 25_000
/** Milliseconds between two checks by the clock that includes suspended time. */
const CHECK_MS = 5000
/**
 * Milliseconds after which a progress message is requested for a created watch, and again until the watch receives a
 * message. A server that has created a watch may still find its start compacted; it checks that every 100 ms and sends
 * nothing before.
 */
const CONFIRM_MS = 250

export class WatchSession {
  readonly #clock: Clock
  readonly #name: string
  readonly #signal: AbortSignal
  readonly #openedAtMs: number
  #stream: WatchStream | null = null
  readonly #received: WatchMessage[] = []
  #failure: Error | null = null
  #wake: () => void = () => {}
  #receivedAtMs: number
  #created = false
  /** True once the server has sent a message after it created the watch. */
  #confirmed = false
  #timer: Timer | null = null

  /** `name` is the name of the store in messages. The session is closed when `signal` aborts. */
  constructor(clock: Clock, name: string, signal: AbortSignal) {
    this.#clock = clock
    this.#name = name
    this.#signal = signal
    signal.addEventListener('abort', this.close)
    this.#openedAtMs = clock.bootMs()
    this.#receivedAtMs = this.#openedAtMs
  }

  /**
   * Resolves once the server has sent a message on the watch, which may be a progress message. @throws the reason of an
   * earlier end
   */
  async open(calls: EtcdCalls, range: KeyRange, fromRevision: number): Promise<void> {
    this.#arm(OPEN_LIMIT_MS)
    const opening = calls.watch(range, fromRevision, {
      onMessage: (message) => this.#receive(message),
      onEnd: (error) => this.#fail(error),
    })
    opening.then((stream) => this.#keep(stream)).catch((error) => this.#fail(error as Error))
    while (!this.#confirmed) await this.#nextEvent()
  }

  /** Returns the messages received since the last call, at least one. @throws the reason for which the stream ended */
  async next(): Promise<readonly WatchMessage[]> {
    while (this.#received.length === 0) await this.#nextEvent()
    return this.#received.splice(0)
  }

  /** Milliseconds since the session began. */
  get ageMs(): number {
    return this.#clock.bootMs() - this.#openedAtMs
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
    if (message.compactRevision !== 0) {
      this.#fail(new CompactedError(message.compactRevision))
    } else if (message.canceled) {
      this.#fail(this.#unreachable(`the server cancelled the watch: ${message.reason || 'no reason'}`))
    } else if (message.created) {
      this.#created = true
      this.#arm(CONFIRM_MS)
    } else {
      if (!this.#confirmed) this.#arm(CHECK_MS)
      this.#confirmed = true
      this.#received.push(message)
    }
    this.#wake()
  }

  #arm(delayMs: number): void {
    this.#timer?.cancel()
    this.#timer = this.#clock.after(delayMs, () => this.#check())
  }

  #check(): void {
    const silentMs = this.#clock.bootMs() - this.#receivedAtMs
    if (!this.#created || (!this.#confirmed && this.ageMs >= OPEN_LIMIT_MS)) {
      this.#fail(this.#unreachable(`no watch within ${OPEN_LIMIT_MS / 1000} s`))
    } else if (!this.#confirmed) {
      this.#stream?.requestProgress()
      this.#arm(CONFIRM_MS)
    } else if (silentMs >= SILENCE_LIMIT_MS) {
      this.#fail(this.#unreachable(`the watch received no message for ${Math.round(silentMs / 1000)} s`))
    } else {
      if (silentMs >= PROGRESS_MS) this.#stream?.requestProgress()
      this.#arm(CHECK_MS)
    }
  }

  /** Resolves at the next message or failure. @throws the reason for which the stream ended earlier */
  #nextEvent(): Promise<void> {
    if (this.#failure !== null) throw this.#failure
    return new Promise((resolve) => {
      this.#wake = resolve
    })
  }

  #unreachable(why: string): FlanneletteError {
    const remedy = 'check that etcd and the network to it work'
    return new FlanneletteError('store-unreadable', `store ${this.#name}: ${why}`, { remedy, retryable: true })
  }
}
