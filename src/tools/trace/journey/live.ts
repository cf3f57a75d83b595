// Journeys from running daemons, which their status describes: as packets pass, or the last drops that the daemons kept.

import { setTimeout as pause } from 'node:timers/promises'
import { FlanneletteError, usageError } from '../../../base/errors.ts'
import { localSocketError } from '../../../base/local-socket.ts'
import { type Remedy, sh, step } from '../../../base/remedy.ts'
import { apiSocketOf } from '../../../model/instances/daemon-arguments.ts'
import { findStatus, type StatusLocation } from '../../../model/instances/status-source.ts'
import { backendOf } from '../../../model/status/status-backend.ts'
import type { AddressNames, PacketTrace } from '../packet-trace.ts'
import { joinSteps, StepJoiner } from '../step-joiner.ts'
import { openTrace, readLastDrops, type TraceBatch, type TraceOptions, type TraceStream } from '../trace-stream.ts'
import { byStart, type Coverage, type Journey, type JourneySource, journeyOf } from './journey.ts'
import { JourneyMatcher } from './matcher.ts'

const TICK_MS = 100
/** Ticks that a record usually takes to arrive, at most. */
const SETTLE_TICKS = 3
/** Ticks without a byte after which packets between other nodes no longer wait for a daemon. */
const QUIET_TICKS = 10
const MAX_TICKS_AFTER_STOP = 10
/** A longer time without a heartbeat is a stall. Workers write one every 50 to 100 ms. */
const STALL_NS = 250_000_000n
const MAX_STALLS = 1000
/** Daemons whose boot times differ by less than this share a monotonic clock. */
const SAME_CLOCK_NS = 5_000_000n

export interface TracedDaemon extends Pick<Coverage, 'node' | 'addresses'> {
  readonly socketPath: string
}

export interface FollowOptions extends TraceOptions {
  /** See {@link JourneyMatcher}. */
  readonly maxDelayMs: number
  /** Ends the journeys, after those that are under way. */
  readonly signal: AbortSignal
  /** Receives a line about a node whose records end early. */
  readonly warn?: (line: string) => void
}

interface Feed {
  readonly coverage: Coverage
  readonly stream: TraceStream
  readonly batches: AsyncIterator<TraceBatch>
  readonly joiner: StepJoiner
  /** Time up to which its records were read, nanoseconds since 1970. */
  readNs: bigint
  /** Time of its last heartbeat, nanoseconds since 1970; `null` for a stream of drops, which has none. */
  heartbeatNs: bigint | null
  quietTicks: number
  /** Bytes received until the last tick. */
  bytes: number
}

type Event = 'tick' | { readonly feed: Feed; readonly result: Promise<IteratorResult<TraceBatch>> }

const wallNs = (): bigint => BigInt(Date.now()) * 1_000_000n

/** Returns the drops that the daemons kept, oldest first. @throws FlanneletteError `daemon-unreachable` */
export async function lastDropJourneys(daemons: readonly TracedDaemon[], names: AddressNames): Promise<JourneySource> {
  const journeys: Journey[] = []
  for (const { node, socketPath } of daemons) {
    const { drops, wallOffsetNs } = await readLastDrops(socketPath)
    journeys.push(...drops.flatMap((steps) => joinSteps(node, steps, wallOffsetNs)).map((trace) => journeyOf([trace])))
  }
  const span = { sinceNs: wallNs(), untilNs: wallNs(), selection: null }
  const coverage = daemons.map(({ node, addresses }) => ({ node, addresses, stalls: [], ...span }))
  return { coverage, names, journeys: journeys.sort(byStart), lostRecords: 0 }
}

/** Resolves when all daemons record. @throws FlanneletteError `daemon-unreachable` */
export async function followJourneys(
  daemons: readonly TracedDaemon[],
  names: AddressNames,
  options: FollowOptions,
): Promise<JourneySource> {
  const streams: TraceStream[] = []
  try {
    for (const { socketPath } of daemons) streams.push(await openTrace(socketPath, options))
  } catch (error) {
    for (const stream of streams) stream.close()
    throw error
  }
  const sinceNs = wallNs()
  const feeds = daemons.map(({ node, addresses }, index): Feed => {
    const stream = streams[index]!
    const coverage = { node, addresses, sinceNs, untilNs: null, stalls: [], selection: options.dropsOnly ? null : '' }
    // Each daemon measures its offset with a small error, which would show as a delay between hosts of a lab.
    const clock = streams.find(
      ({ wallOffsetNs }) => Math.abs(Number(wallOffsetNs - stream.wallOffsetNs)) < SAME_CLOCK_NS,
    )
    const joiner = new StepJoiner(node, clock!.wallOffsetNs)
    const batches = stream[Symbol.asyncIterator]()
    const heartbeatNs = options.dropsOnly ? null : sinceNs
    return { coverage, stream, batches, joiner, readNs: sinceNs, heartbeatNs, quietTicks: 0, bytes: 0 }
  })
  return new LiveJourneys(feeds, names, options)
}

function isStalled({ readNs, heartbeatNs }: Feed): boolean {
  return heartbeatNs !== null && readNs - heartbeatNs > STALL_NS
}

/** Returns the time up to which the feed's records are complete, or a stall is noted. */
function watermarkNs(feed: Feed): bigint {
  return feed.heartbeatNs === null || isStalled(feed) ? feed.readNs : feed.heartbeatNs
}

/** Advances `readNs`, and notes a stall if the last heartbeat is too old for that time. */
function advanceFeed(feed: Feed, timeNs: bigint): void {
  if (timeNs > feed.readNs) feed.readNs = timeNs
  if (!isStalled(feed)) return
  const { coverage, heartbeatNs, readNs } = feed
  const last = coverage.stalls.at(-1)
  if (last !== undefined && last.untilNs > heartbeatNs!) last.untilNs = readNs
  else coverage.stalls.push({ sinceNs: heartbeatNs!, untilNs: readNs })
  if (coverage.stalls.length <= MAX_STALLS) return
  const { untilNs } = coverage.stalls.shift()!
  if (untilNs > coverage.sinceNs) coverage.sinceNs = untilNs
}

/** Reads a daemon's next batch only when the previous one is consumed: a slow reader makes the daemon discard records. */
class LiveJourneys implements JourneySource {
  readonly coverage: readonly Coverage[]
  readonly names: AddressNames
  readonly journeys = this.#journeys()
  lostRecords = 0
  readonly #feeds: Set<Feed>
  readonly #options: FollowOptions
  readonly #matcher: JourneyMatcher
  readonly #events: Event[] = []
  #stopNs: bigint | null = null
  #ticksAfterStop = 0
  #wake = (): void => {}

  constructor(feeds: readonly Feed[], names: AddressNames, options: FollowOptions) {
    this.coverage = feeds.map(({ coverage }) => coverage)
    this.names = names
    this.#feeds = new Set(feeds)
    this.#options = options
    this.#matcher = new JourneyMatcher(this.coverage, options.maxDelayMs, options.filter)
  }

  async *#journeys(): AsyncGenerator<Journey> {
    try {
      for (const feed of this.#feeds) this.#request(feed)
      this.#events.push('tick')
      while (this.#behind().length > 0 && this.#ticksAfterStop < MAX_TICKS_AFTER_STOP) {
        if (this.#events.length === 0) await new Promise<void>((resolve) => (this.#wake = resolve))
        const event = this.#events.shift()!
        yield* event === 'tick' ? this.#onTick() : this.#onBatch(event.feed, await event.result)
      }
      for (const { coverage } of this.#behind()) {
        this.#options.warn?.(`the last packets of ${coverage.node.name} are not shown, because the trace was too slow`)
      }
      yield* [...this.#feeds]
        .flatMap((feed) => this.#close(feed))
        .concat(this.#matcher.end())
        .sort(byStart)
    } finally {
      for (const feed of this.#feeds) this.#close(feed)
    }
  }

  /** Returns the feeds that may still have records from before the stop. */
  #behind(): Feed[] {
    return [...this.#feeds].filter(({ readNs }) => this.#stopNs === null || readNs < this.#stopNs)
  }

  #post(event: Event): void {
    this.#events.push(event)
    this.#wake()
  }

  #request(feed: Feed): void {
    const result = feed.batches.next()
    const post = () => this.#post({ feed, result })
    result.then(post, post)
  }

  #onBatch(feed: Feed, { done, value: batch }: IteratorResult<TraceBatch, undefined>): Journey[] {
    if (done) {
      this.#options.warn?.(`the daemon of ${feed.coverage.node.name} ended the trace`)
      return this.#close(feed)
    }
    this.#request(feed)
    feed.quietTicks = 0
    if (batch.heartbeatNs !== undefined) {
      const timeNs = batch.heartbeatNs + feed.stream.wallOffsetNs
      advanceFeed(feed, timeNs)
      if (timeNs > feed.heartbeatNs!) feed.heartbeatNs = timeNs
      return this.#match(feed.joiner.endTurn())
    }
    const last = batch.steps.at(-1)
    if (last !== undefined) advanceFeed(feed, last.timeNs + feed.stream.wallOffsetNs)
    if (batch.lost > 0) feed.coverage.sinceNs = wallNs()
    this.lostRecords += batch.lost
    return this.#match(feed.joiner.add(batch))
  }

  #onTick(): Journey[] {
    void pause(TICK_MS).then(() => this.#post('tick'))
    if (this.#options.signal.aborted && this.#ticksAfterStop++ === 0) this.#stopNs = wallNs()
    const feeds = [...this.#feeds]
    const settledNs = wallNs() - BigInt(SETTLE_TICKS * TICK_MS * 1e6)
    for (const feed of feeds) {
      const bytes = feed.stream.receivedBytes()
      feed.quietTicks = bytes === feed.bytes ? feed.quietTicks + 1 : 0
      feed.bytes = bytes
      if (feed.quietTicks > (this.#stopNs === null ? QUIET_TICKS : SETTLE_TICKS)) advanceFeed(feed, settledNs)
      if (feed.quietTicks === QUIET_TICKS + 1 && isStalled(feed)) {
        this.#options.warn?.(
          `the daemon of ${feed.coverage.node.name} is stalled; its packets are shown when it continues`,
        )
      }
    }
    const journeys = this.#match(feeds.flatMap(({ joiner }) => joiner.tick()))
    let readNs = settledNs
    for (const feed of feeds) if (watermarkNs(feed) < readNs) readNs = watermarkNs(feed)
    return [...journeys, ...this.#matcher.advance(readNs)].sort(byStart)
  }

  #close(feed: Feed): Journey[] {
    this.#feeds.delete(feed)
    feed.stream.close()
    feed.coverage.untilNs = watermarkNs(feed)
    return this.#match(feed.joiner.end())
  }

  #match(traces: readonly PacketTrace[]): Journey[] {
    return traces.flatMap((trace) => this.#matcher.add(trace))
  }
}

export interface FoundDaemon extends TracedDaemon {
  readonly pid: number
}

/**
 * @param filter of the trace, for the command that replaces it where the kernel forwards
 * @throws FlanneletteError if the daemon cannot be traced
 */
export async function daemonAt(location: StatusLocation, hostName?: string, filter = ''): Promise<FoundDaemon> {
  const { isLive, status } = await findStatus(location)
  const { pid, node, lease, dataplane } = status
  const socketPath = location.apiSocket ?? apiSocketOf(pid, location.stateDirectory)
  if (!isLive) throw localSocketError(socketPath)
  if (node === null || lease === null) {
    throw new FlanneletteError('daemon-unreachable', `the daemon at ${socketPath} does not forward packets yet`, {
      remedy: step('Find out what the daemon is waiting for.', sh`flannelette status`),
    })
  }
  const name = hostName ?? lease.publicIp
  const { device, mac, vni, port, underlayAddress, underlayInterface, ipv6Device } = node
  const { engine: encapsulation } = backendOf(status)
  if (dataplane !== 'userspace' || encapsulation === null) {
    const remedy = connectionsRemedy(filter)
    throw usageError(`the packets of ${name} do not pass through its daemon (dataplane ${dataplane})`, remedy)
  }
  const ipv6Tunnel = ipv6Device
    ? { device: ipv6Device.device, mac: ipv6Device.mac, underlayAddress: ipv6Device.underlayAddress }
    : null
  return {
    pid,
    socketPath,
    addresses: [...new Set([lease.publicIp, lease.publicIpv6 ?? lease.publicIp])],
    node: { name, encapsulation, device, mac, vni, port, underlayAddress, underlayInterface, ipv6Tunnel },
  }
}

/** Returns the remedy for a node whose packets pass through no daemon. */
export function connectionsRemedy(filter: string): Remedy {
  return step(
    'Trace connections instead, which works on any node.',
    sh`flannelette trace --connections ${filter === '' ? [] : filter}`,
  )
}
