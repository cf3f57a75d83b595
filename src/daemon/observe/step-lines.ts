// `GET /trace?steps=N` of the local socket: the next steps of the engine as JSON lines, for curl and scripts. The daemon
// decodes these records itself, so their number is limited.
import type { Writable } from 'node:stream'
import { decodeSteps, formatAddress, type RecordedStep } from '../../../dataplane/index.ts'
import { HEARTBEAT, type RecordChunk } from '../../model/api/trace-protocol.ts'

export const STEP_LINES_TYPE = 'application/jsonl'
const MAX_STEPS = 100_000

/** Returns the number of steps, or a sentence that says what is wrong with it. */
export function parseStepCount(text: string | null): number | string {
  const count = Number(text)
  return Number.isInteger(count) && count >= 1 && count <= MAX_STEPS
    ? count
    : `steps is a whole number from 1 to ${MAX_STEPS}`
}

/** Returns a function that writes the steps of records, and ends the stream after `count` of them. */
export function stepLineWriter(count: number, stream: Writable): (chunks: readonly RecordChunk[]) => void {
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
