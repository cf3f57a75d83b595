// Runs a packet loop on an event loop that serves other events as well: its sleep is a poll(2) on a thread of libuv's
// pool, its turns run between other events. For drivers whose packets arrive through the event loop.
import * as libc from '../io/linux/libc.ts'
import type { WorkerCommand, WorkerReport, WorkerSetup } from './messages.ts'
import { PacketLoop } from './packet-loop.ts'

interface RunnerChannel {
  nextCommand(): WorkerCommand | undefined
  report(what: WorkerReport): void
  /** The loop is closed: after a stop command (`null`) or by an error. */
  onEnd(error: Error | null): void
}

export class EventLoopRunner {
  readonly #setup: WorkerSetup
  readonly #channel: RunnerChannel
  readonly #loop: PacketLoop
  #ended = false
  #failedWaits = 0

  /** Starts at once. @throws Error when the driver cannot be opened */
  constructor(setup: WorkerSetup, channel: RunnerChannel) {
    this.#setup = setup
    this.#channel = channel
    this.#loop = new PacketLoop(setup, {
      ...channel,
      onReceivable: () => void setImmediate(() => this.#guarded(() => this.#receive())),
      // The present poll leaves the device out.
      onRoom: () => this.#wake(),
    })
    this.#sleep()
  }

  /** Ends between two turns. The result of a poll that still runs is ignored. */
  end(error: Error | null): void {
    if (this.#ended) return
    this.#ended = true
    this.#wake() // a thread cannot end before its poll does
    this.#loop.close()
    this.#channel.onEnd(error)
  }

  #sleep(): void {
    this.#loop.reportPending()
    this.#loop.holdBack()
    this.#loop.waits.waitAside(this.#loop.sleepMs, (ready) => this.#guarded(() => this.#turn(ready)))
  }

  #turn(ready: number): void {
    // A single failure may be a signal; the errno stays on the pool's thread.
    this.#failedWaits = ready < 0 ? this.#failedWaits + 1 : 0
    if (this.#failedWaits > 1) throw new Error('poll failed twice in a row')
    // Not at once: sends of this turn complete first, and other events are served.
    if (this.#loop.turn(ready)) setImmediate(() => this.#guarded(() => this.#sleep()))
    else this.#stop()
  }

  /** Datagrams that Node has read are no longer in the socket, where the next worker would find them. */
  #stop(): void {
    while (this.#loop.driver.waiting() > 0) this.#loop.receive()
    this.end(null)
  }

  #receive(): void {
    this.#loop.receive()
    if (this.#loop.driver.waiting() > 0) setImmediate(() => this.#guarded(() => this.#receive()))
  }

  /** Ends the present poll. */
  #wake(): void {
    libc.eventfdWrite(this.#setup.descriptors.wakeUpFd, 1)
  }

  #guarded(action: () => void): void {
    if (this.#ended) return
    try {
      action()
    } catch (error) {
      this.end(error instanceof Error ? error : new Error(String(error)))
    }
  }
}
