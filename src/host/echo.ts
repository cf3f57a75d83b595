// A series of echo requests as a probe: number of responses, round trip, and the ICMP errors of kernels and routers. The
// callers evaluate the result: `flannelette ping`, `flannelette doctor --peers` and the lab's pings.
import { constants } from 'node:os'
import { resolve } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { getSystemErrorMap } from 'node:util'
import { formatAddress } from '../../dataplane/index.ts'
import { attempt, commandFailure, type InNamespace } from './command.ts'
import { NAMED_NAMESPACES } from './pod-namespaces.ts'
import type { ProbeOutcome, ProbeTarget } from './probe/probe.ts'
import { endsOf, type Series, sendSeries } from './probe/prober.ts'

export interface EchoOptions extends Pick<ProbeTarget, 'dontFragment' | 'ttl' | 'pattern'> {
  /** Echo requests, at least 1. */
  readonly count: number
  /** Length of the whole packet in bytes, from {@link echoHeaderBytes} to 65535; default 84 (IPv6: 104), as ping's own. */
  readonly packetBytes?: number
  /** Milliseconds to wait after the last request; default 1000. */
  readonly waitMs?: number
  /** Milliseconds between requests; default 200. */
  readonly intervalMs?: number
  /** True if the series ends at the first reply. */
  readonly anyResponse?: boolean
  /** Source address; default: the kernel chooses it. */
  readonly source?: string | undefined
  readonly signal?: AbortSignal | undefined
}

export interface EchoResult {
  readonly sent: number
  readonly received: number
  /** Average round trip in milliseconds, `null` without a response. */
  readonly averageMs: number | null
  /**
   * The MTU reported for a packet that was too big, in bytes, and the router that reported it; `null` for this kernel.
   */
  readonly tooBig: { readonly limitBytes: number; readonly by: string | null } | null
  /** The ICMP error in place of a response: `Destination Host Unreachable from 192.0.2.9`; empty for silence. */
  readonly refusal: string
  /** Set if that error says that the address does not answer ARP or neighbour solicitation, on this link or at the last router. */
  readonly isNeighbourSilent?: boolean
  /** The sender of that error, if it tried to forward the request and so does not have its destination. */
  readonly forwardedBy?: string
}

/** IP and ICMP headers without options. */
const ECHO_HEADER_BYTES = 28
const IPV6_ECHO_HEADER_BYTES = 48
const DEFAULT_DATA_BYTES = 56
const DEFAULT_WAIT_MS = 1000
const DEFAULT_INTERVAL_MS = 200

/** Returns the bytes of the smallest echo request to an address: those of its headers. */
export function echoHeaderBytes(address: string): number {
  return address.includes(':') ? IPV6_ECHO_HEADER_BYTES : ECHO_HEADER_BYTES
}

export function longestSeriesMs({
  count,
  intervalMs = DEFAULT_INTERVAL_MS,
  waitMs = DEFAULT_WAIT_MS,
}: EchoOptions): number {
  return (count - 1) * intervalMs + waitMs
}

/** @throws FlanneletteError `host-command`, `not-permitted` if neither a socket nor ping(8) can send; the reason of `signal` */
export async function echo(address: string, options: EchoOptions, where: InNamespace = {}): Promise<EchoResult> {
  const { count, waitMs = DEFAULT_WAIT_MS, intervalMs = DEFAULT_INTERVAL_MS, packetBytes, signal } = options
  const { dontFragment, ttl, pattern } = options
  const dataBytes = packetBytes === undefined ? DEFAULT_DATA_BYTES : packetBytes - echoHeaderBytes(address)
  const netns = where.namespace === undefined ? undefined : resolve(NAMED_NAMESPACES, where.namespace)
  const target = { ...endsOf(address, options.source), netns, dataBytes, dontFragment, ttl, pattern }
  const isEnough = (outcome: ProbeOutcome) =>
    outcome.kind === 'echo' ? options.anyResponse === true : hasNoRoute(outcome)
  const series = { count, intervalMs, waitMs, isEnough, signal }
  const outcomes = await sendSeries(target, series).catch(() => sendWithProgram(target, series))
  signal?.throwIfAborted()
  return resultOf(outcomes)
}

/** The errors of a send by the type of the route (ip-route(8)). */
const WITHOUT_ROUTE: Readonly<Record<number, string>> = {
  [constants.errno.ENETUNREACH]: 'Network is unreachable',
  [constants.errno.EHOSTUNREACH]: 'No route to host',
  [constants.errno.EINVAL]: 'a blackhole route or rule discards it',
  [constants.errno.EACCES]: 'a prohibit route or rule refuses it',
  [constants.errno.EADDRNOTAVAIL]: 'this host does not have the source address',
}

function hasNoRoute(outcome: ProbeOutcome | null | undefined): boolean {
  return outcome?.kind === 'not-sent' && outcome.errno in WITHOUT_ROUTE
}

function resultOf(outcomes: readonly (ProbeOutcome | null)[]): EchoResult {
  const times = outcomes.flatMap((outcome) => (outcome?.kind === 'echo' ? outcome.roundTripMs : []))
  const meanMs = times.reduce((sum, time) => sum + time, 0) / times.length
  const limit = outcomes.find((outcome) => outcome?.kind === 'too-big')
  const refused = outcomes.find((outcome) => refusalText(outcome) !== '') ?? null
  return {
    sent: hasNoRoute(outcomes[0]) ? 0 : outcomes.length,
    received: times.length,
    averageMs: times.length === 0 ? null : Number(meanMs.toFixed(3)),
    tooBig: limit ? { limitBytes: limit.limitBytes, by: limit.by === null ? null : formatAddress(limit.by) } : null,
    refusal: refusalText(refused),
    ...(refused?.kind === 'no-host' && { isNeighbourSilent: true }),
    ...((refused?.kind === 'no-host' || refused?.kind === 'unrouted') && { forwardedBy: formatAddress(refused.by) }),
  }
}

function refusalText(outcome: ProbeOutcome | null): string {
  if (outcome !== null && 'text' in outcome) return `${outcome.text} from ${formatAddress(outcome.by)}`
  if (outcome?.kind !== 'not-sent') return ''
  const text = WITHOUT_ROUTE[outcome.errno] ?? getSystemErrorMap().get(-outcome.errno)?.[1] ?? `error ${outcome.errno}`
  return hasNoRoute(outcome) ? text : text.replace(/^./, (letter) => letter.toUpperCase())
}

/**
 * For a user who may open no ICMP socket, and for a host without koffi: ping(8) has the right, and its exit code tells whether a
 * reply came. The round trip then includes the start of the program, and errors look like silence.
 */
async function sendWithProgram(target: ProbeTarget, series: Series): Promise<(ProbeOutcome | null)[]> {
  const { address, source, netns: namespace, dataBytes, dontFragment, ttl, pattern } = target
  const { count, intervalMs, waitMs, signal } = series
  const argv = [
    ...['ping', '-n', '-c', '1', '-W', String(waitMs / 1000), '-s', String(dataBytes)],
    ...(dontFragment === undefined ? [] : ['-M', dontFragment ? 'do' : 'dont']),
    ...(source === undefined ? [] : ['-I', formatAddress(source)]),
    ...(ttl === undefined ? [] : ['-t', String(ttl)]),
    ...(pattern === undefined ? [] : ['-p', pattern.toString(16).padStart(8, '0')]),
    formatAddress(address),
  ]
  const sendOne = async (_: unknown, index: number): Promise<ProbeOutcome | null> => {
    await pause(index * intervalMs)
    const startMs = performance.now()
    const result = await attempt(argv, { namespace, signal })
    if (result.exitCode > 1) throw commandFailure(argv, result, namespace)
    return result.exitCode === 0 ? { kind: 'echo', roundTripMs: performance.now() - startMs } : null
  }
  return Promise.all(Array.from({ length: count }, sendOne))
}
