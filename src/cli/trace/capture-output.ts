// `trace --pcapng` and `trace --wireshark`: journeys as a pcapng stream to a file, standard output or Wireshark.

import { addAbortListener, once } from 'node:events'
import { createWriteStream, openSync, statSync } from 'node:fs'
import { release, type } from 'node:os'
import { finished } from 'node:stream/promises'
import { usageError } from '../../base/errors.ts'
import { terminalOf } from '../../base/terminal.ts'
import { packageVersion } from '../../base/version.ts'
import { paragraph } from '../../base/wrap.ts'
import type { JourneySource } from '../../tools/trace/journey/journey.ts'
import { PcapngWriter } from '../../tools/trace/wireshark/pcapng-writer.ts'
import { decodeHint, tcpAnalysisHint } from '../../tools/trace/wireshark/wireshark-profile.ts'
import type { TraceOutput } from './trace-outputs.ts'
import type { Destination } from './wireshark.ts'
import { captureWriteError, startWireshark } from './wireshark.ts'

const TICK_MS = 100
/** Milliseconds by which one journey may follow a later one, without the wait for another node. */
const REORDER_MS = 600
/** Milliseconds after Ctrl-C at which a reader that has not taken the capture is reported. */
const STALLED_MS = 3000

export interface CaptureFlags {
  readonly pcapng?: string
  readonly wireshark?: boolean
  /** Milliseconds. */
  readonly maxDelay: number
}

/**
 * Blocks until a named pipe has a reader; returns at once for any other path. Call it before signals have handlers,
 * which cannot run while open(2) blocks. The descriptor stays open, or the reader would see the end of the file.
 */
export function waitForPipeReader(path: string): void {
  try {
    if (!statSync(path).isFIFO()) return
    process.stderr.write(`waiting for a reader of ${path}\n`)
    openSync(path, 'w')
  } catch {
    // `captureOutput` creates the file, or reports why it cannot.
  }
}

/**
 * Returns null if no flag asks for a capture. After `interrupted`, no write waits for the reader.
 * @param stop ends the trace; called when the destination takes no more
 * @throws FlanneletteError
 */
export function captureOutput(
  flags: CaptureFlags,
  source: JourneySource,
  interrupted: AbortSignal,
  stop: () => void,
): TraceOutput | null {
  const { pcapng, wireshark, maxDelay } = flags
  if (pcapng === undefined && !wireshark) return null
  const nodes = source.coverage.map(({ node }) => node)
  const { stream, close } = pcapng === undefined ? startWireshark(nodes, interrupted) : openDestination(pcapng)
  if (pcapng !== undefined) {
    const peers = source.coverage.flatMap(({ addresses }) =>
      addresses.map((address) => source.names.get(address) ?? address),
    )
    const hints = [decodeHint(nodes, pcapng), tcpAnalysisHint([...new Set(peers)], pcapng)]
    process.stderr.write(paragraph(hints, terminalOf(process.stderr)))
  }
  const closed = new AbortController()
  const signal = AbortSignal.any([interrupted, closed.signal])
  // `close` reports a failure; a window that was closed is not one.
  stream.on('error', () => {})
  stream.on('close', () => {
    closed.abort()
    stop()
  })
  const reportStall = () =>
    stream.writableLength > 0 &&
    process.stderr.write('waiting for the reader to take the rest of the capture; a second Ctrl-C discards it\n')
  addAbortListener(interrupted, () => setTimeout(reportStall, STALLED_MS).unref())
  const send = (blocks: Uint8Array) => void (blocks.length > 0 && stream.write(blocks))
  const writer = new PcapngWriter(nodes, source.names)
  const holdTicks = (REORDER_MS + (nodes.length > 1 ? maxDelay : 0)) / TICK_MS
  const timer = setInterval(() => stream.writableNeedDrain || send(writer.tick(holdTicks)), TICK_MS).unref()
  send(writer.start(`flannelette ${packageVersion()}`, `${type()} ${release()}`))
  return {
    async write(journey) {
      send(writer.add(journey))
      if (stream.writableNeedDrain) await once(stream, 'drain', { signal }).catch(() => {})
    },
    end() {
      clearInterval(timer)
      send(writer.end(source.lostRecords))
      return close()
    },
  }
}

function openDestination(path: string): Destination {
  if (path === '-') {
    if (process.stdout.isTTY)
      throw usageError(
        'pcapng is binary, and standard output is a terminal',
        'Give a file name, or pipe the output into another program.',
      )
    // main.ts flushes standard output and reports its failures.
    return { stream: process.stdout, close: async () => {} }
  }
  const fail = (cause: unknown): never => {
    throw captureWriteError(path, cause, 'Check that the directory exists and has free space, or choose another file.')
  }
  try {
    const stream = createWriteStream(path, { fd: openSync(path, 'w') })
    return { stream, close: () => finished(stream.end()).catch(fail) }
  } catch (error) {
    return fail(error)
  }
}
