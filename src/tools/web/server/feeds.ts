// The event streams of the page. All viewers of a stream share one producer, which runs only while there is a viewer.
import type { ServerResponse } from 'node:http'
import { setTimeout as pause } from 'node:timers/promises'
import { encodeEvent, type PageEvent, problemEvent } from '../events.ts'
import type { RecentJourneys } from '../source.ts'
import type { ClusterReader } from './cluster-reader.ts'

/** Pause between two runs of a producer, milliseconds. */
const PAUSE_MS = 1000
/** Each attempt starts a process. */
const CAPTURE_RETRY_MS = 15_000
/** A viewer with more unsent bytes is disconnected. */
const BACKLOG_BYTES = 2 << 20
/** Most journeys that a trace sends in a second, most that it reads, and most bytes that it sends. */
const TRACE_BUDGET = { sent: 200, read: 1000, bytes: 1 << 20 }
/** Longest delay of the number of skipped journeys, milliseconds. */
const SKIPPED_DELAY_MS = 250
const TOO_FAST = 'packets come too fast to be counted, so the list has gaps; narrow the filter'

export type Producer = (feed: Feed, signal: AbortSignal) => Promise<void>

export class Feed {
  readonly #viewers = new Set<ServerResponse>()
  readonly #onSlowViewer: () => void
  #stop = new AbortController()
  #state: Buffer | null = null

  constructor(onSlowViewer: () => void) {
    this.#onSlowViewer = onSlowViewer
  }

  add(viewer: ServerResponse): void {
    this.#viewers.add(viewer)
    if (this.#state !== null) viewer.write(this.#state)
    viewer.on('close', () => {
      this.#viewers.delete(viewer)
      if (this.#viewers.size > 0) return
      this.#state = null
      this.#stop.abort()
    })
  }

  /** Repeats the producer until no viewer is left. The pause also limits a client that reconnects in a loop. */
  async run(produce: Producer): Promise<void> {
    while (this.#viewers.size > 0) {
      if (this.#stop.signal.aborted) this.#stop = new AbortController()
      const { signal } = this.#stop
      await produce(this, signal).catch((error) => {
        if (!signal.aborted) this.setState(problemEvent(error))
      })
      await pause(PAUSE_MS, undefined, { ref: false })
    }
  }

  /** Sends an event that later viewers receive as well. */
  setState(event: PageEvent<unknown>): void {
    this.#state = this.send(event)
  }

  /** Returns the encoded event, which the backlogs of all viewers share. */
  send(event: PageEvent<unknown>): Buffer {
    const bytes = Buffer.from(encodeEvent(event))
    for (const viewer of this.#viewers) {
      if (viewer.destroyed) continue
      if (viewer.writableLength <= BACKLOG_BYTES) viewer.write(bytes)
      else {
        this.#onSlowViewer()
        viewer.destroy()
      }
    }
    return bytes
  }

  end(): void {
    for (const viewer of this.#viewers) viewer.end()
    this.#viewers.clear()
    this.#stop.abort()
  }
}

export function snapshots(reader: ClusterReader): Producer {
  return async (feed) => feed.setState({ value: await reader.snapshot() })
}

export function overviews(reader: ClusterReader): Producer {
  return async (feed, signal) => {
    try {
      for await (const value of reader.connections!(signal)) if (!signal.aborted) feed.setState({ value })
    } catch (error) {
      feed.setState(problemEvent(error))
      await pause(CAPTURE_RETRY_MS, undefined, { signal })
    }
  }
}

/**
 * Counts the journeys that it may not send. Ends a trace that exceeds the rest of its budget: reading it slowly would show
 * ever older packets, and keep the workers recording.
 */
export function journeys(reader: ClusterReader, filter: string): Producer {
  let gapMs = -Infinity
  const notice = () => (performance.now() - gapMs < 5 * PAUSE_MS ? { problem: TOO_FAST } : {})
  const eventOf = (value: RecentJourneys) => ({ value, ...notice() })
  return async (feed, signal) => {
    const trace = await reader.trace(filter, signal)
    feed.setState(eventOf({ journeys: [], omitted: 0 }))
    let omitted = 0
    const sendOmitted = () => {
      feed.send(eventOf({ journeys: [], omitted }))
      omitted = 0
    }
    let left = { ...TRACE_BUDGET, untilMs: 0 }
    for await (const journey of trace) {
      if (performance.now() > left.untilMs) left = { ...TRACE_BUDGET, untilMs: performance.now() + 1000 }
      if (journey === 'gap' || left.read-- === 0 || left.bytes <= 0) {
        gapMs = performance.now()
        return feed.setState(notice())
      }
      if (left.sent-- > 0) left.bytes -= feed.send(eventOf({ journeys: [journey], omitted: 0 })).length
      else if (omitted++ === 0) setTimeout(sendOmitted, SKIPPED_DELAY_MS).unref()
    }
  }
}
