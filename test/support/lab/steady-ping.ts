// Pings 10 ms apart while something else happens, and which of them were lost: the numbers show whether they were lost
// together, and when. It is stopped from here: with a count iputils' ping waits for its last answers no longer than twice
// the longest round trip so far, or 10 ms, which on a busy machine looks like a loss.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { setTimeout as pause } from 'node:timers/promises'
import { onTestFinished } from 'vitest'
import { inNamespace } from '../../../src/host/command.ts'
import { pingsIn } from './answered.ts'

const INTERVAL_MS = 10

/**
 * After so many checks without a new answer, an interval apart, no more answers are expected. Checks are counted instead of
 * time, because a suspended process makes none.
 */
const QUIET_CHECKS = 500

export interface SteadyPingResult {
  readonly sent: number
  /** Sequence numbers of echoes that never came back, from 1. */
  readonly lost: readonly number[]
}

/** ping sleeps in ticks of the kernel, up to 16 ms in place of 10; with a preload it catches up, and sends 100 a second. */
export const FULL_RATE = ['-l', '4']

/** For at most ten minutes, after which the numbers start again. */
export class SteadyPing {
  readonly #child
  readonly #closed
  #output = ''

  constructor(namespace: string, address: string, payloadBytes = 56, flags: readonly string[] = []) {
    const command = [
      'ping',
      '-n',
      '-D',
      '-i',
      String(INTERVAL_MS / 1000),
      '-s',
      String(payloadBytes),
      ...flags,
      address,
    ]
    const argv = inNamespace(namespace, command)
    this.#child = spawn(argv[0]!, argv.slice(1), { stdio: ['ignore', 'pipe', 'pipe'] })
    for (const stream of [this.#child.stdout, this.#child.stderr]) {
      stream.setEncoding('utf8').on('data', (text: string) => {
        this.#output += text
      })
    }
    this.#closed = once(this.#child, 'close')
    onTestFinished(() => void this.#child.kill('SIGKILL'))
  }

  /** Waits until the first `count` pings are answered or lost. */
  async first(count: number): Promise<SteadyPingResult> {
    await this.#answers(count)
    await this.#stop()
    return { sent: count, lost: pingsIn(this.#output, count).lost }
  }

  /** As {@link first}, for all pings that have been sent. */
  async end(): Promise<SteadyPingResult> {
    return this.first(await this.#sentSoFar())
  }

  /** Waits for one more answer. */
  async nextAnswer(): Promise<void> {
    await this.#answers(this.#lastAnswered() + 1)
  }

  /** The longest round trip, and the longest time between two answers, milliseconds. */
  get delays(): { readonly slowestMs: number; readonly longestGapMs: number } {
    const answers = [...this.#output.matchAll(/^\[([\d.]+)\].* time=([\d.]+) ms/gm)]
    const arrivalsMs = answers.map(([, seconds]) => 1000 * Number(seconds))
    return {
      slowestMs: Math.max(...answers.map(([, , ms]) => Number(ms))),
      longestGapMs: Math.max(...arrivalsMs.slice(1).map((ms, index) => ms - arrivalsMs[index]!)),
    }
  }

  /** On SIGQUIT ping prints its counts and continues (ping(8)). */
  async #sentSoFar(): Promise<number> {
    this.#child.kill('SIGQUIT')
    for (let checks = 0; checks < QUIET_CHECKS; checks++) {
      const sent = /\d+\/(\d+) packets, /.exec(this.#output)?.[1]
      if (sent !== undefined) return Number(sent)
      await pause(INTERVAL_MS)
    }
    throw new Error(`unexpected output of ping: ${this.#output.slice(-500)}`)
  }

  /** Waits until ping number `count` is answered, or no more answers arrive. */
  async #answers(count: number): Promise<void> {
    let seen = 0
    for (let quiet = 0; seen < count && quiet < QUIET_CHECKS; quiet++) {
      await pause(INTERVAL_MS)
      const last = this.#lastAnswered()
      if (last > seen) quiet = 0
      seen = last
    }
    await pause(INTERVAL_MS) // answers may overtake each other
  }

  async #stop(): Promise<void> {
    this.#child.kill('SIGINT')
    await this.#closed
    if (!this.#output.includes(' packets transmitted'))
      throw new Error(`unexpected output of ping: ${this.#output.slice(-500)}`)
  }

  #lastAnswered(): number {
    return Number(/.*icmp_seq=(\d+) ttl/s.exec(this.#output)?.[1] ?? 0)
  }
}
