// A lab of two hosts, with nginx in the pod of one and its clients in the pod of the other.

import { parseWrk, prepareNginx } from '../../src/bench/applications/http.ts'
import { CONTESTANTS, openInLab } from '../../src/bench/contestants.ts'
import type { LabPath } from '../../src/bench/lab-path.ts'
import { run } from '../../src/host/command.ts'
import { writeSetting } from '../../src/host/sysctl.ts'
import { startServerProgram } from '../../src/learn/lab/responders.ts'
import { median } from '../median.ts'

export const ROUNDS = 5
const SETTING = { underlay: 'wire', family: 'ipv4', mtuBytes: 1500, congestion: 'cubic' } as const

export interface WebLoad {
  readonly fileBytes: number
  readonly requestsOfConnection: number
}

/** nginx's default number of requests, so that connections begin and end during a round. */
const LONG_CONNECTIONS: WebLoad = { fileBytes: 1000, requestsOfConnection: 1000 }
export const SHORT_CONNECTIONS: WebLoad = { fileBytes: 8000, requestsOfConnection: 5 }

export interface BusyLab {
  readonly server: LabPath['sender']
  readonly client: LabPath['receiver']
  readonly serverHost: { readonly namespace: string }
  readonly clientHost: { readonly namespace: string }
  readonly signal: AbortSignal
}

export async function withBusyLab<T>(
  contestant: 'kernel' | 'ours',
  signal: AbortSignal,
  use: (lab: BusyLab) => Promise<T>,
  { fileBytes, requestsOfConnection } = LONG_CONNECTIONS,
): Promise<T> {
  const path = await openInLab('benchtrace', CONTESTANTS[contestant], SETTING, signal)
  try {
    const { sender: server, receiver: client, hostNamespaces } = path.lab!
    // Sockets in TIME_WAIT would use up the client's ports within seconds.
    await writeSetting('net/ipv4/tcp_max_tw_buckets', 0, client)
    const endNginx = await startServerProgram(prepareNginx(path.lab!, fileBytes, requestsOfConnection), server)
    const hosts = { serverHost: { namespace: hostNamespaces[0]! }, clientHost: { namespace: hostNamespaces[1]! } }
    return await use({ server, client, ...hosts, signal }).finally(endNginx)
  } finally {
    await path.close()
  }
}

/** Resolves with the requests a second of 16 connections. */
export async function runWrk({ server, client, signal }: BusyLab, seconds: number): Promise<number> {
  const argv = ['wrk', '--latency', '-t1', '-c16', `-d${seconds}`, `http://${server.address}/file`]
  return parseWrk(await run(argv, { ...client, signal, timeoutMs: 60_000 })).requestsPerSecond
}

export async function countOpenedConnections({ client }: BusyLab): Promise<number> {
  return JSON.parse(await run(['nstat', '-asjz', 'TcpActiveOpens'], client)).kernel.TcpActiveOpens
}

/** `0.89 (0.80 to 0.95)` */
export function ratioText(ratios: readonly number[]): string {
  return `${median(ratios).toFixed(2)} (${Math.min(...ratios).toFixed(2)} to ${Math.max(...ratios).toFixed(2)})`
}
