// A lab of two hosts, with nginx in the pod of one and its clients in the pod of the other.
import { run } from '../../src/host/command.ts'
import { parseWrk, prepareNginx } from '../../src/lab/bench/applications/http.ts'
import { CONTESTANTS, openInLab } from '../../src/lab/bench/contestants.ts'
import type { LabPath } from '../../src/lab/bench/lab-path.ts'
import { startServerProgram } from '../../src/lab/bench/responders.ts'

export const ROUNDS = 5
const SETTING = { underlay: 'wire', family: 'ipv4', mtuBytes: 1500, congestion: 'cubic' } as const
/** nginx's default, so that connections begin and end during a round. */
const REQUESTS_OF_CONNECTION = 1000

export interface BusyLab {
  readonly server: LabPath['sender']
  readonly client: LabPath['receiver']
  readonly clientHost: { readonly namespace: string }
  readonly signal: AbortSignal
}

export async function withBusyLab<T>(
  contestant: 'kernel' | 'ours',
  signal: AbortSignal,
  use: (lab: BusyLab) => Promise<T>,
): Promise<T> {
  const path = await openInLab('benchtrace', CONTESTANTS[contestant], SETTING, signal)
  try {
    const { sender: server, receiver: client, hostNamespaces } = path.lab!
    const endNginx = await startServerProgram(prepareNginx(path.lab!, 1000, REQUESTS_OF_CONNECTION), server)
    return await use({ server, client, clientHost: { namespace: hostNamespaces[1]! }, signal }).finally(endNginx)
  } finally {
    await path.close()
  }
}

/** Resolves with the requests a second of 16 connections. */
export async function runWrk({ server, client, signal }: BusyLab, seconds: number): Promise<number> {
  const argv = ['wrk', '--latency', '-t1', '-c16', `-d${seconds}`, `http://${server.address}/file`]
  return parseWrk(await run(argv, { ...client, signal, timeoutMs: 60_000 })).requestsPerSecond
}
