// Throughput between two members of a lab, by iperf3: a one-off server in one namespace, a client in the other.

import { checkCount } from '../../base/check-count.ts'
import { FlanneletteError, usageError } from '../../base/errors.ts'
import type { IpFamily } from '../../base/ip-family.ts'
import { orNull } from '../../base/or-null.ts'
import { attempt, commandFailure, run } from '../../host/command.ts'
import type { Endpoint } from './ping.ts'
import { type EndResponder, type ServerProgram, startServerProgram } from './responders.ts'

export interface IperfOptions {
  /** Default: `ipv4`. */
  readonly family?: IpFamily
  readonly udp?: boolean | undefined
  /** Bits per second as iperf3 takes them: `100M`. Default: 1 Mbit/s for UDP, no limit for TCP. */
  readonly bitrate?: string | undefined
  /** Bytes of a datagram (16 to 65,507), or of a write with TCP (1 to 1,048,576). */
  readonly lengthBytes?: number | undefined
  /** 1 to 86,400; default 3. */
  readonly seconds?: number
  /** Parallel streams, 1 to 128; default 1. */
  readonly streams?: number | undefined
  /** Port of the server; absent: the first free one from 5201 on. */
  readonly port?: number
  /** Ends both sides when it fires. */
  readonly signal?: AbortSignal
}

export interface IperfResult {
  readonly from: string
  readonly to: string
  readonly protocol: 'tcp' | 'udp'
  readonly seconds: number
  /** As received. */
  readonly bitsPerSecond: number
  readonly bytes: number
  /** TCP only. */
  readonly retransmits: number | null
  /** UDP only: datagrams sent, and those that did not arrive. */
  readonly packets: number | null
  readonly lostPackets: number | null
  /** UDP only: lost datagrams that arrived but found the receiver's socket buffer full. */
  readonly overflowedPackets: number | null
}

const FIRST_PORT = 5201
/** Most measurements to one member at the same time. */
const PORTS = 20
const BITRATE = /^\d+(\.\d+)?[kmgt]?$/i

/**
 * @throws FlanneletteError `usage` for an option out of range, `host-command` when a side fails, the signal's reason
 */
export async function iperf(from: Endpoint, to: Endpoint, options: IperfOptions = {}): Promise<IperfResult> {
  checkOptions(options)
  const { port, end } = await startServerOnFreePort(to, options)
  try {
    const overflowsBefore = await socketOverflows(to)
    const summary = summarize(await runClient(from, to, port, options), options.udp === true)
    const overflows = (await socketOverflows(to)) - overflowsBefore
    const overflowedPackets = summary.lostPackets === null ? null : Math.min(overflows, summary.lostPackets)
    return { from: from.name, to: to.name, ...summary, overflowedPackets }
  } catch (error) {
    // An abort kills iperf3: the caller gets the reason of the abort, not that failure.
    options.signal?.throwIfAborted()
    throw error
  } finally {
    await end()
  }
}

/** iperf3's own bounds. */
function checkOptions({ seconds, streams, lengthBytes, bitrate, udp }: IperfOptions): void {
  if (seconds !== undefined) checkCount('--time', seconds, 1, 86_400)
  if (streams !== undefined) checkCount('--streams', streams, 1, 128)
  if (lengthBytes !== undefined) {
    if (udp === true) checkCount('--length', lengthBytes, 16, 65_507)
    else checkCount('--length', lengthBytes, 1, 1_048_576)
  }
  if (bitrate !== undefined && !BITRATE.test(bitrate)) {
    throw usageError(`--bitrate ${bitrate} is not a bit rate`, 'Give bits per second, such as 500000, 100M or 2.5G.')
  }
}

async function runClient(from: Endpoint, to: Endpoint, port: number, options: IperfOptions): Promise<IperfReport> {
  const { signal } = options
  const argv = clientCommand(to.address, port, options)
  const timeoutMs = ((options.seconds ?? 3) + 30) * 1000
  const result = await attempt(argv, { namespace: from.namespace, timeoutMs, signal })
  const report = parseReport(result.stdout)
  if (report !== null && report.error === undefined) return report
  throw commandFailure(argv, { ...result, stderr: report?.error ?? result.stderr }, from.namespace)
}

function clientCommand(address: string, port: number, options: IperfOptions): string[] {
  return [
    'iperf3',
    '--client',
    address,
    `--port=${port}`,
    '--json',
    `--time=${options.seconds ?? 3}`,
    '--connect-timeout=3000',
    ...(options.udp === true ? ['-u'] : []),
    ...(options.bitrate === undefined ? [] : ['-b', options.bitrate]),
    ...(options.lengthBytes === undefined ? [] : ['-l', String(options.lengthBytes)]),
    ...(options.streams === undefined ? [] : ['-P', String(options.streams)]),
  ]
}

/** Another measurement to the same member keeps its port until it ends. */
async function startServerOnFreePort(
  at: Endpoint,
  { port, signal }: IperfOptions,
): Promise<{ port: number; end: EndResponder }> {
  for (let candidate = port ?? FIRST_PORT; ; candidate++) {
    signal?.throwIfAborted()
    const server: ServerProgram = {
      argv: () => ['iperf3', '-s', '-1', '-p', candidate, '--forceflush'],
      ready: 'Server listening',
      failure: (output) => new Error(serverReason(output)),
    }
    const started = await startServerProgram(server, { ...at, signal }).catch((error: Error) => error.message)
    if (typeof started !== 'string') return { port: candidate, end: started }
    signal?.throwIfAborted()
    const portIsBusy = /address already in use/i.test(started)
    if (portIsBusy && port === undefined && candidate < FIRST_PORT + PORTS - 1) continue
    const where = portIsBusy ? ` on port ${candidate}` : ''
    throw new FlanneletteError('host-command', `iperf3 does not listen in ${at.name}${where}: ${started}`, {
      remedy: portIsBusy ? 'Wait until the other measurement has finished.' : '',
    })
  }
}

/** iperf3 prints its error in the middle of its output, after `error - `. */
export function serverReason(output: string): string {
  const lines = output.trim().split('\n')
  return /error - (.*)/.exec(output)?.[1] ?? (lines.at(-1) || 'it exited')
}

/** Returns the number of datagrams so far that found a full socket buffer in this namespace. */
async function socketOverflows(at: Endpoint): Promise<number> {
  const where = { namespace: at.namespace }
  const [ipv4, ipv6] = await Promise.all([
    run(['cat', '/proc/net/snmp'], where),
    attempt(['cat', '/proc/net/snmp6'], where),
  ])
  return parseOverflows(ipv4) + Number(/^Udp6RcvbufErrors\s+(\d+)$/m.exec(ipv6.stdout)?.[1] ?? 0)
}

/** `RcvbufErrors` of /proc/net/snmp: one line of names, then one of numbers, for each protocol. */
export function parseOverflows(snmp: string): number {
  const [names = '', values = ''] = snmp.split('\n').filter((line) => line.startsWith('Udp:'))
  const column = names.split(' ').indexOf('RcvbufErrors')
  return Number(values.split(' ')[column] ?? 0)
}

interface IperfSum {
  readonly seconds?: number
  readonly bytes?: number
  readonly bits_per_second?: number
  readonly retransmits?: number
  readonly packets?: number
  readonly lost_packets?: number
}

/** The used fields of `iperf3 -J`. */
export interface IperfReport {
  readonly error?: string
  readonly end?: { readonly sum?: IperfSum; readonly sum_sent?: IperfSum; readonly sum_received?: IperfSum }
}

/** Parses the output of `iperf3 --json`; `null` for text that is not JSON, for example when it cannot start. */
export function parseReport(output: string): IperfReport | null {
  return orNull(() => JSON.parse(output) as IperfReport)
}

/**
 * Returns the receiver's numbers. For UDP, `sum` has the receiver's losses and the sender's rate, from which the losses
 * are subtracted.
 */
export function summarize(report: IperfReport, udp: boolean): Omit<IperfResult, 'from' | 'to' | 'overflowedPackets'> {
  const { sum, sum_sent: sent, sum_received: received } = report.end ?? {}
  if (!udp) {
    return {
      protocol: 'tcp',
      seconds: received?.seconds ?? 0,
      bitsPerSecond: received?.bits_per_second ?? 0,
      bytes: received?.bytes ?? 0,
      retransmits: sent?.retransmits ?? null,
      packets: null,
      lostPackets: null,
    }
  }
  const packets = sum?.packets ?? 0
  const lostPackets = sum?.lost_packets ?? 0
  const arrived = packets === 0 ? 0 : (packets - lostPackets) / packets
  return {
    protocol: 'udp',
    seconds: sum?.seconds ?? 0,
    bitsPerSecond: (sum?.bits_per_second ?? 0) * arrived,
    bytes: Math.round((sum?.bytes ?? 0) * arrived),
    retransmits: null,
    packets,
    lostPackets,
  }
}
