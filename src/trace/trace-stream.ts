// Recorded steps over a daemon's local socket: JSON lines as the daemon writes them, and their reader.
import { type ClientRequest, type IncomingMessage, request } from 'node:http'
import { createInterface } from 'node:readline'
import { formatIpv6, parseIpv6, type RecordedStep } from '../../dataplane/index.ts'
import { FlanneletteError } from '../base/errors.ts'

/** One line, without its line feed. Nanoseconds and IPv6 addresses are text: they do not fit a JSON number. */
export function stepToLine({ timeNs, snap, step }: RecordedStep): string {
  const fields = { timeNs: timeNs.toString(), snap, ...step }
  return JSON.stringify(fields, (_, value) => (typeof value === 'bigint' ? formatIpv6(value) : value))
}

/** @throws SyntaxError for a line that is not JSON */
export function stepFromLine(line: string): RecordedStep {
  const reviveIpv6 = (_: string, value: unknown) => (typeof value === 'string' ? (parseIpv6(value) ?? value) : value)
  const { timeNs, snap, ...step } = JSON.parse(line, reviveIpv6)
  return { timeNs: BigInt(timeNs), snap, step }
}

export interface TraceClient {
  /** The steps received so far, in order. */
  readonly steps: readonly RecordedStep[]
  /** Closes the connection; the daemon stops recording. */
  close(): void
}

/**
 * Starts recording at most `steps` steps on the daemon behind that socket. Resolves when the daemon records.
 * @throws FlanneletteError `daemon-unreachable` when no daemon answers there or its backend cannot record steps
 */
export async function openTrace(socketPath: string, steps: number): Promise<TraceClient> {
  const { call, response } = await connect(socketPath, `/trace?steps=${steps}`)
  if (response.statusCode !== 200) {
    call.destroy()
    const message = `the daemon at ${socketPath} cannot record steps (${response.statusCode})`
    throw new FlanneletteError('daemon-unreachable', message)
  }
  const received: RecordedStep[] = []
  const lines = createInterface({ input: response })
  lines.on('line', (line) => received.push(stepFromLine(line)))
  return {
    steps: received,
    close: () => {
      lines.close()
      call.destroy()
    },
  }
}

function connect(socketPath: string, path: string): Promise<{ call: ClientRequest; response: IncomingMessage }> {
  return new Promise((resolve, reject) => {
    const call = request({ socketPath, path }, (response) => {
      response.on('error', () => {}) // a daemon that ends also ends the trace
      resolve({ call, response })
    })
    call.on('error', (cause) => {
      const message = `no daemon answers at ${socketPath}`
      reject(new FlanneletteError('daemon-unreachable', message, { remedy: 'check that it is running', cause }))
    })
    call.end()
  })
}
