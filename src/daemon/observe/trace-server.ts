// Serves /trace and /drops of the local socket: moves records from the workers' shared memory to each reader's connection.
// Nothing is taken for a reader whose connection is full, so that its ring fills and the worker counts the losses.
import type { ServerResponse } from 'node:http'
import type { Writable } from 'node:stream'
import {
  decodeSteps,
  formatAddress,
  type RecordedStep,
  type Recording,
  type WorkerTraces,
} from '../../../dataplane/index.ts'
import { refuseRequest } from '../../base/http-server.ts'
import {
  encodeChunk,
  HEARTBEAT,
  parseRecordingQuery,
  type RecordChunk,
  recordsContentType,
  WALL_OFFSET_HEADER,
} from '../../model/api/trace-protocol.ts'
import type { Tracer } from '../backend/backend.ts'

/** Each reader of steps has a ring of 4 MiB in each worker, and as much may wait for its connection. */
const MAX_READERS = 8
/** Interval at which records are taken, milliseconds. */
const TAKE_MS = 10
const LAZY_TAKE_MS = 1000
const LAST_DROPS_PER_REASON = 16

/** How the records of a recording are sent to a reader. */
interface TraceForm {
  readonly contentType: string
  readonly isLazy: boolean
  send(chunks: readonly RecordChunk[]): void
}

export class TraceServer {
  #readers = 0
  #lostRecords = 0

  /** Records that were lost because a reader was too slow. */
  get lostRecords(): number {
    return this.#lostRecords
  }

  async answer({ pathname, searchParams }: URL, tracer: Tracer | null, response: ServerResponse): Promise<void> {
    if (tracer === null) return refuseRequest(response, 409, 'only the userspace dataplane has steps to trace')
    if (!tracer.isStarted) return refuseRequest(response, 409, 'the node has not started to forward')
    if (pathname === '/drops' && !searchParams.has('follow')) return sendLastDrops(tracer, response)
    if (this.#readers === MAX_READERS)
      return refuseRequest(response, 429, `${MAX_READERS} traces run; stop one of them`)
    const records = {
      contentType: recordsContentType(),
      send: (all: readonly RecordChunk[]) => sendChunks(all, response),
    }
    if (pathname === '/drops')
      return this.#stream(tracer, (worker) => worker.recordDrops(), response, { ...records, isLazy: false })
    const count = searchParams.has('steps') ? parseStepCount(searchParams.get('steps')) : null
    if (typeof count === 'string') return refuseRequest(response, 400, count)
    searchParams.delete('steps')
    const options = parseRecordingQuery(searchParams)
    if (typeof options === 'string') return refuseRequest(response, 400, options)
    const form = count === null ? records : { contentType: STEP_LINES_TYPE, send: stepLineWriter(count, response) }
    const isLazy = options.isLazy === true
    return this.#stream(tracer, (worker) => worker.recordSteps(options), response, { ...form, isLazy })
  }

  async #stream(
    tracer: Tracer,
    record: (worker: WorkerTraces) => Recording,
    response: ServerResponse,
    { contentType, isLazy, send }: TraceForm,
  ): Promise<void> {
    const recordings = new Recordings(tracer, record, isLazy)
    const take = (): RecordChunk[] => {
      const chunks = recordings.take()
      for (const { lost } of chunks) this.#lostRecords += lost
      return chunks
    }
    const takeMs = isLazy ? LAZY_TAKE_MS : TAKE_MS
    const timer = setInterval(() => {
      if (response.headersSent && !response.writableNeedDrain && !response.writableEnded) send(take())
      recordings.followWorkers()
    }, takeMs)
    this.#readers += 1
    response.on('close', () => {
      this.#readers -= 1
      clearInterval(timer)
      take()
      recordings.close()
    })
    await recordings.started()
    sendHeaders(response, contentType)
  }
}

/** The recordings of one reader, one in each worker. */
class Recordings {
  readonly #tracer: Tracer
  readonly #record: (worker: WorkerTraces) => Recording
  readonly #open = new Map<WorkerTraces, { readonly worker: number; readonly recording: Recording }>()
  readonly #isLazy: boolean
  #nextWorker = 0
  #heartbeatNs = 0n
  #hasRecordsSinceHeartbeat = false

  constructor(tracer: Tracer, record: (worker: WorkerTraces) => Recording, isLazy: boolean) {
    this.#isLazy = isLazy
    this.#tracer = tracer
    this.#record = record
    this.followWorkers()
  }

  /** A backend replaces its workers when the underlay changes; the new ones get new numbers. */
  followWorkers(): void {
    for (const traces of this.#tracer.workers()) {
      if (!this.#open.has(traces))
        this.#open.set(traces, { worker: this.#nextWorker++, recording: this.#record(traces) })
    }
  }

  async started(): Promise<void> {
    await Promise.all([...this.#open.values()].map(({ recording }) => recording.started))
  }

  /** Also takes the last records of workers that have ended. */
  take(): RecordChunk[] {
    const heartbeat = this.#nextHeartbeat() // read before the records that it covers
    const chunks = [...this.#open.values()].map(({ worker, recording }) => ({ worker, ...recording.take() }))
    const running = this.#tracer.workers()
    for (const traces of this.#open.keys()) if (!running.includes(traces)) this.#open.delete(traces)
    this.#hasRecordsSinceHeartbeat ||= chunks.some(({ words }) => words.length > 0)
    if (heartbeat.length === 0 || (this.#isLazy && !this.#hasRecordsSinceHeartbeat)) return chunks
    this.#hasRecordsSinceHeartbeat = false
    return [...chunks, ...heartbeat]
  }

  /** Returns the heartbeat of the slowest worker, if it is new. */
  #nextHeartbeat(): RecordChunk[] {
    const [oldestNs = 0n] = BigInt64Array.from(this.#open.values(), ({ recording }) => recording.heartbeatNs()).sort()
    if (oldestNs <= this.#heartbeatNs) return []
    this.#heartbeatNs = oldestNs
    return [{ worker: HEARTBEAT, lost: 0, words: new Int32Array(BigInt64Array.of(oldestNs).buffer) }]
  }

  close(): void {
    for (const { recording } of this.#open.values()) recording.close()
  }
}

function sendLastDrops(tracer: Tracer, response: ServerResponse): void {
  const chunks = tracer.workers().map((traces, worker) => ({ worker, ...traces.lastDrops(LAST_DROPS_PER_REASON) }))
  sendHeaders(response, recordsContentType())
  sendChunks(chunks, response)
  response.end()
}

function sendHeaders(response: ServerResponse, contentType: string): void {
  response.writeHead(200, { 'content-type': contentType, [WALL_OFFSET_HEADER]: `${wallOffsetNs()}` })
  response.flushHeaders()
}

function sendChunks(chunks: readonly RecordChunk[], response: ServerResponse): void {
  const filled = chunks.filter(({ words, lost }) => words.length > 0 || lost > 0)
  for (const bytes of filled.flatMap(encodeChunk)) response.write(bytes)
}

/**
 * CLOCK_REALTIME minus CLOCK_MONOTONIC, to a few microseconds. Date has whole milliseconds, so each reading gives a lower
 * bound; the best one is at the start of a millisecond. Takes up to 1 ms, and up to 20 ms on a busy machine.
 */
function wallOffsetNs(): bigint {
  const read = () => BigInt(Date.now()) * 1_000_000n - process.hrtime.bigint()
  let best = read()
  let before = best
  // Ends at a step of the clock that lies between two readings at most 5 µs apart.
  for (const endMs = performance.now() + 20; performance.now() < endMs; ) {
    const offset = read()
    if (offset > best) best = offset
    if (offset - before > 995_000n) break
    before = offset
  }
  return best
}

const STEP_LINES_TYPE = 'application/jsonl'
/** `GET /trace?steps=N` gives curl and scripts JSON lines. The daemon decodes those records itself, so their number is limited. */
const MAX_STEPS = 100_000

/** Returns the number of steps, or a sentence that says what is wrong with it. */
function parseStepCount(text: string | null): number | string {
  const count = Number(text)
  return Number.isInteger(count) && count >= 1 && count <= MAX_STEPS
    ? count
    : `steps is a whole number from 1 to ${MAX_STEPS}`
}

/** Returns a function that writes the steps of records, and ends the stream after `count` of them. */
function stepLineWriter(count: number, stream: Writable): (chunks: readonly RecordChunk[]) => void {
  let left = count
  return (chunks) => {
    for (const { worker, words } of chunks.filter((chunk) => chunk.worker !== HEARTBEAT)) {
      for (const recorded of decodeSteps(words, worker)) {
        stream.write(`${stepLine(recorded)}\n`)
        left -= 1
        if (left === 0) return void stream.end()
      }
    }
  }
}

/** Nanoseconds and IPv6 addresses are text, because they do not fit a JSON number. */
function stepLine({ timeNs, bytes, step }: RecordedStep): string {
  const line = { timeNs: String(timeNs), snap: Buffer.from(bytes).toString('hex'), ...step }
  return JSON.stringify(line, (_, value) => (typeof value === 'bigint' ? formatAddress(value) : value))
}
