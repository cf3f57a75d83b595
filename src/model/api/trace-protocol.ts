// Traces on a daemon's local socket. The daemon passes on the records of its workers unchanged, so that the reader's
// process does the decoding. A body is a sequence of chunks: worker, records lost, length in words (32 bits each, in the
// byte order of the machine), and these words.
//
// A reader, such as `flannelette trace`, must tell the daemon which packets it wants, and the daemon must notice when the
// reader is gone. HTTP on the daemon's local socket does both, and even `curl` can be the reader. Control through a file would
// need a protocol of its own, and a signal carries no arguments.
import { createHash } from 'node:crypto'
import { isBpfProgram, type RecordingOptions, type TakenRecords } from '../../../dataplane/index.ts'
import { RECORD_FORMAT } from '../../../dataplane/internal.ts'

/** All headers, and the start of the payload. */
const DEFAULT_SNAP_BYTES = 192
/** As in tcpdump. */
export const MAX_SNAP_BYTES = 262_144
export const MAX_SAMPLE_ONE_IN = 65_536
const CHUNK_HEADER_BYTES = 12

/** Header of a response: nanoseconds to add to the times of its records for the time since 1970. */
export const WALL_OFFSET_HEADER = 'wall-offset-ns'

/** The worker of a chunk that holds a time (CLOCK_MONOTONIC, 64 bits) up to which all workers' records were sent. */
export const HEARTBEAT = 0xffff_ffff

export interface RecordChunk extends TakenRecords {
  readonly worker: number
}

/** Differs between versions whose records differ. */
export function recordsContentType(recordFormat = RECORD_FORMAT): string {
  const format = createHash('sha256').update(recordFormat).digest('hex').slice(0, 8)
  return `application/x-flannelette-records; format=${format}`
}

/** The format ends with the list of drop reasons. New ones are appended, so the list of an older daemon is a prefix. */
export function canReadRecords(contentType: string | undefined): boolean {
  const parts = RECORD_FORMAT.split(',')
  return parts.some((_, last) => recordsContentType(parts.slice(0, last + 1).join()) === contentType)
}

export function recordingQuery({ snapBytes, sampleOneIn, filter, isLazy }: Partial<RecordingOptions>): URLSearchParams {
  const given = Object.entries({ snap: snapBytes, sample: sampleOneIn, filter, lazy: isLazy }).filter(
    ([, one]) => one !== undefined,
  )
  return new URLSearchParams(Object.fromEntries(given.map(([name, value]) => [name, JSON.stringify(value)])))
}

/** Returns the options of a request, or a sentence that says what is wrong with it. */
export function parseRecordingQuery(query: URLSearchParams): RecordingOptions | string {
  const snapBytes = Number(query.get('snap') ?? DEFAULT_SNAP_BYTES)
  const sampleOneIn = Number(query.get('sample') ?? 1)
  const filter = parseJson(query.get('filter') ?? 'null')
  if ([...query.keys()].some((name) => !['snap', 'sample', 'filter', 'lazy'].includes(name))) {
    return 'the parameters are steps, snap, sample, filter and lazy'
  }
  if (!isCount(snapBytes, MAX_SNAP_BYTES)) return `the snap length must be an integer from 1 to ${MAX_SNAP_BYTES}`
  if (!isCount(sampleOneIn, MAX_SAMPLE_ONE_IN)) return `the sample must be an integer from 1 to ${MAX_SAMPLE_ONE_IN}`
  if (filter !== null && !isBpfProgram(filter)) return 'the filter is not a valid classic BPF program'
  return { snapBytes, sampleOneIn, filter, ...(query.get('lazy') === 'true' ? { isLazy: true } : {}) }
}

function isCount(value: number, most: number): boolean {
  return Number.isInteger(value) && value >= 1 && value <= most
}

/** Returns undefined for text that is not JSON. */
function parseJson(text: string): unknown {
  try {
    return JSON.parse(text)
  } catch {
    return undefined
  }
}

/** Returns the header and the records. */
export function encodeChunk({ worker, lost, words }: RecordChunk): Uint8Array[] {
  const parts = [Uint32Array.of(worker, lost, words.length), words]
  return parts.map(({ buffer, byteOffset, byteLength }) => new Uint8Array(buffer, byteOffset, byteLength))
}

/** Yields the whole chunks of a body. */
export async function* decodeChunks(body: AsyncIterable<Uint8Array>): AsyncGenerator<RecordChunk> {
  const header = new Uint8Array(CHUNK_HEADER_BYTES)
  let target = header
  let filled = 0
  for await (let rest of body) {
    while (rest.length >= target.length - filled) {
      target.set(rest.subarray(0, target.length - filled), filled)
      rest = rest.subarray(target.length - filled)
      filled = 0
      const [worker = 0, lost = 0, length = 0] = new Uint32Array(header.buffer)
      if (target !== header) yield { worker, lost, words: new Int32Array(target.buffer) }
      target = target === header ? new Uint8Array(length * 4) : header
    }
    target.set(rest, filled)
    filled += rest.length
  }
}
