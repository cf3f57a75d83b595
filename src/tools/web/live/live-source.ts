// Reads a cluster from the server of the page. Paths are relative, because the page's own path holds the token.

import type { Remedy } from '../../../base/remedy.ts'
import { summarizePacket } from '../../capture/packet-summary.ts'
import { millisecondsOfNs } from '../../connections/observation.ts'
import type { Followed } from '../../why/hops/hop.ts'
import { recordingOf } from '../../why/hops/recording.ts'
import type { WhyResult } from '../../why/walk.ts'
import type { ClusterSnapshot, WhyQuestion } from '../cluster.ts'
import { decodeEvents } from '../events.ts'
import type { Network } from '../path/network.ts'
import { tripOfJourney, tripOfResult } from '../path/trip.ts'
import {
  type ClusterSource,
  NO_JOURNEYS,
  type NodeOverview,
  type RecentJourneys,
  ServerProblem,
  type Watcher,
  withJourneys,
} from '../source.ts'

const RETRY_MS = 1000
/** A server sends a snapshot each second. One that is frozen or cut off does not close its connection. */
const SILENCE_MS = 20_000
const NO_ANSWER = 'the server does not answer; check that flannelette still runs'
/** Time for which a hidden tab still traces, milliseconds: its user may be sending packets from a terminal. */
const HIDDEN_TRACE_MS = 600_000

export function liveSource(): ClusterSource {
  // The journeys are kept here, so that they are still there when the user returns from another view.
  let recent = NO_JOURNEYS
  let recentFilter = ''
  return {
    watchCluster(watcher) {
      let last: ClusterSnapshot | undefined
      let silence = 0
      const onProblem = (problem: Remedy) => {
        clearTimeout(silence)
        last = undefined
        recent = NO_JOURNEYS
        watcher.onProblem(problem)
      }
      const onValue = (snapshots: ClusterSnapshot[]) => {
        const latest = snapshots.at(-1)!
        clearTimeout(silence)
        silence = window.setTimeout(() => document.hidden || onProblem(NO_ANSWER), SILENCE_MS)
        if (latest.run !== last?.run) recent = NO_JOURNEYS
        // A daemon repeats a snapshot until it has a new status.
        if (latest.timeMs !== last?.timeMs) watcher.onValue(latest)
        last = latest
      }
      return whileVisible(0, (signal) => follow('cluster', { onValue, onProblem }, signal))
    },
    watchJourneys(filter, watcher) {
      if (filter !== recentFilter) recent = NO_JOURNEYS
      recentFilter = filter
      watcher.onValue(recent)
      const onValue = (added: RecentJourneys[]) => {
        recent = added.reduce(withEvent, recent)
        watcher.onValue(recent)
      }
      const path = `journeys?${new URLSearchParams({ filter })}`
      return whileVisible(HIDDEN_TRACE_MS, (signal) => follow(path, { ...watcher, onValue }, signal))
    },
    watchConnections(watcher) {
      const onValue = (overviews: NodeOverview[]) => watcher.onValue(overviews.at(-1)!)
      return whileVisible(HIDDEN_TRACE_MS, (signal) => follow('connections', { ...watcher, onValue }, signal))
    },
    tables: (host) => ask('tables', { host }),
    why: askWhy,
    verdict: () => ask('verdict', {}),
    network: () => askNetwork([]),
    demoTrip: () => ask('demo-trip', {}),
    async trip(question) {
      const result = await askWhy(question)
      const { source, destination } = result.legs[0]!.packet
      return tripOfResult(await askNetwork([source, destination]), result)
    },
    async tripOf(journey, chosenAtMs) {
      const ageMs = Math.max(0, Math.round(chosenAtMs - millisecondsOfNs(journey.traces[0].timeNs)))
      const followed = await ask<Followed>('way', { recording: JSON.stringify(recordingOf(journey, ageMs)) })
      const packet = summarizePacket(journey.traces[0].inner)
      const hosts = journey.traces.slice(0, 2).map(({ node }) => node.underlayAddress)
      const network = await askNetwork(packet === null ? hosts : [...hosts, packet.source, packet.destination])
      return tripOfJourney(network, journey, followed)
    },
  }
}

/** An event without a packet says that the server has skipped some, or has started its trace again. */
function withEvent(recent: RecentJourneys, added: RecentJourneys): RecentJourneys {
  const [oldestMs = 0, lastMs, addedMs] = [recent.journeys[0], recent.journeys.at(-1), added.journeys[0]].map(
    (journey) => journey && millisecondsOfNs(journey.traces[0].timeNs),
  )
  const gaps = (recent.gaps ?? []).filter(({ untilMs }) => untilMs >= oldestMs)
  const isInGap = gaps.at(-1)?.untilMs === Infinity
  if (addedMs === undefined && lastMs !== undefined && !isInGap) gaps.push({ sinceMs: lastMs + 1, untilMs: Infinity })
  if (addedMs !== undefined && isInGap) gaps.push({ ...gaps.pop()!, untilMs: addedMs - 1 })
  return { ...withJourneys(recent, added), gaps }
}

function askWhy({ mayFragment, ...question }: WhyQuestion): Promise<WhyResult> {
  return ask('why', { ...question, sizeBytes: String(question.sizeBytes) })
}

function askNetwork(about: readonly string[]): Promise<Network> {
  return ask('network', { about: about.join() })
}

/** Resolves with the response to a question, which the server sends as a stream of one event. */
async function ask<T>(path: string, query: Record<string, string>): Promise<T> {
  const response = await get(`${path}?${new URLSearchParams(query)}`)
  for await (const [event] of decodeEvents<T>(response.body!)) {
    if (event?.value === undefined) throw new ServerProblem(event?.problem ?? '')
    return event.value
  }
  throw new Error('the answer of the server is incomplete; try again')
}

async function get(path: string, signal: AbortSignal | null = null): Promise<Response> {
  const response = await fetch(path, { signal }).catch(() => null)
  if (response === null) throw new Error(NO_ANSWER)
  if (!response.ok) throw new Error((await response.text()).trim())
  return response
}

/** Reconnects until the signal aborts. Unlike EventSource, fetch can read the reason of a refusal. */
async function follow<T>(path: string, watcher: Watcher<T[]>, signal: AbortSignal): Promise<void> {
  while (!signal.aborted) {
    try {
      for await (const events of decodeEvents<T>((await get(path, signal)).body!)) {
        const values = events.flatMap(({ value }) => (value === undefined ? [] : [value]))
        const { problem } = events.at(-1)!
        if (values.length > 0) watcher.onValue(values)
        if (problem !== undefined) watcher.onProblem(problem)
      }
    } catch (error) {
      if (!signal.aborted) watcher.onProblem((error as Error).message)
    }
    await new Promise((resolve) => setTimeout(resolve, RETRY_MS))
  }
}

/**
 * Calls `run`, aborts it when the tab has been hidden for `graceMs`, and calls it again when the tab is visible. Returns a
 * function that ends this.
 */
function whileVisible(graceMs: number, run: (signal: AbortSignal) => Promise<void>): () => void {
  let running: AbortController | null = null
  let timer = 0
  const stop = () => {
    running?.abort()
    running = null
  }
  const update = () => {
    clearTimeout(timer)
    if (document.hidden) timer = window.setTimeout(stop, graceMs)
    else if (running === null) {
      running = new AbortController()
      void run(running.signal)
    }
  }
  document.addEventListener('visibilitychange', update)
  update()
  return () => {
    document.removeEventListener('visibilitychange', update)
    stop()
  }
}
