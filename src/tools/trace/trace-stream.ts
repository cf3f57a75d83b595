// Reads recorded steps and the last drops from a daemon's local socket. Several readers may do so at once. A reader that
// falls behind loses records and is told how many; the daemon never waits for it.
import type { IncomingMessage } from 'node:http'
import { text } from 'node:stream/consumers'
import { type BpfProgram, decodeDrops, decodeSteps, type RecordedStep } from '../../../dataplane/index.ts'
import { FlanneletteError } from '../../base/errors.ts'
import { getFromSocket, localSocketError } from '../../base/local-socket.ts'
import { sanitize } from '../../base/text.ts'
import {
  canReadRecords,
  decodeChunks,
  HEARTBEAT,
  recordingQuery,
  WALL_OFFSET_HEADER,
} from '../../model/api/trace-protocol.ts'

const BATCH_STEPS = 1024
/** Milliseconds without a response after which a daemon counts as dead; above the longest delay of a worker's restart. */
const RESPONSE_TIMEOUT_MS = 10_000

export interface TraceOptions {
  /** Bytes kept of each packet, 1 to 262,144. Default: 192, which holds all headers. */
  readonly snapBytes?: number
  /** Records one of so many flows, both directions, and the same flows on every node. Default: 1. */
  readonly sampleOneIn?: number
  /** Classic BPF for the inner IP packet (DLT_RAW), run by the workers. Outer filter, verdict, peer: the reader's work. */
  readonly filter?: BpfProgram
  /** Spares an idle daemon: steps come up to a second late, and heartbeats only behind steps. Default: false. */
  readonly isLazy?: boolean
  /** Follows the flight recorder: dropped packets only, at no cost for the others. The options above do not apply. */
  readonly dropsOnly?: boolean
}

export interface TraceBatch {
  readonly worker: number
  /** In the worker's order. */
  readonly steps: readonly RecordedStep[]
  /** Records of that worker that were lost directly before these steps; a packet that was skipped counts as one. */
  readonly lost: number
  /** Of a batch without steps: all workers ran at this time, and no older step follows. Never set with `dropsOnly`. */
  readonly heartbeatNs?: bigint
}

/** Ends after `close`, or when the daemon ends. */
export interface TraceStream extends AsyncIterable<TraceBatch> {
  /** Added to `timeNs`, gives nanoseconds since 1970. */
  readonly wallOffsetNs: bigint
  /** Grows while a large batch is still arriving. */
  receivedBytes(): number
  close(): void
}

export interface LastDrops {
  readonly wallOffsetNs: bigint
  /** The steps of each dropped packet, with a `drop` step; oldest first. A refused TUN write starts at `decap`. */
  readonly drops: readonly (readonly RecordedStep[])[]
}

/**
 * Resolves when all workers record.
 * @throws FlanneletteError `daemon-unreachable` without a daemon that can record, `not-permitted`, `usage` for bad options
 */
export async function openTrace(socketPath: string, options: TraceOptions = {}): Promise<TraceStream> {
  const response = await ask(socketPath, options.dropsOnly ? '/drops?follow' : `/trace?${recordingQuery(options)}`)
  response.socket?.setTimeout(0) // the next packet may take any time
  let isClosed = false
  return {
    wallOffsetNs: wallOffsetOf(response),
    receivedBytes: () => response.socket?.bytesRead ?? 0,
    close() {
      isClosed = true
      response.destroy()
    },
    async *[Symbol.asyncIterator]() {
      for await (const { worker, words, lost } of decodeChunks(untilDisconnected(response))) {
        if (worker === HEARTBEAT) {
          yield { worker, steps: [], lost, heartbeatNs: new BigInt64Array(words.buffer)[0]! }
          continue
        }
        const batches = options.dropsOnly ? decodeDrops(words, worker) : inBatches(decodeSteps(words, worker))
        for (const steps of batches) {
          if (isClosed) break
          yield { worker, steps, lost: 0 }
        }
        if (lost > 0) yield { worker, steps: [], lost }
      }
    },
  }
}

/** Returns the latest drops of each reason and worker. @throws FlanneletteError as {@link openTrace} */
export async function readLastDrops(socketPath: string): Promise<LastDrops> {
  const response = await ask(socketPath, '/drops')
  const drops: RecordedStep[][] = []
  for await (const { worker, words } of decodeChunks(untilDisconnected(response)))
    drops.push(...decodeDrops(words, worker))
  if (!response.complete) throw localSocketError(socketPath, response.errored)
  return { wallOffsetNs: wallOffsetOf(response), drops: drops.sort((a, b) => Number(a[0]!.timeNs - b[0]!.timeNs)) }
}

function* inBatches(steps: Iterable<RecordedStep>): Generator<RecordedStep[]> {
  const batch: RecordedStep[] = []
  for (const step of steps) if (batch.push(step) === BATCH_STEPS) yield batch.splice(0)
  if (batch.length > 0) yield batch
}

async function* untilDisconnected(response: IncomingMessage): AsyncGenerator<Uint8Array> {
  try {
    yield* response
  } catch {
    // Either side ends a trace by closing the connection.
  }
}

function wallOffsetOf({ headers }: IncomingMessage): bigint {
  return BigInt(String(headers[WALL_OFFSET_HEADER]))
}

async function ask(socketPath: string, path: string): Promise<IncomingMessage> {
  const response = await getFromSocket(socketPath, path, RESPONSE_TIMEOUT_MS).catch((cause) => {
    throw localSocketError(socketPath, cause)
  })
  if (canReadRecords(response.headers['content-type'])) return response
  if (response.statusCode === 200 || response.statusCode === 404) {
    response.destroy()
    const remedy =
      'The daemon runs a different version of flannelette. Restart the daemon, or run this command with the same version.'
    throw new FlanneletteError('daemon-unreachable', `the daemon at ${socketPath} has another trace format`, { remedy })
  }
  const answer = sanitize((await text(untilDisconnected(response))).trim())
  const code = response.statusCode === 400 ? 'usage' : 'daemon-unreachable'
  throw new FlanneletteError(code, `the daemon at ${socketPath} cannot trace: ${answer}`)
}
